/** The command line of `npm start` and `raftctl dev`. */

import { resolve } from "node:path";
import { parseArgs } from "node:util";

export const startUsage = `Runs a cluster on this machine, inside workerd, on 127.0.0.1.

  npm start -- [options]

  --nodes N   1 to 9 nodes, n1 to n9, best an odd number; by default those of the stored state or of wrangler.toml
  --port P    the port to listen on (8787)
  --state F   the folder that keeps the state (.wrangler/state/local), new, empty or of an earlier run; one process at a
              time can use it
  --fresh     forget the state; needed to change the number of nodes
  --regions   let messages take as long as between the regions of the nodes
  --network   follow the rules of Cloudflare's network: its distances, commits, clock, limits and errors (docs/internals/testing-network.md)
  --token T   require this API_TOKEN
  --grpc      also serve etcd's gRPC API, on port 2379; with --port 0 on a free one
  --demo      print the address of a guided tour of two minutes
  --help      show this text`;

export interface StartOptions {
  readonly nodes: number | undefined;
  readonly port: number;
  /** An absolute path. */
  readonly statePath: string;
  readonly fresh: boolean;
  readonly regions: boolean;
  readonly network: boolean;
  readonly token: string | undefined;
  readonly demo: boolean;
}

/** The options as the user wrote them. */
export interface StartFlags {
  readonly nodes?: string | undefined;
  readonly port?: string | undefined;
  readonly state?: string | undefined;
  readonly fresh?: boolean | undefined;
  readonly regions?: boolean | undefined;
  readonly network?: boolean | undefined;
  readonly token?: string | undefined;
  readonly demo?: boolean | undefined;
}

/** The command line is wrong. The message has one line. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/** Throws a `UsageError` for an unknown option. */
export function parseStartFlags(
  words: readonly string[],
): StartFlags & { readonly grpc?: boolean; readonly help?: boolean } {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const texts = { nodes: text, port: text, state: text, token: text };
  const flags = { fresh: flag, regions: flag, network: flag, demo: flag, grpc: flag, help: { ...flag, short: "h" } };
  try {
    return parseArgs({ args: [...words], options: { ...texts, ...flags } }).values;
  } catch (error) {
    throw new UsageError((error as Error).message, { cause: error });
  }
}

/** Throws a `UsageError` if a value is invalid. */
export function readStartOptions(flags: StartFlags, projectPath: string): StartOptions {
  const { nodes, port = "8787", state = resolve(projectPath, ".wrangler/state/local"), token } = flags;
  const { fresh = false, regions = false, network = false, demo = false } = flags;
  // A script may pass an unset shell variable as the token. That must not start a cluster without authentication.
  if (token?.trim() === "") throw new UsageError("--token is empty");
  return {
    nodes: nodes === undefined ? undefined : parseWithin("--nodes", nodes, 1, 9),
    port: parseWithin("--port", port, 0, 65_535),
    statePath: resolve(state),
    fresh,
    regions,
    network,
    token,
    demo,
  };
}

function parseWithin(option: string, text: string, min: number, max: number): number {
  const value = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw new UsageError(`${option} takes a whole number from ${min} to ${max}, not ${JSON.stringify(text)}`);
}
