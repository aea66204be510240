/** Exports a replicated object to R2 while it takes writes, damages it, restores it, and compares its rows. */

import assert from "node:assert/strict";

export const backupWorker = { entry: "test/runtime/workers/backup-object.ts", objects: { CART: "LargeCart" } };

interface Content {
  readonly digest: string;
  readonly counts: readonly number[];
}

/** Throws an error unless the restored rows are those of one moment. `watch` waits for the export and for the restore. */
export async function backUpAndRestore(
  url: URL,
  megabytes: number,
  watch = (_step: string, work: Promise<unknown>): Promise<unknown> => work,
): Promise<{ readonly bytes: number; readonly laterWrites: number }> {
  const call = async <Result>(step: string): Promise<Result> => {
    const response = await fetch(new URL(step, url));
    if (!response.ok) throw new Error(`${step}: ${await response.text()}`);
    return (await response.json()) as Result;
  };
  for (let grown = 0; grown < megabytes; grown += 1) await call("grow");
  await call("count");
  const before = await call<Content>("content");
  const progress = { writes: 1, isExported: false };
  const exported = call<{ size: number }>("export").finally(() => (progress.isExported = true));
  const write = async (): Promise<void> => {
    for (; !progress.isExported; progress.writes += 1) await call("count");
  };
  await watch("export", Promise.all([exported, write()]));
  await call("damage");
  await watch("restore", call("restore"));
  const after = await call<Content>("content");
  const [count = 0] = after.counts;
  assert.deepEqual(after, { digest: before.digest, counts: [count, count] });
  return { bytes: (await exported).size, laterWrites: progress.writes - count };
}
