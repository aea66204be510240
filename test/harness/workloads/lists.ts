/**
 * `update` and `transaction`, whose functions append their own id to lists.
 *
 * The final lists show which runs of the functions have committed, and in which order. The length of a list that a run has read
 * then places that run between two of the writers.
 */

import { skip, type Transaction } from "../../../src/client/index.ts";
import { demand } from "../../simulation/system/breach.ts";
import { type Call, type Caller, describe, isDenied, sleep, WorkError } from "./caller.ts";
import type { Ending, Workload } from "./workload.ts";

type Lists = ReadonlyMap<string, readonly string[]>;

/** What a program wants to happen once. With an idempotency key, it may make several calls for that. */
interface Operation {
  readonly calls: Call[];
  readonly runs: Run[];
}

/** One run of a function. */
interface Run {
  readonly id: string;
  readonly operation: Operation;
  readonly reads: Lists;
  readonly writes: readonly string[];
  /** What the call returns if this is its last run, as JSON. */
  readonly result: string | undefined;
  /** False for an update, which may get the value of another update that never commits. */
  readonly readsOneRevision: boolean;
}

interface Options {
  readonly timeoutMs: number;
  readonly idempotencyKey?: string;
}

export class ListWorkload implements Workload {
  readonly calls: Call[] = [];
  private readonly operations: Operation[] = [];
  private readonly prefix: string;
  private readonly keys: readonly string[];
  private readonly updateShare: number;

  constructor(name: string, keys: number, updateShare: number) {
    this.prefix = `${name}/`;
    this.keys = Array.from({ length: keys }, (_, at) => `${this.prefix}${at}`);
    this.updateShare = updateShare;
  }

  async act(caller: Caller): Promise<void> {
    const { random } = caller;
    const operation: Operation = { calls: [], runs: [] };
    const number = this.operations.push(operation);
    const hasKey = random.chance(0.3);
    const options = {
      timeoutMs: random.pick([1000, 10_000, 10_000]),
      ...(hasKey && { idempotencyKey: `${this.prefix}${number}` }),
    };
    const make = random.chance(this.updateShare)
      ? this.update(caller, operation, options)
      : this.transaction(caller, operation, options);
    for (let left = hasKey ? 2 : 1; left > 0; left -= 1) operation.calls.push(await caller.call(this.calls, {}, make));
  }

  private update({ raft, random }: Caller, operation: Operation, options: Options): (call: Call) => Promise<unknown> {
    const key = random.pick(this.keys);
    const ending = random.pick(["append", "append", "append", "append", "skip", "throw"]);
    return (call) => {
      const change = (list: string[] | undefined): string[] | typeof skip => {
        if (ending === "throw") throw new WorkError();
        const id = `${call.id}.${operation.runs.length}`;
        const [writes, after] = ending === "skip" ? [[], list] : [[key], [...(list ?? []), id]];
        const reads = new Map([[key, list ?? []]]);
        operation.runs.push({ id, operation, reads, writes, result: JSON.stringify(after), readsOneRevision: false });
        return ending === "skip" ? skip : (after ?? []);
      };
      return raft.update<string[]>(key, change, options);
    };
  }

  /** It also reads keys that it does not write, and keys that are missing, so that a write skew or a phantom can show. */
  private transaction(caller: Caller, operation: Operation, options: Options): (call: Call) => Promise<unknown> {
    const { raft, random } = caller;
    const keys = random.shuffle(this.keys).slice(random.below(2));
    const writes = keys.slice(0, random.pick([0, 1, 1, 1, 2]));
    const [isListing, throws] = [random.chance(0.3), random.chance(0.1)];
    return (call) =>
      raft.transaction(async (tx) => {
        const reads = isListing
          ? this.listsOf(await tx.list({ prefix: this.prefix }))
          : await readEach(tx, keys, caller);
        const id = `${call.id}.${operation.runs.length}`;
        operation.runs.push({ id, operation, reads, writes, result: JSON.stringify(id), readsOneRevision: true });
        for (const key of writes) await tx.putJson(key, [...(reads.get(key) ?? []), id]);
        if (throws) throw new WorkError();
        return id;
      }, options);
  }

