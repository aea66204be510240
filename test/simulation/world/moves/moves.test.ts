/** Tests that a move keeps the numbers of clients safe, and takes private keys along. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import type { RaftClient, RaftError } from "../../../../src/client/index.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { atSite, contentOf, newGroup, withToken } from "./scene.ts";

const move = "--group old restore --into new --tenant acme --only acme/";
const ways = {
  bucket: () => ["--group old backup", move],
  file: (folder: string) => [
    `--group old backup ${folder}/f.ndjson --prefix acme/`,
    `restore ${folder}/f.ndjson --into new`,
  ],
};

interface Seen {
  readonly revision: number;
  readonly content: ReadonlyMap<string, string>;
}

/** Puts and deletes keys of a prefix, and returns the state after each change. The second change deletes a key for good. */
async function churn(raft: RaftClient, prefix: string, count: number, random: Random): Promise<Seen[]> {
  const [content, states] = [new Map<string, string>(), [] as Seen[]];
  for (let step = 0; step < count; step += 1) {
    const key = prefix + (step < 2 ? "gone" : random.below(3));
    const deletes = step === 1 || (content.has(key) && content.size > 1 && random.below(2) === 0);
    const { revision } = await (deletes ? raft.delete(key) : raft.put(key, `${step}`));
    if (deletes) content.delete(key);
    else content.set(key, `${step}`);
    states.push({ revision, content: new Map(content) });
  }
  return states;
}

/** Applies the changes of a resumed watch to a state, up to the key `end`. Returns null if the watch ends with `compacted`. */
async function resume(raft: RaftClient, prefix: string, seen: Seen): Promise<Map<string, string> | null> {
  const content = new Map(seen.content);
  try {
    for await (const message of await raft.watch({ prefix, after: `${seen.revision}` })) {
      for (const { type, entry } of message.type === "changes" ? message.changes : []) {
        if (type === "put") content.set(entry.key, entry.text());
        else content.delete(entry.key);
      }
      if (content.has(`${prefix}end`)) break;
    }
    return content;
  } catch (error) {
    if ((error as RaftError).code !== "compacted") throw error;
    return null;
  }
}

const cases = (isLong ? [1, 2, 3, 4, 5, 6, 7, 8] : [1, 2]).flatMap((seed) => [
  ["bucket", seed] as const,
  ["file", seed] as const,
]);

test.each(cases)(
  "a move by %s keeps tokens, ETags and watches safe, and leaves neighbours alone (seed %i)",
  (way, seed) =>
    atSite(async (site, folder) => {
      const [source, target, random] = [
        await newGroup(site, "old"),
        await newGroup(site, "new"),
        new Random(seed, "move"),
      ];
      // The target is behind the source for odd seeds, and ahead of it for even ones.
      const neighbour = await churn(target, "beta/", seed % 2 === 1 ? 3 : 14, random);
      const token = await source.withLock("acme/ledger", (lock) => lock.token);
      const states = await churn(source, "acme/", 6 + random.below(4), random);
      for (const line of ways[way](folder)) await site.raftctl(line);

      expect(await target.withLock("acme/ledger", (lock) => lock.token)).toBeGreaterThan(token);
      const { entries } = await target.list({ prefix: "acme/" });
      expect(Math.min(...entries.map(({ modRevision }) => modRevision))).toBeGreaterThan(states.at(-1)!.revision);
      for (const prefix of ["acme/", "beta/"]) await target.put(`${prefix}end`, "");
      const [moved, stayed] = [states, neighbour].map((all, at) =>
        new Map(all.at(-1)!.content).set(`${["acme", "beta"][at]}/end`, ""),
      );
      for (const seen of states) expect([moved, null]).toContainEqual(await resume(target, "acme/", seen));
      expect(await resume(target, "acme/", states.at(-1)!)).toEqual(moved);
      for (const seen of neighbour.slice(0, 3)) expect(await resume(target, "beta/", seen)).toEqual(stayed);
    }, seed),
);

test("the first keys of a file that takes several writes get revisions above the source too", () =>
  atSite(async (site, folder) => {
    const [source, target] = [await newGroup(site, "old"), await newGroup(site, "new")];
    await target.put("beta/plan", "free");
    for (let part = 0; part < 6; part += 1) {
      const success = Array.from({ length: 100 }, (_, at) => ({
        put: { key: `acme/${part}/${at}`, value: "x".repeat(1000) },
      }));
      await source.txn({ success });
    }
    const { revision } = await source.put("acme/plan", "pro");
    for (const line of ways.file(folder)) await site.raftctl(line);
    expect((await target.get("acme/0/0"))?.modRevision).toBeGreaterThan(revision);
  }));

