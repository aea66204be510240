/** The prices and rows of calls in a much-used store. */

import type { RaftClient } from "../../../../src/client/index.ts";
import { atRandom, every, type Figure, served } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { callNames, countCalls } from "../store/use/calls.ts";
import { runJob } from "../store/use/store.ts";
import { User } from "../user.ts";
import type { World } from "../world.ts";

const keepRevisions = 30_000;
/** A compaction is due whenever the history has grown by a tenth. A bill for so many revisions includes exactly one. */
const cycleRevisions = keepRevisions / 10;

interface Load {
  readonly name: string;
  readonly perSecond: number;
  readonly call: (raft: RaftClient, number: number) => Promise<unknown>;
  /** The transactions that an earlier call has left in the history. */
  readonly traceOf: (id: string) => readonly (readonly object[])[];
}

const put = (key: string): object => ({ put: { key, value: "v".repeat(70) } });
const remove = (key: string): object => ({ delete: { key } });

const jobs: Load = {
  name: "jobs",
  perSecond: 1,
  call: runJob,
  traceOf: (id) => {
    const [due, claimed] = [`jobs/due/2020-${id}/0`, `jobs/due/2020-${id}/1`];
    return [[put(due)], [remove(due), put(claimed)], [remove(claimed)]];
  },
};

const locks: Load = {
  name: "calls of withLock",
  perSecond: 10,
  call: (raft, number) => raft.withLock(`n${number % 20}`, async () => {}),
  traceOf: (id) => {
    const key = `locks/n${Number(id) % 20}/0${id}`;
    return [[put(key)], [remove(key)]];
  },
};

async function fillHistory(stage: World, { traceOf }: Load): Promise<void> {
  const length = (keepRevisions + cycleRevisions) / traceOf("").length;
  const traces = Array.from({ length }, (_, at) => traceOf(String(at).padStart(7, "0")));
  const [user, lines] = [
    new User(stage, "eu"),
    traces.flat().map((steps) => `{"txn":{"then":${JSON.stringify(steps)}}}`),
  ];
  for (let from = 0; from < lines.length; from += 500) {
    served(await user.ask("POST", "batch", { body: lines.slice(from, from + 500).join("\n") }));
  }
  const [meta] = stage.object("default/n1").sql.exec("SELECT revision FROM kv_meta").toArray();
  if (Number(meta?.["revision"]) < lines.length) throw new Error("the batches were refused");
  await stage.keepActive(20);
}

function price(load: Load): Figure {
  const { name, perSecond, call, traceOf } = load;
  const vars = { RAFT_HISTORY: { keepRevisions }, RAFT_LOG: { keepEntries: 200 } };
  return {
    name: `much used, a million ${name} at ${perSecond} a second`,
    unit: "$",
    measure: (conditions) =>
      onStage({ ...conditions, vars, at: ["eu"] }, async (stage) => {
        await fillHistory(stage, load);
        const one = (number: number) => stage.worker(number).request((raft) => call(raft, number));
        // Callers of the queue would compete for the next job, so jobs come at even intervals.
        const intervalMs = load === jobs ? () => 1000 / perSecond : atRandom(stage, perSecond);
        const count = cycleRevisions / traceOf("").length;
        await every(stage, intervalMs, 100, one);
        const bill = await stage.metered(count, () => every(stage, intervalMs, count, one));
        const { requests, rows, rowsRead } = bill;
        const detail = `each: ${requests.toFixed(1)} requests, ${rows.toFixed(1)} rows written, ${rowsRead.toFixed(0)} read`;
        return { values: [bill.dollarsPerMillion], detail };
      }),
  };
}

const rows: Figure = {
  name: "much used, rows that a start with two puts reads, at least and at most",
  unit: "rows",
  measure: async ({ scale }) => {
    const counted = await countCalls(1, 20_000 * scale);
    const starts = callNames.map((name) => counted[name].start.read);
    const parts = Object.fromEntries(
      callNames.map((name) => {
        const { first, second } = counted[name];
        return [`${name}: read, written, both after a start`, [second.read, second.written, first.read, first.written]];
      }),
    );
    return { values: [Math.min(...starts), Math.max(...starts)], detail: "--trace shows the rows of each call", parts };
  },
};

export const figures: readonly Figure[] = [price(jobs), price(locks), rows];
