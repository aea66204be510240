/** The laws of restores: none loses a value that no backup has, and none brings back a right that has ended. */

import assert from "node:assert/strict";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { Random } from "../../../simulation/core/random.ts";
import { BackupClient, type Json } from "../backup-client.ts";
import { FakeBucket } from "../fake-bucket.ts";

const seeds = Array.from({ length: 40 }, (_, seed) => seed);
const system = "/v1/groups/_system";
let bucket: FakeBucket;

beforeEach(() => {
  bucket = new FakeBucket();
  vi.useFakeTimers({ toFake: ["Date"] });
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function deploy(): BackupClient {
  vi.setSystemTime(Date.now() + 60_000);
  return new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket.binding });
}

async function change(client: BackupClient, group: string, random: Random, times: number): Promise<void> {
  for (let count = 0; count < times; count += 1) {
    const path = `/v1/groups/${group}/kv/${random.pick(["a/1", "a/2", "b/1"])}`;
    await (random.chance(0.8) ? client.put(path, String(random.below(1000))) : client.delete(path));
  }
}

test.each(seeds)("a restore can be undone, or is refused and changes nothing, with seed %i", async (seed) => {
  const [client, random] = [deploy(), new Random(seed, "values")];
  await client.put("/v1/groups/shop/kv/a/0", "saved");
  await change(client, "shop", random, 3);
  const { revision } = await client.post("/v1/groups/shop/backups");
  const into = random.pick(["shop", "shop", "other"]);
  await change(client, into, random, 2);
  if (into === "other" && random.chance(0.5)) await client.post("/v1/groups/other/backups");
  await change(client, into, random, random.below(3));
  const [before, undo] = [await client.pairs(into), client.nodes.group(into).revision];
  const [state, isBroken] = [random.pick(["", `&revision=${String(revision)}`]), random.chance(0.3)];
  const query = `into=${into}${state}${random.pick(["", "&only=a/"])}${random.pick(["", "&exact=true", "&if_absent=true"])}`;
  bucket.failure = (method, key) =>
    isBroken && method === "put" && !key.includes("/restores/") ? { when: "before", message: "read only" } : undefined;
  const { error } = await client.post(`/v1/groups/shop/restore?${query}`);
  bucket.failure = () => undefined;
  const after = await client.pairs(into);
  if (error !== undefined) {
    assert.deepEqual(after, before);
    if (isBroken) return;
    assert.deepEqual([into, state], ["shop", ""]);
    assert.match(JSON.stringify(error), /not_confirmed.*accept_loss=true/);
    // The refusal was needed: with the flag, a value is lost.
    await client.post(`/v1/groups/shop/restore?${query}&accept_loss=true`);
    const left = await client.pairs(into);
    return assert.ok(before.some((pair) => !left.includes(pair)));
  }
  if (before.every((pair) => after.includes(pair))) return;
  // Only the bucket may have the earlier values.
  await client.send("POST", `/v1/groups/${into}/compact`, {
    body: `{"revision":${client.nodes.group(into).revision}}`,
  });
  await client.post(`/v1/groups/${into}/restore?into=undone&revision=${undo}`);
  expect(await client.pairs("undone")).toEqual(before);
});

