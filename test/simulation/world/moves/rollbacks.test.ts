/** Tests the retries of writes after a rollback, and restores that were interrupted. */

import { expect, test, vi } from "vitest";
import { groupTarget } from "../../../../src/group/base/target.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { setMarks } from "../../../../src/store/backup/archive/marks.ts";
import { Importer } from "../../../../src/store/backup/import/import.ts";
import type { RaftClient, RaftError } from "../../../../src/client/index.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { Random } from "../../core/random.ts";
import type { Site } from "../story/site.ts";
import { hour } from "../world.ts";
import { atSite, contentOf, newGroup } from "./scene.ts";

const restore = "--group shop restore --into shop";

const writes: Readonly<
  Record<string, (raft: RaftClient, key: string, once: { idempotencyKey: string }) => Promise<unknown>>
> = {
  increment: (raft, key, once) => raft.increment(key, 30, once),
  put: (raft, key, once) => raft.put(key, "7", once),
  delete: (raft, key, once) => raft.delete(key, once),
  range: (raft, key, once) => raft.deleteMany({ prefix: key }, once),
  branch: (raft, key, once) =>
    raft.txn({ if: [{ key, exists: false }], failure: [{ put: { key, value: "8" } }] }, once),
  create: (raft, key, once) => raft.put(`${key}/new`, "9", once),
};

test.each(["", " --exact", " --only acme/", " --only acme/ --exact"])(
  "a rollback with `%s` lets no work of `once` run again, whether the backup has no result or an older one",
  (flags) =>
    atSite(async (site) => {
      const raft = await newGroup(site, "shop");
      let runs = 0;
      const pay = (name: string, ttlMs: number) => raft.once(`acme/${name}`, { ttlMs }, () => (runs += 1));
      await Promise.all([pay("renewed", 60_000), pay("deleted", hour)]);
      const { revision } = await raft.put("acme/balance", "100");
      await site.raftctl("--group shop backup");
      await site.sleep(120_000);
      const kept = [await pay("renewed", hour), await pay("new", hour), await pay("deleted", hour)];
      await site.raftctl("--group shop del _raft/acme%2Fdeleted/once");
      expect(await site.raftctl(`${restore} --revision ${revision} --yes${flags}`)).toContain("verified");
      await site.sleep(120_000);
      expect([await pay("renewed", hour), await pay("new", hour), await pay("deleted", hour), runs]).toEqual([
        ...kept,
        4,
      ]);
    }),
);

test.each([
  [`${restore} --only acme/ --exact --yes --accept-loss`, false],
  [`${restore} --exact --yes --accept-loss`, true],
  [`${restore} --only acme/ --accept-loss`, false],
  ["restore FILE --into shop --yes", false],
])("after `%s`, the retry of an undone write fails, and other retries get their first result", (line, hasSession) =>
  atSite(async (site, folder) => {
    const plain = await newGroup(site, "shop");
    const raft = hasSession
      ? site.connect({ group: "shop", token: "root", session: await plain.openSession(hour) })
      : plain;
    const calls = ["acme/saved", "acme/later", "beta/later"].flatMap((name) =>
      new Random(1, line).shuffle(Object.entries(writes)).map(([kind, write]) => {
        const key = `${name}/${kind}`;
        return { key, send: () => write(raft, key, { idempotencyKey: key }) };
      }),
    );
    await raft.txn({ success: calls.map(({ key }) => ({ put: { key, value: "100" } })) });
    const results: unknown[] = [];
    for (const { key, send } of calls) if (key.includes("saved")) results.push(await send());
    await site.raftctl(`--group shop backup${line.includes("FILE") ? ` ${folder}/f.ndjson --prefix acme/` : ""}`);
    for (const { key, send } of calls) if (key.includes("later")) results.push(await send());
    const stateOf = async (): Promise<string[]> => {
      const all = [...(await contentOf(raft, "acme/")), ...(await contentOf(raft, "beta/"))];
      return calls.map(({ key }) => all.filter(([name]) => name.startsWith(key)).join());
    };
    const before = await stateOf();
    await site.raftctl(line.replace("FILE", `${folder}/f.ndjson`));
    const after = await stateOf();
    expect(after).not.toEqual(before);
    // Later writes must not look like a rollback, and a restart must not forget one.
    for (const name of ["acme/saved", "beta/later"]) await raft.increment(`${name}/increment`, 1);
    await site.deploy(100);
    const retried: unknown[] = [];
    for (const { send } of calls) retried.push(await send().catch((error: unknown) => (error as RaftError).code));
    expect(retried).toEqual(results.map((result, at) => (before[at] === after[at] ? result : "result_forgotten")));
  }),
);

