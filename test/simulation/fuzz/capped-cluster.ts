/** A local cluster whose heap has the size of an isolate, and which takes inflated inputs. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startLocalCluster } from "../../harness/local-cluster.ts";
import type { InflatedInput } from "./inflated-input.ts";

export interface CappedCluster {
  /** The address of the default group, with a slash at its end. */
  readonly base: string;
  /** Returns the status, or the first event of a WebSocket, for each client. Throws for an internal error, and if the process has ended. */
  send(input: Pick<InflatedInput, "door" | "body" | "clients">): Promise<readonly string[]>;
  stop(): Promise<void>;
}

const flags = "MINIFLARE_WORKERD_V8_FLAGS";
/** A socket need not answer, for example a message of blanks. */
const silenceMs = 1000;

/** @param entry another Worker that serves the store */
export async function startCappedCluster(entry = "src/worker.ts"): Promise<CappedCluster> {
  const statePath = mkdtempSync(join(tmpdir(), "raft-capped-"));
  const before = process.env[flags];
  process.env[flags] = "--max-old-space-size=128";
  const cluster = await startLocalCluster({ entry, statePath, isCalm: true }).finally(() => {
    if (before === undefined) Reflect.deleteProperty(process.env, flags);
    else process.env[flags] = before;
  });
  await cluster.untilReady(30_000);
  const base = new URL("/v1/groups/default/", cluster.url).href;
  // Miniflare starts the process again when it has ended, but without its connections.
  const witness = await openSocket(`${base}watch?key=witness`);
  return {
    base,
    async send({ door, body, clients }) {
      const sendOne = (): Promise<string> => (door.isSocket === true ? overSocket : post)(base + door.path, body);
      const outcomes = await Promise.all(Array.from({ length: clients }, sendOne));
      await (await fetch(`${base}kv/witness?consistency=stale`)).arrayBuffer();
      if (witness.readyState !== WebSocket.OPEN) throw new Error("the process has ended");
      const failed = outcomes.find((outcome) => /^closed 1011|"code":(?:"internal"|13\b)/.test(outcome));
      if (failed !== undefined) throw new Error(failed);
      return outcomes;
    },
    async stop() {
      witness.close();
      await cluster.stop();
      rmSync(statePath, { recursive: true, force: true });
    },
  };
}

async function post(url: string, body: InflatedInput["body"]): Promise<string> {
  try {
    const response = await fetch(url, { method: "POST", body });
    return `${response.status} ${(await response.text()).slice(0, 200).trim()}`;
  } catch {
    // A refusal before the end of the body closes the connection, which `fetch` may notice first.
    return "closed";
  }
}

async function overSocket(url: string, body: InflatedInput["body"]): Promise<string> {
  const socket = await openSocket(url);
  const { promise, resolve } = Promise.withResolvers<string>();
  const timer = setTimeout(() => resolve("silent"), silenceMs);
  socket.addEventListener("message", ({ data }) => resolve(`message ${String(data).slice(0, 200)}`));
  socket.addEventListener("close", ({ code, reason }) => resolve(`closed ${code} ${reason}`));
  socket.send(body);
  return await promise.finally(() => {
    clearTimeout(timer);
    socket.close();
  });
}

function openSocket(url: string): Promise<WebSocket> {
  const socket = new WebSocket(url.replace("http", "ws"));
  return new Promise((resolve, reject) => {
    socket.addEventListener("open", () => resolve(socket));
    socket.addEventListener("error", () => reject(new Error(`${url} did not open`)));
  });
}