test("a move says that its source has changed after each kind of change of the tenant, and after no other", () =>
  atSite(async (site) => {
    const source = await newGroup(site, "old");
    for (const key of ["acme/a", "acme/b"]) await source.put(key, "1");
    await source.put("acme/code", "1", { ttlMs: 30_000 });
    await source.put("acme/session", "1", { ttlMs: 3_600_000 });
    await source.put("acme/used", "1", { ttlMs: 120_000 });
    await source.put("acme/held", "1", { lease: (await source.grantLease(300_000)).id });
    const changes = [
      [false, () => site.sleep(60_000)],
      [true, () => source.delete("acme/used").then(() => site.sleep(120_000).then(() => source.put("beta/a", "0")))],
      [false, () => source.put("beta/b", "1").then(() => site.sleep(300_000))],
      [true, () => source.delete("acme/session")],
      [false, () => source.put("beta/a", "1")],
      [true, () => source.put("acme/a", "2")],
      [true, () => source.delete("acme/b")],
      [true, () => source.once("acme/pay", () => "paid")],
    ] as const;
    for (const [isOfTenant, change] of changes) {
      await site.raftctl("--group old backup");
      await change();
      const said = await site.raftctl(`${move} --json --yes`);
      expect([/"source_changed":\s*true/.test(said), /has changed since.*--exact/.test(said)]).toEqual([
        isOfTenant,
        isOfTenant,
      ]);
    }
  }));

test("a backup names its last write, which stays the same while keys expire", () =>
  atSite(async (site) => {
    const raft = await newGroup(site, "shop");
    await site.raftctl("--group shop backup");
    await raft.put("first", "", { ttlMs: 30_000 });
    const { revision } = await raft.put("second", "", { ttlMs: 90_000 });
    const backUp = async (): Promise<unknown> => (await site.ask("weur", "POST", "groups/shop/backups")).json;
    for (let expired = 0; expired < 3; expired += 1) {
      expect(await backUp()).toMatchObject({ until_revision: revision + expired, written_revision: revision });
      await site.sleep(60_000);
    }
    await raft.put("third", "", { ttlMs: 90_000 });
    await backUp();
    expect(await backUp()).toMatchObject({ written_revision: revision + 3 });
    await raft.delete("third");
    expect(await backUp()).toMatchObject({ written_revision: revision + 4 });
  }));

test.each([
  ["evt_81", true],
  ["stripe/evt_81", true],
  ["acme/evt_81", false],
  ["beta/evt_81", false],
])("a move warns of the receipt %s: %s", (idempotencyKey, isLeft) =>
  atSite(async (site) => {
    const source = await newGroup(site, "old");
    await source.put("beta/plan", "free");
    await source.limit("ip/1", { max: 1, windowMs: 60_000 });
    await source.transaction((tx) => tx.increment("acme/credits", 500), { idempotencyKey });
    await site.raftctl("--group old backup");
    expect((await site.raftctl(move)).includes(`such as "${idempotencyKey}". They stay behind`)).toBe(isLeft);
  }),
);

test("a read at a revision of the source gets compacted, and one at a revision of the target's own keys does not", () =>
  atSite(async (site) => {
    const [source, target] = [await newGroup(site, "old"), await newGroup(site, "new")];
    const own = [await target.put("beta/a", "1"), await target.put("beta/a", "2"), await target.put("acme/own", "1")];
    const states = await churn(source, "acme/", 8, new Random(1, "pages"));
    for (const line of ways.bucket()) await site.raftctl(line);
    const shared = own.at(-1)!.revision;
    for (const { revision } of states.filter((state) => state.revision !== shared)) {
      await expect(target.list({ prefix: "acme/", revision })).rejects.toHaveProperty("code", "compacted");
      await expect(target.get("acme/1", { revision })).rejects.toHaveProperty("code", "compacted");
    }
    expect((await target.list({ prefix: "acme/", revision: shared })).entries).toHaveLength(1);
    expect(await target.getText("beta/a", { revision: own[0]!.revision })).toBe("1");
  }));

test("a watch from a revision of the source can start again at `compact_revision`, and gets the restored keys", () =>
  atSite(async (site) => {
    const [source, target] = [await newGroup(site, "old"), await newGroup(site, "new")];
    await target.put("beta/a", "1");
    const states = await churn(source, "acme/", 8, new Random(1, "pages"));
    for (const line of ways.bucket()) await site.raftctl(line);
    await target.put("acme/end", "");
    for (const { revision } of states.slice(0, -1)) {
      const refusal = await target.watch({ prefix: "acme/", from: revision + 1 }).catch((error: unknown) => error);
      const first = Number((refusal as RaftError).facts["compact_revision"]);
      const resumed = await resume(target, "acme/", { revision: first - 1, content: new Map() });
      expect(resumed).toEqual(new Map([...states.at(-1)!.content, ["acme/end", ""]]));
    }
  }));