test.each([`${restore} --yes`, "--group other restore --into shop --yes", "restore FILE --into shop --yes"])(
  "after %s with --keep-existing, a retry gets its first result although its key was written again, unless its deletion was undone",
  (line) =>
    atSite(async (site, folder) => {
      const [raft, other] = [await newGroup(site, "shop"), await newGroup(site, "other")];
      for (const store of [raft, other]) for (const key of ["n", "gone"]) await store.put(key, "1");
      for (const words of ["shop backup", "other backup", `shop backup ${folder}/f.ndjson`]) {
        await site.raftctl(`--group ${words}`);
      }
      const add = () => raft.increment("n", 1, { idempotencyKey: "first" });
      const first = await add();
      const remove = () => raft.delete("gone", { idempotencyKey: "second" });
      await remove();
      await site.raftctl(`${line.replace("FILE", `${folder}/f.ndjson`)} --keep-existing`);
      await raft.increment("n", 1);
      expect([await add(), await raft.getText("gone")]).toEqual([first, "1"]);
      await expect(remove()).rejects.toHaveProperty("code", "result_forgotten");
      await site.raftctl(line.replace("FILE", `${folder}/f.ndjson`).replace(/^--group shop.*/, "$& --revision 3"));
      await expect(add()).rejects.toHaveProperty("code", "result_forgotten");
    }),
);

test("the retry of a deletion between any two bounds fails if a rollback has brought one of its keys back", () =>
  atSite(async (site) => {
    const raft = await newGroup(site, "shop");
    const bounds = ["a", "a/", "a0", "b/0", "b/2", "c/2"];
    const spans = bounds.flatMap((start, at) => bounds.slice(at + 1).map((end) => ({ start, end })));
    for (const span of spans) {
      const send = () => raft.deleteMany(span, { idempotencyKey: `${span.start}-${span.end}` });
      await raft.txn({ success: ["a/1", "b/1", "c/1"].map((key) => ({ put: { key, value: "" } })) });
      await site.raftctl("--group shop backup");
      const first = await send();
      await site.raftctl(`${restore} --only b/ --exact --yes`);
      // A later write within a neighbour's prefix must not look like a rollback.
      if (span.start.startsWith("a/") && span.end <= "a0") await raft.put("a/1", "later");
      const retried = await send().catch((error: unknown) => (error as RaftError).code);
      const isUndone = span.start <= "b/1" && span.end > "b/1";
      expect.soft(retried, JSON.stringify(span)).toEqual(isUndone ? "result_forgotten" : first);
    }
  }));

/** Deletes twelve saved keys, restores five of them, and lets the cron trigger save that state. */
async function interrupt(site: Site, query: string): Promise<RaftClient> {
  const raft = await newGroup(site, "shop");
  await raft.txn({ success: Array.from({ length: 12 }, (_, at) => ({ put: { key: `acme/${at}`, value: "" } })) });
  await site.raftctl("--group shop backup");
  await raft.deleteMany({ prefix: "acme/" });
  const { add } = Importer.prototype;
  using _ = vi.spyOn(Importer.prototype, "add").mockImplementation(async function (this: Importer, entries) {
    await add.call(this, entries.slice(0, 5));
    await this.flush();
    throw new ApiError("store_full", "The store is full.");
  });
  expect(await site.ask("weur", "POST", `groups/shop/restore?into=shop${query}`)).toHaveProperty("status", 507);
  await site.trigger();
  return raft;
}

const statusOf = (site: Site): Promise<string> => site.raftctl("status --all").catch(String);

