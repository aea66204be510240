/** Runs one of this folder's Workers in a workerd of its own, with the source of any clone. */

import { join, relative, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Plugin } from "esbuild";
import { Pool } from "undici";
import { bundle } from "../../../src/tools/local/bundle.ts";
import { projectPath, readDeployment } from "../../harness/deployment.ts";
import { prepareWorkerd } from "../../harness/bare-workerd.ts";
import { deleteFolder, newFolder } from "../../harness/scratch.ts";
import type { Counts } from "./meter.ts";

/** The module of each kind, and its classes by binding. */
const kinds = {
  plain: { path: "test/runtime/meter/plain-worker.ts", classes: { COUNTER: "Counter" } },
  machine: { path: "test/runtime/meter/machine-worker.ts", classes: { RAFT_NODE: "Counter" } },
  class: { path: "test/runtime/meter/class-worker.ts", classes: { COUNTER: "Counter", WRAPPED: "Wrapped" } },
  store: { path: "test/runtime/meter/store-worker.ts", classes: { RAFT_NODE: "KeyValueNode" } },
};

/** Several times the interval of heartbeats. */
const silenceMs = 1500;

export type Kind = keyof typeof kinds;

export interface Source {
  /** The clone. */
  readonly root: string;
  /** Whether the nodes write the stored forms of the next release. */
  readonly isNext?: boolean;
}

export interface MeteredWorker {
  readonly origin: string;
  readonly root: string;
  /** Returns the body. Throws unless the request succeeds. */
  readonly send: (path: string, post?: { body: string; headers: Record<string, string> }) => Promise<string>;
  readonly count: (work: () => Promise<unknown>) => Promise<Counts>;
  /** Waits until no object makes requests. It works only during a count. */
  readonly untilIdle: () => Promise<void>;
  /** Waits until all groups are idle, and moves the clock past the expiry of their kept results. */
  readonly skipDay: () => Promise<unknown>;
  readonly usedMs: () => number;
  readonly stop: () => Promise<void>;
}

export async function startMetered(kind: Kind, source: Source, variables: object = {}): Promise<MeteredWorker> {
  const { compatibilityDate, compatibilityFlags, members } = readDeployment();
  const start = await prepareWorkerd({
    modules: [{ name: "worker.js", type: "esModule", content: await scriptOf(kind, source) }],
    compatibilityDate,
    compatibilityFlags,
    classes: { ...kinds[kind].classes, METER: "Meter" },
    // As in a new project.
    variables: {
      RAFT_MEMBERS: members,
      RAFT_HISTORY: { keepRevisions: 100_000 },
      RAFT_OPEN: "loopback",
      ...variables,
    },
  });
  const folder = newFolder();
  const { origins, usedMs, stop } = await start(folder);
  const [origin = ""] = origins;
  const pool = new Pool(origin);
  const send: MeteredWorker["send"] = async (path, post) => {
    const { statusCode, body } = await pool.request({ path, method: post ? "POST" : "GET", ...post });
    const text = await body.text();
    if (statusCode !== 200) throw new Error(`${path} returned ${statusCode}: ${text}`);
    return text;
  };
  const count: MeteredWorker["count"] = async (work) => {
    await send("/count");
    await work();
    return JSON.parse(await send("/finish")) as Counts;
  };
  const untilIdle = async (): Promise<void> => {
    const before = await send("/requests");
    await sleep(silenceMs);
    if ((await send("/requests")) !== before) await untilIdle();
  };
  // A node keeps the functions that it finds at its start, so the meter comes first.
  await send("/install");
  return {
    origin,
    root: source.root,
    send,
    usedMs,
    count,
    untilIdle,
    async skipDay() {
      // A group that is awake does not follow a jump of the clock.
      await count(untilIdle);
      await send(`/skip/clock/${25 * 3_600_000}`);
    },
    async stop() {
      await pool.destroy();
      await stop();
      deleteFolder(folder);
    },
  };
}

async function scriptOf(kind: Kind, { root, isNext = false }: Source): Promise<string> {
  const ownSource = join(projectPath, "src");
  const inClone: Plugin = {
    name: "source of the clone",
    setup: (build) =>
      build.onResolve({ filter: /^(?:\.\.\/)+src\// }, ({ path, resolveDir }) => ({
        path: join(root, "src", relative(ownSource, resolve(resolveDir, path))),
      })),
  };
  // The meter is first, because the library keeps the clock that it finds.
  const first = ["test/runtime/meter/meter.ts", ...(isNext ? ["test/runtime/meter/next-formats.ts"] : [])];
  const main = `"./${kinds[kind].path}"`;
  const lines = [
    ...first.map((path) => `import "./${path}"`),
    `export * from ${main}`,
    `export { default } from ${main}`,
  ];
  const stdin = { contents: lines.join("\n"), resolveDir: projectPath };
  return (await bundle({ stdin, plugins: [inClone], ignoreAnnotations: true })).script;
}