test("after the restore of another group's whole file, the target's earlier revisions can still be read and exported", () =>
  atSite(async (site, folder) => {
    const [source, target] = [await newGroup(site, "old"), await newGroup(site, "new")];
    await source.put("beta/a", "wrong");
    const { revision } = await target.put("beta/a", "own");
    await site.raftctl(`--group old backup ${folder}/f.ndjson`);
    await site.raftctl(`restore ${folder}/f.ndjson --into new --yes`);
    expect(await target.get("beta/missing", { revision })).toBeNull();
    await site.raftctl(`--group new export ${folder}/own.ndjson --prefix beta/ --revision ${revision}`);
    expect(readFileSync(`${folder}/own.ndjson`, "utf8")).toBe('{"key":"beta/a","value":"own"}\n');
  }));

test.each([
  [6, "300 keys copied"],
  [7, "keep_revisions"],
])("a copy from before a move counts the %i later puts against the history, but no skipped revision", (puts, said) =>
  atSite(async (site) => {
    const [source, target] = [await newGroup(site, "old"), await newGroup(site, "new")];
    await site.raftctl("group put new --keep-revisions 10");
    await source.put("acme/a", "");
    for (let part = 0; part < 3; part += 1) {
      const success = Array.from({ length: 100 }, (_, at) => ({ put: { key: `beta/${part}/${at}`, value: "" } }));
      await target.txn({ success });
    }
    const { revision } = await target.deleteMany({ prefix: "beta/" });
    for (const line of ways.bucket()) await site.raftctl(line);
    for (let at = 0; at < puts; at += 1) await target.put("other", "");
    const line = `--group new cp --prefix --revision ${revision - 1} beta/ beta/`;
    expect(await site.raftctl(line).catch(String)).toContain(said);
  }),
);

test("an export that meets private keys needs the choice to include or skip them", () =>
  atSite(async (site, folder) => {
    const raft = await newGroup(site, "shop");
    await raft.put("site/title", "Hello");
    await raft.once("site/reset-link", () => "code=81");
    const line = `--group shop export ${folder}/f.ndjson --prefix site/`;
    await site.raftctl(`${line} --skip-private`);
    await expect(site.raftctl(line)).rejects.toThrow(/--with-private.*--skip-private/);
    expect(readFileSync(`${folder}/f.ndjson`, "utf8")).toBe('{"key":"site/title","value":"Hello"}\n');
  }));

test.each([
  ["ndjson", " --prefix acme/", ""],
  ["csv", " --prefix acme/", "eu%/"],
  ["json", "", "eu/"],
])("an export to %s%s and an import below '%s' keep results, receipts and counts", (format, selection, prefix) =>
  atSite(async (site, folder) => {
    const [source, target] = [await newGroup(site, "old"), await newGroup(site, "new")];
    const work = async (raft: RaftClient, name: string, result: string): Promise<unknown[]> => [
      await raft.once(`${name}pay`, () => result),
      await raft.transaction(
        async (tx) => {
          await tx.put(`${name}order`, result);
          return result;
        },
        { idempotencyKey: `${name}order-1` },
      ),
      (await raft.limit(`${name}api`, { max: 1, windowMs: 3_600_000 })).allowed,
    ];
    const [result, receipt] = await work(source, "acme/", "first");
    await source.once("acme/running", () =>
      site.raftctl(`--group old export ${folder}/f.${format}${selection} --with-private`),
    );
    const said = await site.raftctl(`--group new import ${folder}/f.${format}${prefix && ` --prefix ${prefix}`}`);
    expect(said).toContain("fencing tokens");
    expect((await contentOf(target, "_raft/")).size).toBe(3);
    expect(await work(target, `${prefix}acme/`, "again")).toEqual([result, receipt, false]);
    expect([...(await contentOf(target, prefix || "acme/"))]).toEqual([[`${prefix}acme/order`, "first"]]);
  }),
);

test("a limit that is full in one group admits calls under the same name in another", () =>
  atSite(async (site) => {
    const [one, other] = [await newGroup(site, "one"), await newGroup(site, "other")];
    const admitted: boolean[] = [];
    for (const raft of [one, one, other, other]) {
      admitted.push((await raft.limit("api", { max: 1, windowMs: 60_000 })).allowed);
    }
    expect(admitted).toEqual([true, false, true, false]);
  }));

test("a token with a percent sign in its prefix reaches its own names, and not those that the prefix would encode", () =>
  atSite(async (site) => {
    await (await newGroup(site, "shop")).once("a/pay", () => "secret");
    const raft = await withToken(site, "token create odd --role writer --groups shop --prefix a%2F", "shop");
    await expect(raft.once("a/pay", () => "own")).rejects.toHaveProperty("code", "forbidden");
    await expect(raft.withLock("a/job", () => "held")).rejects.toHaveProperty("code", "forbidden");
    expect([await raft.once("a%2Fpay", () => "own"), await raft.withLock("a%2Fjob", () => "held")]).toEqual([
      "own",
      "held",
    ]);
  }));