test.each([
  ["", ""],
  [" --only acme/ --exact --yes", "&only=acme/&exact=true"],
])("status names an unfinished restore%s for weeks, until a repetition has restored all keys", (flags, query) =>
  atSite(async (site) => {
    const raft = await interrupt(site, query);
    for (const hours of [25, 32 * 24]) {
      await site.sleep(hours * hour);
      await raft.put("other", "");
      expect(await site.trigger()).toBeNull();
      expect(await statusOf(site)).toContain("has not finished");
    }
    // The expiry of the history has raised the revision by one.
    await expect(site.raftctl(restore + flags)).rejects.toThrow(/--revision 2`.*--revision 7`/);
    expect((await contentOf(raft, "acme/")).size).toBe(5);
    await site.raftctl(`${restore}${flags} --revision 2`);
    expect((await contentOf(raft, "acme/")).size).toBe(12);
    expect(await statusOf(site)).not.toContain("has not finished");
  }),
);

test("a restore that wrote nothing does not make a later one take the old backup", () =>
  atSite(async (site) => {
    const raft = await newGroup(site, "shop");
    const putAll = (value: string) =>
      raft.txn({ success: ["a", "b", "balance"].map((key) => ({ put: { key, value } })) });
    await putAll("100");
    await site.raftctl("--group shop backup");
    await raft.deleteMany({ start: "a", end: "ba" });
    const [, token] = /"token":\s*"([^"]+)"/.exec(
      await site.raftctl("token create small --role admin --groups * --max-keys 1 --json"),
    )!;
    const headers = { authorization: `Bearer ${token}` };
    const refused = await site.fetch("http://localhost/v1/groups/shop/restore?into=shop", { method: "POST", headers });
    expect(await refused.text()).toContain("quota_exceeded");
    expect(await statusOf(site)).not.toContain("has not finished");
    await putAll("900");
    await site.raftctl("--group shop backup");
    await raft.delete("a");
    await site.raftctl(restore);
    expect([...(await contentOf(raft, "")).values()]).toEqual(["900", "900", "900"]);
  }));

test("rollbacks at once from near and far all keep their records, so no retry reports an undone write", () =>
  atSite(async (site) => {
    const [raft, tenants] = [await newGroup(site, "shop"), Array.from("abcdefghijklmn")];
    const { revision } = await raft.txn({
      success: tenants.map((name) => ({ put: { key: `${name}/n`, value: "100" } })),
    });
    await site.raftctl("--group shop backup");
    const add = (name: string) => raft.increment(`${name}/n`, 30, { idempotencyKey: `${name}/i` });
    for (const name of tenants) await add(name);
    await site.raftctl("--group shop backup");
    const query = `into=shop&revision=${revision}&exact=true`;
    // A near caller can write and check its record while that of a far one is on its way.
    const rollBack = async (name: string, at: number) => {
      await site.sleep(at < 4 ? 100 * at : 600 * at);
      await site.ask(at < 4 ? "oc" : "weur", "POST", `groups/shop/restore?${query}&only=${name}/`);
    };
    await Promise.all(tenants.map(rollBack));
    for (const name of tenants) await expect(add(name)).rejects.toHaveProperty("code", "result_forgotten");
  }));

test("a change of marks that were read too early changes nothing", () =>
  atSite(async (site) => {
    await newGroup(site, "shop");
    const [cluster, target] = [new ClusterClient(), groupTarget(site.envOf("@weur.trigger"), "shop")];
    const marks = async () => (await cluster.leaderStatus(target)).status.settings?.marks ?? {};
    const read = JSON.stringify(await marks());
    for (const savedRevision of [7, 8]) await setMarks(cluster, target, { savedRevision }, read);
    expect(await marks()).toMatchObject({ savedRevision: 7 });
  }));

test("status names neither an abandoned restore nor a refused one", () =>
  atSite(async (site) => {
    const raft = await interrupt(site, "");
    expect(await site.raftctl(`${restore} --only acme/ --yes`)).toContain("may lack keys");
    await expect(site.raftctl("restore --into shop --abandon --dry-run")).rejects.toThrow("exits with 2");
    expect(await site.raftctl("restore --into shop --abandon")).toContain("1 unfinished restore abandoned");
    await expect(site.raftctl(`${restore} --only none/ --prefix acme/ --exact --yes`)).rejects.toThrow("only delete");
    expect(await statusOf(site)).not.toContain("has not finished");
    await site.raftctl(restore);
    expect((await contentOf(raft, "acme/")).size).toBe(5);
  }));