  private listsOf(entries: readonly { readonly key: string; json(): unknown }[]): Lists {
    const stored = new Map(entries.map((entry) => [entry.key, entry.json() as string[]]));
    return new Map(this.keys.map((key) => [key, stored.get(key) ?? []]));
  }

  async check({ raft }: Ending): Promise<void> {
    const final = this.listsOf((await raft.list({ prefix: this.prefix })).entries);
    for (const operation of this.operations) checkOperation(operation, final);
    const runs = this.operations.flatMap((operation) => operation.runs);
    checkOrder(
      runs.filter((run) => run.readsOneRevision || isCommitted(run, final) || returnedAtMs(run) < Infinity),
      final,
    );
  }
}

/** The pauses let other calls commit between the reads. */
async function readEach(tx: Transaction, keys: readonly string[], { random }: Caller): Promise<Lists> {
  const reads = new Map<string, readonly string[]>();
  for (const key of keys) {
    reads.set(key, (await tx.getJson<string[]>(key)) ?? []);
    await sleep(random.below(20));
  }
  return reads;
}

function isCommitted({ id, writes }: Run, final: Lists): boolean {
  return writes.some((key) => final.get(key)?.includes(id));
}

/** Infinite unless a call has returned the result of this run. */
function returnedAtMs({ operation, result }: Run): number {
  const call = operation.calls.find(({ returned }) => returned !== null && JSON.stringify(returned.result) === result);
  return call?.toMs ?? Infinity;
}

/** The operation must have taken effect as its calls say: once, not at all, or unknown. */
function checkOperation({ calls, runs }: Operation, final: Lists): void {
  const story = (): string => `${calls.map(describe).join(", then ")}; the lists are ${format(final)}`;
  const committed = runs.filter((run) => isCommitted(run, final));
  demand(committed.length <= 1, "once means once", story);
  for (const { id, writes } of committed) {
    const isWhole = writes.every((key) => final.get(key)?.filter((one) => one === id).length === 1);
    demand(isWhole, "transactions are serializable", story);
  }
  demand(committed.length === 0 || !calls.every(isDenied), "a definite answer stays true", story);
  const results = new Set(calls.flatMap(({ returned }) => (returned === null ? [] : JSON.stringify(returned.result))));
  if (results.size === 0) return;
  demand(results.size === 1, "once means once", story);
  const isThere = runs.some((run) => results.has(run.result!) && (run.writes.length === 0 || committed.includes(run)));
  demand(isThere, "what was acknowledged is there", story);
}

/** There must be one order of all runs that explains their reads, and in which a call follows those that had returned. */
function checkOrder(runs: readonly Run[], final: Lists): void {
  for (const run of runs) {
    const isPrefix = [...run.reads].every(([key, list]) => list.every((id, at) => final.get(key)?.[at] === id));
    demand(isPrefix, "transactions are serializable", () => `${describeRun(run)}; the lists are ${format(final)}`);
  }
  /** For each write of the writer to a key that the reader has read, whether the reader has seen it. */
  const sightings = (reader: Run, writer: Run): boolean[] =>
    (isCommitted(writer, final) ? writer.writes : []).flatMap(
      (key) => reader.reads.get(key)?.includes(writer.id) ?? [],
    );
  const precedes = (one: Run, other: Run): boolean =>
    sightings(other, one).includes(true) ||
    sightings(one, other).includes(false) ||
    returnedAtMs(one) < (other.operation.calls[0]?.fromMs ?? 0);
  const earlier = new Map(runs.map((run) => [run, runs.filter((other) => other !== run && precedes(other, run))]));
  const left = new Set(runs);
  while (left.size > 0) {
    const next = [...left].find((run) => !earlier.get(run)?.some((other) => left.has(other)));
    const message = (): string => `none of these can be first: ${[...left].map(describeRun).join("; ")}`;
    demand(next !== undefined, "transactions are serializable", message);
    left.delete(next);
  }
}

function describeRun({ id, reads, writes }: Run): string {
  return `${id} read ${format(reads)}${writes.length === 0 ? "" : ` and appended to ${writes.join(" and ")}`}`;
}

function format(lists: Lists): string {
  return [...lists].map(([key, list]) => `${key} [${list.join(" ")}]`).join(", ");
}
