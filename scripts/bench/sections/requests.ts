/** Measures single writes and linearizable reads of 100 bytes, beside a plain object and a Worker alone. */

import { type Arena, type Contestant, withArena } from "../contestants.ts";
import { sendAll } from "../load.ts";
import type { Cell, Comparison, SectionResult } from "../result.ts";
import { figuresOf, measureInTurn } from "../rounds.ts";
import type { Section, Settings } from "../section.ts";

const valueBytes = 100;
const keys = 1000;
const fillConnections = 32;

type Method = "PUT" | "GET";

export const requestSections: readonly Section[] = [
  requests("PUT", 1),
  requests("PUT", 128),
  requests("GET", 1),
  requests("GET", 128),
];

function requests(method: Method, connections: number): Section {
  const clients = `${connections} ${connections === 1 ? "connection" : "connections"}`;
  const name = `${method} at ${clients}`;
  const measure = async (arena: Arena, settings: Settings): Promise<SectionResult> => {
    const { raft, plain, worker } = arena;
    const contestants = [raft, plain, worker];
    for (const contestant of method === "GET" ? contestants : []) await fill(contestant);
    const contenders = contestants.map(({ dialect, ...contestant }) => {
      const request = method === "PUT" ? dialect.put(valueBytes, keys) : dialect.get(keys);
      return { ...contestant, connections, request };
    });
    const cells = await measureInTurn(name, contenders, settings);
    return {
      cells,
      comparisons: connections === 1 ? compareMedians(name, cells, arena) : compareRates(name, cells, arena),
    };
  };
  return { name, measure: (settings) => withArena((arena) => measure(arena, settings)) };
}

function compareMedians(name: string, cells: readonly Cell[], { raft, plain }: Arena): Comparison[] {
  const base = { name: plain.name, value: figuresOf(cells, plain).medianMs };
  return [{ name: `${name}, median`, unit: "ms", value: figuresOf(cells, raft).medianMs, base }];
}

function compareRates(name: string, cells: readonly Cell[], { raft, plain, worker }: Arena): Comparison[] {
  const { perSecond, medianMs, p99Ms } = figuresOf(cells, raft);
  const compare = (other: Contestant): Comparison => {
    const base = { name: other.name, value: figuresOf(cells, other).perSecond };
    return { name: other === worker ? `${name}, for scale` : name, unit: "a second", value: perSecond, base };
  };
  const tail = {
    name: `${name}, p99`,
    unit: "ms",
    value: p99Ms,
    base: { name: "its median", value: medianMs },
  } as const;
  return [compare(plain), compare(worker), tail];
}

async function fill({ origin, dialect }: Contestant): Promise<void> {
  await sendAll({ origin, connections: fillConnections, request: dialect.put(valueBytes, keys) }, keys);
}
