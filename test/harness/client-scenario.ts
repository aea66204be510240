/** What a program does with the client, the same in every runtime. */

import { key as keyOf, type RaftClient, RaftError } from "../../src/client/index.ts";

/** Returns a transcript without numbers of the store. `scope` begins all keys and names. */
export async function useClient(raft: RaftClient, scope: string): Promise<string[]> {
  const lines: string[] = [];
  const say = (...words: readonly unknown[]): void => void lines.push(words.join(" "));
  const codeOf = (error: unknown): string => (error instanceof RaftError ? error.code : String(error));

  const key = `${scope}/text`;
  await raft.put(key, "grüß dich", { contentType: "text/plain", metadata: { by: ["me"] }, ttlMs: 60_000 });
  const entry = await raft.get(key);
  say(await raft.getText(key), entry?.contentType, JSON.stringify(entry?.metadata), entry?.lease !== null);
  await raft.putJson(`${scope}/json`, { list: [1, "zwei"] });
  say(JSON.stringify(await raft.getJson(`${scope}/json`)));
  const bytes = new Uint8Array(70_000).map((_, at) => at % 251);
  await raft.put(`${scope}/bytes`, bytes);
  const read = (await raft.get(`${scope}/bytes`))?.value;
  say(
    "bytes",
    read?.length,
    read?.every((byte, at) => byte === at % 251),
  );
  say(await raft.put(key, "no", { ifAbsent: true }).catch(codeOf));
  say((await raft.increment(`${scope}/n`, 2n ** 40n)).value, (await raft.getMany([`${scope}/n`, "no"])).length);

  const { succeeded, results } = await raft.txn({
    if: [{ key, exists: true }],
    success: [{ put: { key: `${scope}/txn`, value: "1" } }, { get: { key } }],
  });
  say("txn", succeeded, succeeded && results[0].created, succeeded && results[1].entries.length);
  const built = await raft
    .txn()
    .if(keyOf(`${scope}/txn`).version.is(2))
    .then(keyOf(key).delete())
    .else(keyOf(`${scope}/txn`).get(), keyOf(`${scope}/n`).increment(-1))
    .commit();
  say("txn", built.succeeded, !built.succeeded && built.results[0].count, !built.succeeded && built.results[1].value);
  const written = await raft.batch([
    ...Array.from({ length: 25 }, (_, at) => ({ put: { key: `${scope}/list/${at + 10}`, value: "x" } })),
    { increment: { key } },
  ]);
  say("batch", written.filter((one) => !(one instanceof RaftError)).length, codeOf(written.at(-1)));

  const keys: string[] = [];
  for await (const { key: found } of raft.list({ prefix: `${scope}/list/`, pageSize: 10 })) keys.push(found);
  say("list", keys.length, keys[0]?.endsWith("/10"), keys.at(-1)?.endsWith("/34"));
  say("taken", (await raft.take(key))?.valueBytes, await raft.take(key));

  const watch = await raft.watch({ prefix: `${scope}/list/`, previous: true });
  await raft.delete(`${scope}/list/10`);
  await raft.deleteMany({ prefix: `${scope}/list/1` });
  const changes: string[] = [];
  while (changes.length < 10) {
    const message = await watch.next();
    if (message?.type !== "changes") throw new Error("the watch ended");
    changes.push(...message.changes.map(({ type, previous }) => `${type} ${previous?.valueBytes}`));
  }
  watch.close();
  say("watch", changes.length, new Set(changes).size, changes[0], await watch.next());

  let inside = 0;
  const tokens = await Promise.all(
    Array.from({ length: 4 }, () =>
      raft.withLock(`${scope}-lock`, async ({ token, signal }) => {
        inside += 1;
        const before = Number((await raft.getText(`${scope}/locked`)) ?? 0);
        await raft.put(`${scope}/locked`, String(before + inside));
        inside -= 1;
        return signal.aborted ? 0 : token;
      }),
    ),
  );
  say("lock", await raft.getText(`${scope}/locked`), new Set(tokens).size, await raft.lockHolder(`${scope}-lock`));

  const led = await raft.withLeadership(
    `${scope}-election`,
    async () => new TextDecoder().decode((await raft.leader(`${scope}-election`))?.value),
    { value: "boss" },
  );
  say("election", led);
  say(...(await contend(raft, scope)));
  raft.close();
  return lines;
}

/** Makes each of the calls that coordinate their callers three times at once. */
async function contend(raft: RaftClient, scope: string): Promise<string[]> {
  const name = `${scope}/contended`;
  let runs = 0;
  const calls: (() => Promise<unknown>)[] = [
    () => raft.update<number>(name, (count = 0) => count + 1),
    () =>
      raft.transaction(async (tx) => {
        const { length } = await tx.list({ prefix: `${name}/` });
        await tx.put(`${name}/${length}`, "");
        return length;
      }),
    async () => (await raft.limit(name, { max: 2, windowMs: 60_000 })).allowed,
    () =>
      raft.withPermit(
        name,
        { slots: 1 },
        async () => await raft.putJson(name, Number(await raft.getJson(name)) + 1).then(() => raft.getJson(name)),
      ),
    () => raft.once(name, { ttlMs: 60_000 }, () => (runs += 1)),
  ];
  const results: string[] = [];
  for (const call of calls) results.push((await Promise.all([call(), call(), call()])).map(String).toSorted().join());
  return results;
}

/** What every runtime must return. */
export const transcript = [
  'grüß dich text/plain {"by":["me"]} true',
  '{"list":[1,"zwei"]}',
  "bytes 70000 true",
  "precondition_failed",
  "1099511627776 2",
  "txn true true 1",
  "txn false 1 1099511627775",
  "batch 25 not_a_number",
  "list 25 true true",
  "taken 11 ",
  "watch 10 1 delete 1 ",
  "lock 4 4 ",
  "election boss",
  "1,2,3 0,1,2 false,true,true 4,5,6 1,1,1",
];
