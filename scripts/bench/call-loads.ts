/** The ways to call the product, each as a load on a metered Worker. */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { repeat } from "../../test/harness/repeat.ts";
import { findModule } from "../../test/harness/source-tree.ts";
import type { Kind, MeteredWorker } from "../../test/runtime/meter/metered-worker.ts";

export interface Load {
  readonly name: string;
  readonly kind: Kind;
  /** The calls, lines or keys of a round. */
  readonly count: number;
  /** The name of the load that does the same with a plain object. */
  readonly plain: string;
  /** Whether the nodes write some of its rows later, such as the index of new keys. */
  readonly isDeferred?: true;
  /** Creates or wakes the group, and changes nothing. */
  readonly wake: (worker: MeteredWorker, group: string) => Promise<unknown>;
  readonly run: (worker: MeteredWorker, group: string, count: number) => Promise<unknown>;
}

const burst = 128;
const [singly, atOnce] = ["singly", `${burst} at once`];

/** Each has its name, its Worker, its action, and the action that reads. */
const calls: readonly (readonly [string, Kind, string, string])[] = [
  ["plain object: write", "plain", "write", "read"],
  ["raftGroup: command", "machine", "write", "read"],
  ["raftGroup: command with a key", "machine", "writeWithKey", "read"],
  ["ClusterClient: command", "machine", "propose", "query"],
  ["Replicated: method", "class", "write", "read"],
  ["wrapped class: method", "class", "writeWrapped", "readWrapped"],
  ["client: put", "store", "write", "read"],
  ["plain object: read", "plain", "read", "read"],
  ["raftGroup: read", "machine", "read", "read"],
  ["ClusterClient: read", "machine", "query", "query"],
  ["Replicated: read", "class", "read", "read"],
  ["wrapped class: read", "class", "readWrapped", "readWrapped"],
  ["client: read", "store", "read", "read"],
];

const manyKeys = {
  kind: "store",
  plain: `plain object: write, ${atOnce}`,
  wake: (worker, group) => worker.send(`/read/${group}`),
} satisfies Partial<Load>;

export const loads: readonly Load[] = [
  ...[1, burst].flatMap((width) =>
    calls.map(([name, kind, action, read]): Load => {
      const manner = width === 1 ? singly : atOnce;
      return {
        name: `${name}, ${manner}`,
        kind,
        count: width === 1 ? 100 : 5 * burst,
        plain: `plain object: ${action === read ? "read" : "write"}, ${manner}`,
        wake: (worker, group) => worker.send(`/${read}/${group}`),
        run: (worker, group, count) => repeat(count, width, () => worker.send(`/${action}/${group}`)),
      };
    }),
  ),
  {
    name: `Replicated: one of ${burst} alternating writes and reads of a stub`,
    kind: "class",
    count: 5 * burst,
    plain: manyKeys.plain,
    wake: manyKeys.wake,
    run: (worker, group, count) => repeat(count / burst, 1, () => worker.send(`/alternate/${group}/${burst}`)),
  },
  { ...manyKeys, name: `batch: one of ${burst} lines`, count: 10 * burst, run: batches(() => ({})) },
  {
    ...manyKeys,
    name: `batch with an idempotency key: one of ${burst} lines`,
    count: 10 * burst,
    run: batches(() => ({ "idempotency-key": crypto.randomUUID() })),
  },
  { ...manyKeys, name: "raftctl import: one key", count: 10_000, isDeferred: true, run: importKeys },
];

function entriesOf(prefix: string, count: number): { key: string; value: string }[] {
  return Array.from({ length: count }, (_, at) => ({ key: `${prefix}.${at}`, value: "v".repeat(100) }));
}

function linesOf(values: readonly object[]): string {
  return values.map((value) => JSON.stringify(value)).join("\n");
}

function batches(headers: () => Record<string, string>): Load["run"] {
  return (worker, group, count) =>
    repeat(count / burst, 1, async () => {
      const body = linesOf(entriesOf("line", burst).map((put) => ({ put })));
      const results = await worker.send(`/v1/groups/${group}/batch`, { body, headers: headers() });
      if (results.includes('"error"')) throw new Error(`a line of a batch failed: ${results}`);
    });
}

async function importKeys({ root, origin }: MeteredWorker, group: string, count: number): Promise<void> {
  const words = [
    join(root, findModule("cli/main.ts", root)),
    "--url",
    origin,
    "--group",
    group,
    "import",
    "-",
    "--format=ndjson",
  ];
  const imported = promisify(execFile)(process.execPath, words);
  imported.child.stdin?.end(linesOf(entriesOf(crypto.randomUUID(), count)));
  await imported;
}