async function credentialsOf(client: BackupClient): Promise<string[]> {
  return (await client.pairs("_system")).filter((pair) => /^(?:tokens|users)\//.test(pair));
}

/** Returns the ids of three tokens, and the revision and the export of a backup that has them. */
async function backUpTokens(client: BackupClient): Promise<{ ids: string[]; revision: unknown; file: string }> {
  const ids: string[] = [];
  for (const name of ["ann", "bob", "eve"]) {
    const response = await client.send("POST", "/v1/tokens", { body: JSON.stringify({ name, role: "writer" }) });
    ids.push((await response.json<{ id: string }>()).id);
  }
  await client.send("POST", "/v3/auth/user/add", { body: '{"name":"app","options":{"no_password":true}}' });
  const { revision } = await client.post(`${system}/backups`);
  return { ids, revision, file: await client.export("", "_system") };
}

test.each(seeds)("no restore of the system group revives or widens a right, with seed %i", async (seed) => {
  const [client, random] = [deploy(), new Random(seed, "tokens")];
  const { ids, revision, file } = await backUpTokens(client);
  const saved = await credentialsOf(client);
  expect(saved).toHaveLength(4);
  const changes = [
    () => client.delete(`/v1/tokens/${random.pick(ids)}`),
    () => client.send("PATCH", `/v1/tokens/${random.pick(ids)}`, { body: '{"role":"reader"}' }),
    () => client.send("POST", `/v1/tokens/${random.pick(ids)}/rotate`),
    () => client.send("POST", "/v3/auth/user/delete", { body: '{"name":"app"}' }),
  ];
  for (let count = 0; count < 3; count += 1) await random.pick(changes)();
  if (random.chance(0.5)) {
    await client.send("POST", "/v1/tokens", { body: '{"name":"late","role":"reader"}' });
    await client.post(`${system}/backups`);
    await client.send("POST", `${system}/compact`, { body: `{"revision":${client.nodes.group("_system").revision}}` });
  }
  const present = await credentialsOf(client);
  const restore = (query: string): Promise<Json> =>
    seed % 2 === 0
      ? client.post(`${system}/restore?into=_system&revision=${String(revision)}&${query}`)
      : client.imported(file, `?${query}`, {}, "_system");
  expect(await restore(`if_absent=${random.chance(0.3)}`)).not.toHaveProperty("error");
  expect(await credentialsOf(client)).toEqual(present);
  await restore("revive_tokens=true");
  expect(await credentialsOf(client)).toEqual(expect.arrayContaining(saved));
});

test.each(["bucket", "file"])("a new deployment gets all tokens and users from a %s, also twice", async (source) => {
  const lost = deploy();
  const { file } = await backUpTokens(lost);
  const client = deploy();
  for (const _ of [1, 2]) {
    const result = await (source === "file"
      ? client.imported(file, "", {}, "_system")
      : client.post(`${system}/restore?into=_system`));
    expect(result).toMatchObject({ verified: true });
    expect(result).not.toHaveProperty("revoked");
    expect(await credentialsOf(client)).toEqual(await credentialsOf(lost));
  }
});

test("a token can't be reverted or copied from the past, and reaches no other group", async () => {
  const client = deploy();
  const { ids, revision, file } = await backUpTokens(client);
  const key = `tokens/${ids[0]}`;
  await client.delete(`/v1/${key}`);
  const present = await credentialsOf(client);
  const copy = JSON.stringify({ prefix: "tokens/", to: "tokens/", revision, existing: "replace" });
  for (const [response, remedy] of [
    [await client.send("POST", `${system}/kv/${key}?revert=${String(revision)}`), "revive_tokens"],
    [await client.send("POST", `${system}/copy`, { body: copy }), "revive_tokens"],
    [await client.send("POST", `${system}/restore?into=copy`), "Restore it into _system"],
    [await client.import(file), "Restore it into _system"],
  ] as const) {
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining(remedy)]);
  }
  expect([await credentialsOf(client), await client.pairs("copy")]).toEqual([present, []]);
});

test("a restore from a locked folder survives an interruption before its first change", async () => {
  const client = deploy();
  await client.put("/v1/groups/shop/kv/a", "saved");
  await client.post("/v1/groups/shop/backups");
  bucket.locks = [{ prefix: "shop/", ageMs: Infinity }];
  const restore = (): Promise<Json> => {
    vi.setSystemTime(Date.now() + 5000);
    return client.post("/v1/groups/shop/restore?into=copy&exact=true", { "idempotency-key": "restore-1" });
  };
  const propose = vi
    .spyOn(ClusterClient.prototype, "propose")
    .mockRejectedValue(new ApiError("unavailable", "Deployed."));
  for (const _ of [1, 2]) expect(await restore()).toHaveProperty("error.message", expect.stringContaining("Deployed."));
  propose.mockRestore();
  expect(await restore()).toMatchObject({ verified: true, created: 1 });
  // A late retry finds the attempt that has written the keys, and so deletes nothing.
  await client.put("/v1/groups/copy/kv/b", "later");
  expect(await restore()).toMatchObject({ remembered: true, deleted: 0 });
  expect(await client.pairs("copy")).toEqual(["a=saved", "b=later"]);
});
