/** The command line of `npm run bench`. */

import { parseArgs } from "node:util";
import type { Settings } from "./section.ts";
import { parseMix, type Workload } from "./workload.ts";

export const usage = `Measures this project on this machine. All contestants take turns in each round.

By default: writes and reads beside one plain Durable Object and a Worker alone, and beside the documented ratios.

  --document       the whole table of docs/internals/benchmarks.md, with etcd if it is installed, and writes it there
  --only TEXT      only the sections with this text in their names
  --seconds N      how long each contestant is measured under each load (2, or 6 for your own workload)
  --rounds N       in so many rounds (5)

Your own workload, on a cluster of this machine or at an address of yours:

  --url URL        the deployment to measure, such as http://localhost:8787, or one of its groups with its path. The
                   variable API_TOKEN has its token
  --mix MIX        put, get, stale, delete and batch with their shares (put=20,get=80)
  --size BYTES     the size of the values (100)
  --connections N  the number of clients, each with one request at a time (32)
  --keys N         the number of keys (1000)

The CPU time, rows, requests and price of each kind of call, beside a plain object. It needs Linux:

  --calls          measures raftGroup, ClusterClient, classes, the client, batches and raftctl import
  --only TEXT      only those with this text in their names, such as "raftGroup" or "at once"
  --against COMMIT also measures this commit, or the clone in this folder
  --next           also measures the stored forms that this release reads, and only the next one will write
  --trace          also prints the statements that write or read the most rows
  --rounds N       times them in so many rounds (5)

What users in several regions wait and pay, also while a region fails, in virtual time:

  --world          prints each figure, beside its target if it has one
  --only TEXT      only those with this text in their names, such as "busy,", "ledger," or "failover,"
  --map A|B|C      the nodes are in weur, enam and eeur (A), in enam, weur and apac (B),
                   or in wnam, enam and apac-ne (C, which lacks the scenes with callers in Europe)
  --commit MS      how long a commit takes (15)
  --no-keep-leader without the setting keepLeader
  --trace          also prints the trips, runs or rows behind each figure
  --against COMMIT prints each figure beside that of this commit, and fails if one is worse by more than a twentieth
  --next           also prints it for the stored forms that this release reads, and only the next one will write
  --scale N        a part of the runs, such as 0.2 for a trial (1)

The CPU time of new isolates up to their first response. It needs Linux:

  --start          measures a store of \`raftctl init\`, an application of \`raftctl add\` and the guide's counter
  --only TEXT      only the projects with this text in their names
  --against COMMIT also measures this commit, or the clone in this folder
  --rounds N       in so many rounds (5)

What one group can take, with a workerd for the Worker, each node and a plain object. The CPU times need Linux:

  --processes      measures single puts, batches and a stream, and each role's CPU time for a put
  --only TEXT      only the loads with this text in their names
  --seconds N      how long each load warms up, and is then measured (6)

What the guard, the comparison and the undo add to a busy command of your own state machine. It needs Linux:

  --safeguards     compares the CPU time of a counter with copies that lack them
  --rounds N       in so many rounds (5); 40 resolve a twentieth on a busy machine`;

const flags = ["document", "calls", "start", "processes", "world", "safeguards"] as const;

export type Mode = "requests" | "workload" | (typeof flags)[number];

export interface Options {
  readonly mode: Mode;
  readonly settings: Settings;
  readonly only: string;
  readonly workload: Workload;
  readonly world: {
    readonly map: "A" | "B" | "C";
    readonly commitMs: number;
    readonly keepLeader: boolean;
  };
  readonly trace: boolean;
  readonly against: string | undefined;
  readonly next: boolean;
}

/** Returns null to show the usage. Throws an `Error` with a message of one line if an option is invalid. */
export function parseOptions(words: readonly string[], token: string): Options | null {
  const { values } = parseArgs({
    args: [...words],
    options: {
      document: { type: "boolean", default: false },
      calls: { type: "boolean", default: false },
      start: { type: "boolean", default: false },
      processes: { type: "boolean", default: false },
      safeguards: { type: "boolean", default: false },
      world: { type: "boolean", default: false },
      map: { type: "string" },
      commit: { type: "string" },
      "no-keep-leader": { type: "boolean" },
      trace: { type: "boolean" },
      against: { type: "string" },
      next: { type: "boolean", default: false },
      only: { type: "string", default: "" },
      seconds: { type: "string" },
      rounds: { type: "string", default: "5" },
      scale: { type: "string", default: "1" },
      url: { type: "string" },
      mix: { type: "string" },
      size: { type: "string" },
      connections: { type: "string" },
      keys: { type: "string" },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  if (values.help) return null;
  const { calls, start, world, map = "A", url, mix = "put=20,get=80", size, connections, keys } = values;
  const modes: Mode[] = flags.filter((flag) => values[flag]);
  if ([url, values.mix, size, connections, keys].some((value) => value !== undefined)) modes.push("workload");
  if (modes.length > 1) throw new Error(`choose one of ${modes.join(" and ")}`);
  const [mode = "requests"] = modes;
  if (!world && (values.map ?? values.commit ?? values["no-keep-leader"]) !== undefined) {
    throw new Error("--map, --commit and --no-keep-leader need --world");
  }
  if (values.against !== undefined && !(world || calls || start)) {
    throw new Error("--against needs --world, --calls or --start");
  }
  if (values.trace && !(world || calls)) throw new Error("--trace needs --world or --calls");
  if (values.next && !(world || calls)) throw new Error("--next needs --world or --calls");
  if (world && values.trace && values.against !== undefined) throw new Error("choose one of --trace and --against");
  if (map !== "A" && map !== "B" && map !== "C") throw new Error(`--map takes A, B or C, not ${JSON.stringify(map)}`);
  const shares = parseMix(mix);
  if (shares === undefined) throw new Error(`--mix takes operations such as put=20,get=80, not ${JSON.stringify(mix)}`);
  return {
    mode,
    settings: {
      seconds: parseWithin(
        "--seconds",
        values.seconds ?? (mode === "requests" || mode === "document" ? "2" : "6"),
        0.01,
        3600,
      ),
      rounds: parseCount("--rounds", values.rounds, 100),
      scale: parseWithin("--scale", values.scale, 1e-6, 1),
    },
    only: values.only,
    workload: {
      url: url === undefined ? undefined : parseUrl(url),
      mix: shares,
      valueBytes: parseCount("--size", size ?? "100", 2 ** 20),
      connections: parseCount("--connections", connections ?? "32", 10_000),
      keys: parseCount("--keys", keys ?? "1000", 10_000_000),
      token,
    },
    world: {
      map,
      commitMs: parseWithin("--commit", values.commit ?? "15", 1, 1000),
      keepLeader: values["no-keep-leader"] !== true,
    },
    trace: values.trace === true,
    against: values.against,
    next: values.next,
  };
}

function parseCount(option: string, text: string, most: number): number {
  const count = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (count >= 1 && count <= most) return count;
  throw new Error(`${option} takes a whole number from 1 to ${most}, not ${JSON.stringify(text)}`);
}

function parseWithin(option: string, text: string, least: number, most: number): number {
  const number = text.trim() === "" ? Number.NaN : Number(text);
  if (number >= least && number <= most) return number;
  throw new Error(`${option} takes a number from ${least} to ${most}, not ${JSON.stringify(text)}`);
}

function parseUrl(text: string): URL {
  const url = URL.parse(text);
  if (url !== null && /^https?:$/.test(url.protocol) && url.search === "" && url.hash === "") return url;
  throw new Error(`--url takes an address such as http://localhost:8787, not ${JSON.stringify(text)}`);
}
