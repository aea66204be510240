/** Starts a real etcd on loopback, for comparison. */

import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/** The command of Debian's package `etcd-server`. `ETCD` selects another one. */
const command = process.env["ETCD"] ?? "etcd";
const readyWithinMs = 60_000;

export const isInstalled = spawnSync(command, ["--version"]).status === 0;
export const hint = "Install etcd to compare with it (apt-get install etcd-server), or name its command in ETCD.";

export interface EtcdServer {
  readonly url: string;
  stop(): void;
}

export async function startEtcd(program = command): Promise<EtcdServer> {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-etcd-"));
  const [url, peerUrl] = [await freeUrl(), await freeUrl()];
  const options = {
    "data-dir": folder,
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "listen-peer-urls": peerUrl,
    "initial-advertise-peer-urls": peerUrl,
    "initial-cluster": `default=${peerUrl}`,
  };
  const server = spawn(
    program,
    Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]),
    { stdio: "ignore" },
  );
  const stop = (): void => {
    server.once("exit", () => rmSync(folder, { recursive: true, force: true }));
    server.kill("SIGKILL");
  };
  const endMs = Date.now() + readyWithinMs;
  while (!(await isReady(url))) {
    if (Date.now() > endMs || server.exitCode !== null) {
      stop();
      throw new Error("etcd did not start");
    }
    await sleep(50);
  }
  return { url, stop };
}

async function isReady(url: string): Promise<boolean> {
  return await fetch(`${url}/health`).then(
    async (response) => response.ok && (await response.text()).includes("true"),
    () => false,
  );
}

async function freeUrl(): Promise<string> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  await new Promise((resolve) => server.close(resolve));
  if (address === null || typeof address === "string") throw new Error("no port is free");
  return `http://127.0.0.1:${address.port}`;
}
