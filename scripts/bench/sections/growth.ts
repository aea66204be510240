/** Measures larger values, more watchers, more nodes and more groups. */

import { generateMembers } from "../../lib/deployment.ts";
import type { LocalClusterOptions } from "../../lib/local-cluster.ts";
import { type Arena, withArena } from "../contestants.ts";
import { measurePoint } from "../growth.ts";
import { sendAll } from "../load.ts";
import { type Dialect, keyOf, rest, restOf, type RequestOf } from "../requests.ts";
import { scaled, type Section } from "../section.ts";
import { formatSize } from "../tables.ts";
import { Watchers } from "../watchers.ts";

interface Growing {
  readonly dimension: string;
  readonly sizes: readonly number[];
  /** Whether a trial measures smaller sizes. */
  readonly isScaled?: boolean;
  readonly valueBytesOf?: (size: number) => number;
  readonly dialectOf?: (size: number) => Dialect;
  readonly optionsOf?: (size: number) => Partial<LocalClusterOptions>;
  /** Starts what runs during the measurement, and returns how to stop it. */
  readonly start?: (arena: Arena, size: number) => Promise<() => void>;
}

const mostKeys = 1000;
/** All values together have at most this size. */
const maxBytes = 10_000_000;
const fillConnections = 16;

export const growthSections: readonly Section[] = [
  ...grow({
    dimension: "bytes a value",
    sizes: [100, 1000, 10_000, 100_000, 1_000_000],
    valueBytesOf: (bytes) => bytes,
  }),
  ...grow({ dimension: "watchers", sizes: [1, 10, 100, 1000, 5000], isScaled: true, start: watch }),
  ...grow({ dimension: "nodes", sizes: [3, 5, 7], optionsOf: (nodes) => ({ members: generateMembers(nodes) }) }),
  ...grow({ dimension: "groups", sizes: [1, 10, 100, 1000], isScaled: true, dialectOf: inGroups }),
];

function grow({ dimension, sizes, isScaled, valueBytesOf, dialectOf, optionsOf, start }: Growing): Section[] {
  return sizes.map((documented) => ({
    name: formatSize(dimension, documented),
    measure: (settings) => {
      const size = isScaled === true ? scaled(documented, settings) : documented;
      const valueBytes = valueBytesOf?.(size) ?? 100;
      const keys = Math.min(mostKeys, maxBytes / valueBytes);
      const { put, get } = dialectOf?.(size) ?? rest;
      const load = { dimension, size, valueBytes, put: put(valueBytes, keys), get: get(keys) };
      return withArena(async (arena) => {
        await sendAll({ ...arena.raft, connections: fillConnections, request: load.put }, keys);
        const stop = await start?.(arena, size);
        const point = await measurePoint(arena, load, settings);
        stop?.();
        return { growth: [point] };
      }, optionsOf?.(size));
    },
  }));
}

/** Each key has the same number of watchers. */
async function watch({ raft }: Arena, count: number): Promise<() => void> {
  const watchers = await Watchers.open(raft.origin, count, (number) => keyOf(number, mostKeys));
  return () => {
    watchers.close();
    if (watchers.lost > 0) throw new Error(`${watchers.lost} of ${count} watches ended early`);
  };
}

/** Successive requests go to successive groups. */
function inGroups(groups: number): Dialect {
  const apis = Array.from({ length: groups }, (_, group) => restOf(`/v1/groups/bench-${group}`));
  const inTurn = (requests: readonly RequestOf[]): RequestOf => {
    const [first] = requests;
    if (first === undefined) throw new Error("there are no groups");
    return (number) => (requests[number % groups] ?? first)(Math.floor(number / groups));
  };
  return {
    put: (valueBytes, count) => inTurn(apis.map((api) => api.put(valueBytes, Math.ceil(count / groups)))),
    get: (count) => inTurn(apis.map((api) => api.get(Math.ceil(count / groups)))),
  };
}
