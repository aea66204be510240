/** The nodes and the Worker of a released commit, for tests that run them in this process. */

import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { brotliDecompressSync } from "node:zlib";
import type { createApp } from "../../src/deployment/app.ts";
import type * as Client from "../../src/client/index.ts";
import type { KeyValueNode } from "../../src/store/node.ts";
import type { replicas } from "../../src/classes/caller/replicas.ts";
import type { replicate } from "../../src/classes/replicate.ts";
import type { Replicated } from "../../src/classes/replicated.ts";
import { projectPath } from "../harness/source-tree.ts";

/** The commits that `make.sh` has stored here, the oldest first. */
export const releases = [
  "1d6e049",
  "75fb1e0",
  "05641c9",
  "d354855a",
  "9f29c3bf",
  "e4259999",
  "bcd86d5d",
  "12ab63c8",
  "524590e7",
  "d8c61fb5",
] as const;

export type Commit = (typeof releases)[number];

/** The `RAFT_FORMAT` of a new project of each release that has this setting. */
export const newProjectFormats: Readonly<Partial<Record<Commit, string>>> = {
  d354855a: "0.4",
  "9f29c3bf": "0.5",
  e4259999: "0.5",
  bcd86d5d: "0.5",
  "12ab63c8": "0.8",
  "524590e7": "0.8",
};

/** The only release that may serve beside today's code. Earlier ones just write the data that it must open. */
export const previousRelease = "d8c61fb5" satisfies Commit;

/** The exports of all loaded releases. */
const loaded = new WeakSet<object>();
const earlierVariables = new WeakMap<object, object>();

/**
 * Returns the variables for a Worker's app or a node's class. They belong to a version of the Worker, and no release before 0.11.0
 * takes both limits of a new project's history.
 */
export function variablesOf<Variables extends { readonly RAFT_HISTORY?: unknown }>(
  code: object,
  given: Variables,
): Variables {
  const isReleased = (one: object | null): boolean =>
    one !== null && (loaded.has(one) || isReleased(Reflect.getPrototypeOf(one)));
  const { keepRevisions, keepMs } = Object(given.RAFT_HISTORY) as Record<string, unknown>;
  if (keepRevisions === undefined || keepMs === undefined || !isReleased(code)) return given;
  return earlierVariables.getOrInsertComputed(given, () => ({
    ...given,
    RAFT_HISTORY: { keepRevisions },
  })) as Variables;
}

/** The exports of a released Worker. They have another origin, but the same methods as today's. */
export interface Release {
  readonly KeyValueNode: typeof KeyValueNode;
  readonly default: ReturnType<typeof createApp>;
}

/** @param isolate each name gives a copy of the script, with memory of its own */
export async function loadRelease(commit: Commit, isolate = ""): Promise<Release> {
  return (await load(commit, isolate)) as Release;
}

/** What a release exports for replicated classes. */
export async function loadReplicated(commit: Exclude<Commit, "1d6e049"> = "75fb1e0"): Promise<{
  readonly Replicated: typeof Replicated;
  readonly replicas: typeof replicas;
  /** Missing in releases without wrapped classes. */
  readonly replicate: typeof replicate;
}> {
  return (await load(`${commit}-replicated`)) as Awaited<ReturnType<typeof loadReplicated>>;
}

export async function loadClient(commit: "9f29c3bf" | "e4259999" | "524590e7" | "d8c61fb5"): Promise<typeof Client> {
  return (await load(`${commit}-client`)) as typeof Client;
}

async function load(commit: string, isolate = ""): Promise<unknown> {
  const packed = readFileSync(resolve(import.meta.dirname, `${commit}.js.br`));
  const platform = pathToFileURL(resolve(projectPath, "test/releases/platform.ts")).href;
  const script = brotliDecompressSync(packed).toString().replaceAll('"cloudflare:workers"', JSON.stringify(platform));
  const path = join(tmpdir(), `durable-raft-${commit}-${process.pid}${isolate}.mjs`);
  writeFileSync(path, script);
  try {
    const exported = (await import(/* @vite-ignore */ pathToFileURL(path).href)) as Record<string, unknown>;
    for (const value of Object.values(exported)) loaded.add(Object(value) as object);
    return exported;
  } finally {
    rmSync(path);
  }
}
