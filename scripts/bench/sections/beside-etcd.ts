/** Measures etcd's JSON API as `npm start` serves it, and an application that calls `connect()`, beside etcd itself. */

import { type Contestant, withArena } from "../contestants.ts";
import { sendAll } from "../load.ts";
import { type Dialect, etcd, etcdTxn, type RequestOf } from "../requests.ts";
import type { Cell, Comparison, SectionResult } from "../result.ts";
import { withEtcd } from "../rivals/etcd.ts";
import { figuresOf, measureInTurn } from "../rounds.ts";
import type { Section, Settings } from "../section.ts";

const valueBytes = 100;
const keys = 1000;
const connections = 128;

interface Operation {
  readonly name: string;
  readonly requestOf: (dialect: Dialect) => RequestOf;
}

const put: Operation = { name: "put", requestOf: (dialect) => dialect.put(valueBytes, keys) };
const largePut: Operation = { name: "put of 1 kB", requestOf: (dialect) => dialect.put(1000, keys) };
const get: Operation = { name: "get", requestOf: (dialect) => dialect.get(keys) };
const txn: Operation = { name: "txn of 100 puts", requestOf: () => etcdTxn(100, valueBytes, 1_000_000) };

export const etcdSections: readonly Section[] = [
  {
    name: "etcd API",
    measure: (settings) =>
      withArena(({ raft }) =>
        measure("etcd API", { ...raft, dialect: etcd }, [put, { ...get, name: "range" }, largePut, txn], settings),
      ),
  },
  {
    name: "connect()",
    // The application has no probe, so its first writes wait for the leader.
    measure: (settings) =>
      withArena(
        ({ raft }) => measure("connect()", raft, [put, get], settings),
        { entry: "scripts/bench/application.ts" },
        0,
      ),
  },
];

function measure(
  section: string,
  raft: Contestant,
  operations: readonly Operation[],
  settings: Settings,
): Promise<SectionResult> {
  return withEtcd(async (rival) => {
    const contestants = rival === undefined ? [raft] : [raft, rival];
    const cells: Cell[] = [];
    const comparisons: Comparison[] = [];
    for (const { origin, dialect } of contestants) {
      await sendAll({ origin, connections, request: put.requestOf(dialect) }, keys);
    }
    for (const operation of operations) {
      const name = `${section}: ${operation.name}`;
      const contenders = contestants.map((one) => ({ ...one, connections, request: operation.requestOf(one.dialect) }));
      const found = await measureInTurn(name, contenders, settings);
      cells.push(...found);
      comparisons.push(...compare(name, found, raft, rival));
    }
    return { cells, comparisons };
  });
}

/** The rates, and the CPU time of all nodes for one request, which depends less on the other work of the machine. */
function compare(name: string, cells: readonly Cell[], raft: Contestant, rival?: Contestant): Comparison[] {
  const kinds = [
    { name, unit: "a second", figure: "perSecond" },
    { name: `${name}, CPU time`, unit: "ms", figure: "processorMs" },
  ] as const;
  return kinds.flatMap(({ figure, ...kind }) => {
    const [value, other] = [figuresOf(cells, raft)[figure], rival && figuresOf(cells, rival)[figure]];
    const base = rival !== undefined && typeof other === "number" && { base: { name: rival.name, value: other } };
    return value === null ? [] : [{ ...kind, value, ...base }];
  });
}
