/** Backups when the directory or the nodes know less than the bucket, as in a new deployment. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { GroupDirectory, type GroupEntry } from "../../../../src/store/service/system/groups/directory.ts";
import { StoreClient } from "../../../../src/store/service/store.ts";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";
import { useBudget } from "../../../harness/use-budget.ts";
import { BackupClient } from "../backup-client.ts";
import { fakeBucket } from "../fake-bucket.ts";

const withoutRetention = { copyEveryDays: 1e-9, keepDays: 1e-9 };

let bucket: R2Bucket;

beforeEach(() => {
  bucket = fakeBucket();
  vi.useFakeTimers({ toFake: ["Date"] });
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function deploy(plan = {}): BackupClient {
  vi.setSystemTime(Date.now() + 60_000);
  const client = new BackupClient(new FakeNamespace(["n1"]), { RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: plan });
  client.nodes.group("shop").timeMs = Date.now();
  return client;
}

async function backUp(client: BackupClient, value: string): Promise<void> {
  for (let count = 0; count < 5; count += 1) await client.put("/v1/groups/shop/kv/a", value);
  expect(await client.post("/v1/groups/shop/backups")).toHaveProperty("id");
}

/** Makes the directory report this entry. */
function list(entry: Partial<GroupEntry>): void {
  const whole = { present: null, deleted: null, unfinished: null, ...entry };
  vi.spyOn(GroupDirectory.prototype, "find").mockResolvedValue(whole);
}

test("a group that was once created again is restored in place", async () => {
  list({ present: { epoch: Math.floor(Date.now() / 1000) } });
  await backUp(deploy(), "precious");
  const client = deploy();
  for (const headers of [{}, { "idempotency-key": "once" }, { "x-raft-retry-ms": "1000" }]) {
    expect(await client.post("/v1/groups/shop/restore?into=shop", headers)).toHaveProperty("verified", true);
  }
  expect(await client.pairs("shop")).toEqual(["a=precious"]);
});

describe("a raise that ends the history of a group that was used before its restore", () => {
  /** The first raise takes effect, and then `afterwards` runs. */
  async function prepare(afterwards: () => void): Promise<{ client: BackupClient; text: string; time: string }> {
    const lost = deploy();
    await backUp(lost, "precious");
    const [text, time] = [await lost.export("", "shop"), new Date(Date.now() + 1000).toISOString()];
    const client = deploy();
    await client.put("/v1/groups/shop/kv/lock", "1");
    await client.delete("/v1/groups/shop/kv/lock");
    const { propose } = ClusterClient.prototype;
    const spy = vi.spyOn(ClusterClient.prototype, "propose");
    spy.mockImplementation(async function (this: ClusterClient, ...given) {
      const answer = await propose.apply(this, given);
      if (decodeCommand(given[1])?.body.kind !== "raise") return answer;
      spy.mockRestore();
      await client.put("/v1/groups/shop/kv/lock", "1");
      await client.delete("/v1/groups/shop/kv/lock");
      const body = JSON.stringify({ revision: client.nodes.group("shop").revision });
      await client.send("POST", "/v1/groups/shop/compact", { body });
      afterwards();
      return answer;
    });
    return { client, text, time };
  }

  test.each(["restore", "import"])("leaves the backup of the lost group the newest one in the %s", async (kind) => {
    const { client, text } = await prepare(() => undefined);
    if (kind === "restore") await client.post("/v1/groups/shop/restore?into=shop");
    else await client.imported(text, "", {}, "shop");
    expect(await client.pairs("shop")).toEqual(["a=precious"]);
    expect(await (await client.get("/v1/groups/shop/backups")).json()).toMatchObject({ backups: [{ revision: 6 }] });
  });

  test.each([false, true])("does not change what an interrupted restore takes (with a time: %s)", async (hasTime) => {
    const { client, time } = await prepare(() => {
      throw new ApiError("unavailable", "The call was ended.");
    });
    const path = `/v1/groups/shop/restore?into=shop${hasTime ? `&time=${time}` : ""}`;
    const headers = { "idempotency-key": "once" };
    expect(await client.post(path, headers)).toHaveProperty("error");
    await client.post("/v1/groups/shop/backups");
    const result = await client.post(path, headers);
    expect(result).toMatchObject({ created: 1, verified: true });
    expect(result).not.toHaveProperty("revision_raised");
  });
});

test("a restore that was interrupted before its raise makes up for it", async () => {
  await backUp(deploy(), "precious");
  const client = deploy();
  const restore = (): Promise<unknown> =>
    client.post("/v1/groups/shop/restore?into=shop", { "idempotency-key": "once" });
  const { propose } = ClusterClient.prototype;
  const spy = vi.spyOn(ClusterClient.prototype, "propose").mockImplementation(function (this: ClusterClient, ...given) {
    if (decodeCommand(given[1])?.body.kind === "raise") throw new ApiError("unavailable", "The call was ended.");
    return propose.apply(this, given);
  });
  expect(await restore()).toHaveProperty("error");
  spy.mockRestore();
  expect(await restore()).toHaveProperty("verified", true);
  expect(client.nodes.group("shop").revision).toBeGreaterThan(1e15);
});

test("a revision that the lost group and its replacement both had is refused, with a time for each", async () => {
  await backUp(deploy(), "precious");
  const client = deploy();
  await backUp(client, "new");
  const restore = "/v1/groups/shop/restore?into=shop&exact=true";
  const { error } = await client.post(`${restore}&revision=6`);
  expect(error).toHaveProperty("code", "invalid_parameter");
  const times = JSON.stringify(error).match(/[\d-]+T[\d:.]+Z/g) ?? [];
  // The backup after a restore has its writes, which must be later than these times.
  vi.setSystemTime(Date.now() + 1000);
  client.nodes.group("shop").timeMs = Date.now();
  client.runClock("shop");
  expect(await client.post(`${restore}&time=${times[0]}`)).toMatchObject({ revision: 6, verified: true });
  expect(await client.pairs("shop")).toEqual(["a=precious"]);
  expect(await client.post(`${restore}&time=${times[1]}`)).toMatchObject({ revision: 6, verified: true });
  expect(await client.pairs("shop")).toEqual(["a=new"]);
});

test("a revision of the lost group is restored although its replacement has a gap in its backups", async () => {
  await backUp(deploy(), "precious");
  const client = deploy();
  await client.post("/v1/groups/shop/backups");
  for (let count = 0; count < 9; count += 1) await client.put("/v1/groups/shop/kv/a", "new");
  await client.send("POST", "/v1/groups/shop/compact", { body: '{"revision":9}' });
  const restore = "/v1/groups/shop/restore?into=copy&revision=";
  expect(await client.post(`${restore}7`)).toHaveProperty("error.message", expect.stringContaining("compacted"));
  expect(await client.post(`${restore}6`)).toMatchObject({ revision: 6, verified: true });
  expect(await client.pairs("copy")).toEqual(["a=precious"]);
});

test("a revision that the replacement has not yet backed up is not taken from the lost group", async () => {
  await backUp(deploy(), "precious");
  const client = deploy();
  await client.post("/v1/groups/shop/backups");
  for (let count = 0; count < 9; count += 1) await client.put("/v1/groups/shop/kv/a", "new");
  const answer = await client.post("/v1/groups/shop/restore?into=shop&exact=true&revision=6");
  expect(answer).toHaveProperty("error.code", "invalid_parameter");
});

test.each(["unused", "used"])(
  "a time before the deployment can be restored again to a group that was %s",
  async (kind) => {
    await backUp(deploy(), "precious");
    const restore = `/v1/groups/shop/restore?into=shop&accept_loss=true&time=${new Date(Date.now() + 1000).toISOString()}`;
    const client = deploy();
    if (kind === "used") await client.put("/v1/groups/shop/kv/a", "new");
    expect(await client.post(restore)).toHaveProperty("verified", true);
    await client.put("/v1/groups/shop/kv/a", "new");
    const body = JSON.stringify({ revision: client.nodes.group("shop").revision });
    await client.send("POST", "/v1/groups/shop/compact", { body });
    expect(await client.post(restore)).toHaveProperty("verified", true);
    expect(await client.post("/v1/groups/shop/backups")).toHaveProperty("id");
    expect(await client.post(restore)).toHaveProperty("verified", true);
    expect(await client.pairs("shop")).toEqual(["a=precious"]);
  },
);

test.each(["restore", "import"])("the %s leaves no key on a shorter lease with the same numbers", async (kind) => {
  const lost = deploy();
  await lost.put("/v1/groups/shop/kv/a?ttl=30d", "precious");
  await lost.post("/v1/groups/shop/backups");
  const text = await lost.export("", "shop");
  const client = deploy();
  await client.put("/v1/groups/shop/kv/a?ttl=8s", "precious");
  if (kind === "restore") await client.post("/v1/groups/shop/restore?into=shop");
  else await client.imported(text, "", {}, "shop");
  const [entry] = await client.entries("shop");
  expect(entry?.["ttl_ms"]).toBeGreaterThan(29 * 86_400_000);
});

test.each([
  ["shop", 0],
  ["shop", 7],
  ["copy", 0],
  ["copy", 7],
])("a restore into %s after %i writes does not repeat one of the lost deployment", async (into, writes) => {
  const restore = [
    `/v1/groups/shop/restore?into=${into}&accept_loss=true`,
    { "idempotency-key": "restore-1" },
  ] as const;
  const lost = deploy();
  await backUp(lost, "rehearsed");
  expect(await lost.post(...restore)).toHaveProperty("verified", true);
  await backUp(lost, "precious");
  const client = deploy();
  for (let count = 0; count < writes; count += 1) await client.put(`/v1/groups/${into}/kv/a`, "new");
  expect(await client.post(...restore)).toHaveProperty("verified", true);
  expect(await client.pairs(into)).toEqual(["a=precious"]);
  expect(client.nodes.group(into).revision).toBeGreaterThan(lost.nodes.group("shop").revision);
});

test("the trigger stores the nodes of a group that has moved without a write", async () => {
  const client = deploy();
  await backUp(client, "precious");
  const nodes = [{ id: "n1", role: "voter", locationHint: "weur" }] as const;
  client.nodes.group("shop").members = [{ ...nodes[0], promoting: false }];
  await runBackups(client.nodes.env({ RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { groups: ["shop"] } }));
  const { objects } = await bucket.list({ prefix: "shop/" });
  const saved = await bucket.get(objects.find(({ key }) => key.endsWith("settings.json"))?.key ?? "");
  expect(await saved?.json()).toMatchObject({ nodes });
});

describe("a backup whose last revision has no time to compare", () => {
  const path = "/v1/groups/shop";

  async function raise(client: BackupClient): Promise<void> {
    await client.imported("[]", "?source_revision=3000000000000000", {}, "shop");
  }

  /** Lists the objects as an earlier release has stored them. */
  function dropStamps(): void {
    const { list: listAll } = bucket;
    vi.spyOn(bucket, "list").mockImplementation(async (options) => {
      const page = await listAll(options);
      for (const { customMetadata } of page.objects) delete customMetadata?.["stamp"];
      return page;
    });
  }

  async function begin(cause: string, key: string): Promise<BackupClient> {
    const client = deploy();
    await client.put(`${path}/kv/${key}`, "1");
    if (cause === "a raise") await raise(client);
    return client;
  }

  async function backedUp(cause: string): Promise<BackupClient> {
    const client = await begin(cause, "old");
    await client.post(`${path}/backups`);
    if (cause === "an earlier release") dropStamps();
    return client;
  }

  function trigger(client: BackupClient): Promise<void> {
    return runBackups(client.nodes.env({ RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { groups: ["shop"] } }));
  }

  test.each(["a raise", "an earlier release"])("is not taken for that of a similar group after %s", async (cause) => {
    const lost = await backedUp(cause);
    await trigger(lost);
    const { revision } = lost.nodes.group("shop");
    const client = await begin(cause, "new");
    expect(client.nodes.group("shop").revision).toBe(revision);
    await trigger(client);
    await client.post(`${path}/restore?into=check`);
    expect(await client.pairs("check")).toEqual(await client.pairs("shop"));
  });

  test.each(["a raise", "an earlier release"])("is compared once with its idle group after %s", async (cause) => {
    const client = await backedUp(cause);
    const [read, asked] = [vi.spyOn(bucket, "get"), vi.spyOn(ClusterClient.prototype, "query")];
    for (let count = 0; count < 3; count += 1) await trigger(client);
    expect(read.mock.calls.filter(([name]) => /^shop.*keys-/.test(name))).toHaveLength(1);
    expect(asked.mock.calls.filter(([{ group }]) => group === "shop")).toEqual([]);
  });

  test.each(["backups", "restore?into=shop"])("is compared by %s without waiting for its own memory", async (route) => {
    const client = await backedUp("a raise");
    // The buffers of one request fill a pool.
    useBudget(20 * 1024 * 1024);
    expect(await client.post(`${path}/${route}`)).not.toHaveProperty("error");
  });

  /** Writes a key before the backed-up revision, and one after it. Returns the number of copies. */
  async function run(cause: string, isLost: boolean): Promise<number> {
    const first = await backedUp(cause);
    const client = isLost ? await begin(cause, "new") : first;
    client.runClock("shop");
    await client.put(`${path}/kv/later`, "1");
    const body = JSON.stringify({ revision: client.nodes.group("shop").revision });
    if (cause === "a compaction") await client.send("POST", `${path}/compact`, { body });
    await client.post(`${path}/backups`);
    expect(await client.post(`${path}/restore?into=check`)).toHaveProperty("verified", true);
    expect(await client.pairs("check")).toEqual(await client.pairs("shop"));
    return (await (await client.get(`${path}/backups`)).json<{ backups: unknown[] }>()).backups.length;
  }

  test.each(["a raise", "an earlier release", "a compaction"])(
    "gets no changes of another group after %s",
    async (cause) => {
      expect(await run(cause, true)).toBe(2);
    },
  );

  test.each(["a raise", "an earlier release"])("is continued by its own group after %s", async (cause) => {
    expect(await run(cause, false)).toBe(1);
  });
});

describe("the backups of a deleted group", () => {
  const epoch = Math.floor(Date.now() / 1000);
  const noLeader = new ApiError("no_leader", "No leader.");

  async function adminOfShop(client: BackupClient): Promise<Record<string, string>> {
    const body = JSON.stringify({ name: "tenant", role: "admin", groups: ["shop"] });
    const { token } = await (await client.send("POST", "/v1/tokens", { body })).json<{ token: string }>();
    return { authorization: `Bearer ${token}` };
  }

  /** Each case returns the number of backups that the successor's administrator sees, or the code of the refusal. */
  const cases: Readonly<Record<string, (client: BackupClient) => Promise<number | string>>> = {
    "the directory has lost the recreation": async (client) => {
      client.nodes.group("shop").groupId = `f00d.${epoch}.${epoch}`;
      list({ present: {} });
      return 0;
    },
    "the directory still calls the name deleted": async (client) => {
      client.nodes.group("shop").groupId = `f00d.${epoch}.${epoch}`;
      list({ deleted: { epoch: 0 } });
      return 0;
    },
    "only the bucket knows of the recreation": async () => {
      list({ present: { epoch } });
      await backUp(deploy(), "new");
      vi.restoreAllMocks();
      return 1;
    },
    "the directory does not respond": async () => {
      vi.spyOn(GroupDirectory.prototype, "find").mockRejectedValue(noLeader);
      return "unavailable";
    },
    "the nodes report no status": async () => {
      vi.spyOn(ClusterClient.prototype, "callAll").mockResolvedValue([]);
      return "unavailable";
    },
    "the name was used before the directory was restored": async (client) => {
      await client.imported(JSON.stringify({ key: "groups/deleted/shop", value: '{"epoch":0}' }), "", {}, "_system");
      return 0;
    },
  };

  test.each(Object.entries(cases))("are neither shown to its successor nor deleted if %s", async (_, arrange) => {
    await backUp(deploy(), "secret");
    const names = (await bucket.list({})).objects.map(({ key }) => key);
    const client = deploy(withoutRetention);
    await client.put("/v1/groups/shop/kv/a", "new");
    const expected = await arrange(client);
    const tenant = await adminOfShop(client);
    const { backups, error } = await (
      await client.get("/v1/groups/shop/backups", tenant)
    ).json<{ backups?: unknown[]; error?: { code: string } }>();
    expect(backups?.length ?? error?.code).toBe(expected);
    for (let count = 0; count < 2; count += 1) {
      vi.setSystemTime(Date.now() + 60_000);
      await backUp(client, "new");
    }
    expect((await bucket.list({})).objects.map(({ key }) => key)).toEqual(expect.arrayContaining(names));
  });
});

test.each([
  ["responds late", 5000, 200, ["groups/deleted/shop"]],
  ["does not respond", Number.POSITIVE_INFINITY, 503, []],
])("the name of a deleted group is not opened because it %s", async (_, delayMs, status, listed) => {
  const client = deploy();
  const { query } = StoreClient.prototype;
  vi.spyOn(StoreClient.prototype, "query").mockImplementation(function (this: StoreClient, ...given) {
    const isLate = this.target.group === "shop" && this.target.timeoutMs < delayMs;
    return isLate ? Promise.reject(new ApiError("unavailable", "No leader.")) : query.apply(this, given);
  });
  const line = JSON.stringify({ key: "groups/deleted/shop", value: '{"epoch":0}' });
  expect((await client.import(line, "", {}, "_system")).status).toBe(status);
  const keys = (await client.entries("_system")).map(({ key }) => String(key));
  expect(keys.filter((key) => /(present|deleted)\/shop$/.test(key))).toEqual(listed);
});

test.each(["restore", "import"])(
  "the %s of tokens gives none for a successor that only the bucket knows",
  async (way) => {
    const lost = deploy();
    const body = JSON.stringify({ name: "tenant", role: "reader", groups: ["shop", "other"] });
    await lost.send("POST", "/v1/tokens", { body });
    await lost.post("/v1/groups/_system/backups");
    const dump = await lost.export("", "_system");
    list({ present: { epoch: Math.floor(Date.now() / 1000) + 1 } });
    await backUp(deploy(), "of the successor");
    vi.restoreAllMocks();
    const client = deploy();
    const answer =
      way === "import"
        ? client.imported(dump, "", {}, "_system")
        : client.post("/v1/groups/_system/restore?into=_system");
    expect(await answer).toHaveProperty("verified", true);
    expect(await (await client.get("/v1/tokens")).json()).toMatchObject({ tokens: [{ groups: ["other"] }] });
    expect(await client.pairs("_system")).toContainEqual(expect.stringMatching(/^groups\/present\/shop=.*epoch/));
  },
);

test("deployments that share a bucket neither delete each other's backups nor take them for their own", async () => {
  const [live, rehearsal] = [deploy(), deploy(withoutRetention)];
  Object.assign(live.nodes, { idFromName: () => "live" });
  Object.assign(rehearsal.nodes, { idFromName: () => "rehearsal" });
  const restore = "/v1/groups/shop/restore?into=";
  await backUp(live, "precious");
  expect(await live.post(`${restore}shop`)).not.toHaveProperty("other_deployment");
  expect(await rehearsal.post(`${restore}shop`)).toMatchObject({ verified: true, other_deployment: true });
  await backUp(rehearsal, "test");
  vi.setSystemTime(Date.now() + 60_000);
  await rehearsal.post("/v1/groups/shop/backups");
  expect((await live.post(`${restore}shop&exact=true`))["warning"]).toContain("Another deployment has a newer backup");
  expect(await live.pairs("shop")).toEqual(["a=precious"]);
  await live.post(`${restore}own`);
  expect(await live.pairs("own")).toEqual(["a=precious"]);
  const foreign = `${restore}copy&revision=${rehearsal.nodes.group("shop").revision}`;
  const body = JSON.stringify({ name: "tenant", role: "admin", groups: ["shop", "copy"] });
  const { token } = await (await live.send("POST", "/v1/tokens", { body })).json<{ token: string }>();
  expect(await live.post(foreign, { authorization: `Bearer ${token}` })).toHaveProperty(
    "error.code",
    "invalid_parameter",
  );
  expect(await live.post(foreign)).toHaveProperty("other_deployment", true);
  expect(await live.post(`${restore}shop&revision=6`)).toHaveProperty("verified", true);
});

test("a trigger that a deletion overtakes does not store the successor as a backup of the deleted group", async () => {
  const client = deploy();
  await client.put("/v1/groups/shop/kv/a", "new");
  const listObjects = bucket.list.bind(bucket);
  vi.spyOn(bucket, "list").mockImplementation((options) => {
    if (options?.prefix === "shop/") list({ present: { epoch: Math.floor(Date.now() / 1000), formerEpoch: 0 } });
    return listObjects(options);
  });
  const env = client.nodes.env({ RAFT_BACKUPS: bucket, RAFT_BACKUP_PLAN: { groups: ["shop"] } });
  await expect(runBackups(env)).rejects.toThrow("shop: This group was deleted.");
  expect(await (await client.get("/v1/groups/shop/backups?former=true")).json()).toEqual({ backups: [] });
});

test.each([
  ["shop", 1],
  ["shop", 20],
  ["other", 1],
])("the numbers of %s pass those of the lost group, although it has taken %i writes", async (into, writes) => {
  const lost = deploy();
  await backUp(lost, "precious");
  for (let count = 0; count < 40; count += 1) await lost.put("/v1/groups/shop/kv/unsaved", "1");
  const client = deploy();
  client.runClock(into);
  for (let count = 0; count < writes; count += 1) await client.put(`/v1/groups/${into}/kv/early`, "1");
  expect(await client.post(`/v1/groups/shop/restore?into=${into}&exact=true&accept_loss=true`)).toMatchObject({
    verified: true,
  });
  expect(client.nodes.group(into).revision).toBeGreaterThan(lost.nodes.group("shop").revision);
});

test.each([
  ["present", '{"epoch":9,"formerEpoch":0}'],
  ["deleted", '{"epoch":0}'],
])("a later export with a %s entry ends the rights that an earlier one has restored", async (folder, entry) => {
  const [lost, keys] = [deploy(), "/v1/groups/_system/kv"];
  const body = JSON.stringify({ name: "old", role: "writer", groups: ["shop", "other"] });
  const { id } = await (await lost.send("POST", "/v1/tokens", { body })).json<{ id: string }>();
  await lost.put(`${keys}/users/shop`, "{}");
  const earlier = await lost.export("", "_system");
  for (const key of [`tokens/${id}`, "users/shop"]) await lost.delete(`${keys}/${key}`);
  await lost.put(`${keys}/groups/${folder}/shop`, entry);
  const later = await lost.export("", "_system");
  const client = deploy();
  for (const dump of [earlier, later]) await client.imported(dump, "", {}, "_system");
  expect(await (await client.get(`${keys}/tokens/${id}`)).json()).toMatchObject({ groups: ["other"] });
  expect(await client.entries("_system", "?prefix=users/")).toEqual([]);
});

test("a directory that was lost and has listed a successor anew lets no former rights into it", async () => {
  const [before, client, keys] = [deploy(), deploy(), "/v1/groups/_system/kv"];
  for (const one of [before, client]) await one.put(`${keys}/groups/present/shop`, "{}");
  await before.put(`${keys}/tokens/old`, JSON.stringify({ role: "writer", secrets: [], groups: ["shop"] }));
  await before.put(`${keys}/users/shop`, "{}");
  client.nodes.group("shop").groupId = "f00d.9.9";
  const result = await client.imported(await before.export("", "_system"), "", {}, "_system");
  expect(result).toHaveProperty("deleted_groups", ["shop"]);
  expect(await (await client.get(`${keys}/tokens/old`)).json()).toMatchObject({ groups: [] });
  expect(await client.entries("_system", "?prefix=users/")).toEqual([]);
});

test("a token that was made for the successor of a deleted group keeps that name", async () => {
  const [client, keys] = [deploy(), "/v1/groups/_system/kv"];
  await client.put(`${keys}/groups/deleted/shop`, '{"epoch":0}');
  const body = JSON.stringify({ name: "next", role: "writer", groups: ["shop"] });
  const { id } = await (await client.send("POST", "/v1/tokens", { body })).json<{ id: string }>();
  await client.imported(await client.export("", "_system"), "", {}, "_system");
  expect(await (await client.get(`${keys}/tokens/${id}`)).json()).toMatchObject({ groups: ["shop"] });
});

test("the users of a successor stay if they are restored before the directory", async () => {
  const lost = deploy();
  await lost.put("/v1/groups/_system/kv/groups/present/shop", '{"epoch":9,"formerEpoch":0}');
  await lost.put("/v1/groups/_system/kv/users/shop", "{}");
  await lost.post("/v1/groups/_system/backups");
  const path = `/v1/groups/_system/restore?into=_system&time=${new Date(Date.now() + 1000).toISOString()}`;
  const client = deploy();
  for (const only of ["users/", "groups/"]) {
    expect(await client.post(`${path}&only=${only}`)).toHaveProperty("verified", true);
  }
  expect(await client.pairs("_system")).toContain("users/shop={}");
});

test("a round trip takes no rights away if the directory does not know that a group is a successor", async () => {
  const [client, keys] = [deploy(), "/v1/groups/_system/kv"];
  await client.put(`${keys}/groups/present/shop`, "{}");
  await client.put(`${keys}/tokens/own`, JSON.stringify({ role: "writer", secrets: [], groups: ["shop"] }));
  await client.put(`${keys}/users/shop`, "{}");
  client.nodes.group("shop").groupId = "f00d.9.9";
  const rights = (await client.pairs("_system")).slice(1);
  await client.post("/v1/groups/_system/backups");
  await client.imported(await client.export("", "_system"), "", {}, "_system");
  expect(await client.post("/v1/groups/_system/restore?into=_system")).toHaveProperty("verified", true);
  expect((await client.pairs("_system")).slice(1)).toEqual(rights);
});

test("the restore of a successor ends earlier rights, and backups of the system group keep later ones", async () => {
  const [lost, keys] = [deploy(), "/v1/groups/_system/kv"];
  await lost.put(`${keys}/groups/present/shop`, '{"epoch":9}');
  await backUp(lost, "precious");
  const client = deploy();
  const grant = async (id: string): Promise<void> => {
    const body = JSON.stringify({ name: id, role: "writer", groups: ["shop"] });
    await client.send("POST", "/v1/tokens", { body });
    await client.put(`${keys}/users/shop`, "{}");
  };
  await client.put(`${keys}/groups/present/shop`, "{}");
  await grant("earlier");
  const rights = await client.pairs("_system");
  expect(await client.post("/v1/groups/shop/restore?into=shop&revision=999")).toHaveProperty("error.code", "not_found");
  expect(await client.pairs("_system")).toEqual(rights);
  expect(await client.post("/v1/groups/shop/restore?into=shop")).toHaveProperty(
    "warning",
    expect.stringContaining("lost their rights"),
  );
  expect(await (await client.get("/v1/tokens")).json()).toMatchObject({ tokens: [{ groups: [] }] });
  expect(await client.entries("_system", "?prefix=users/")).toEqual([]);
  await grant("later");
  const [pairs, saved] = [await client.pairs("_system"), await client.export("", "_system")];
  for (const prefix of ["tokens/", "users/"]) await client.delete(`${keys}?prefix=${prefix}`);
  expect(await client.imported(saved, "?revive_tokens=true", {}, "_system")).not.toHaveProperty("deleted_groups");
  expect(await client.pairs("_system")).toEqual(pairs);
});

test.each([
  ["ends the earlier rights", false, { warning: expect.stringContaining("lost their rights") as unknown }],
  ["is refused if this deployment has backed up the group before", true, { error: { code: "invalid_parameter" } }],
])("the restore of another deployment's successor needs all groups, and %s", async (_, hasBackup, outcome) => {
  const [here, there] = [deploy(), deploy()];
  Object.assign(here.nodes, { idFromName: () => "here" });
  Object.assign(there.nodes, { idFromName: () => "there" });
  await here.put("/v1/groups/_system/kv/groups/present/shop", "{}");
  await (hasBackup ? backUp(here, "first") : here.put("/v1/groups/shop/kv/a", "first"));
  await there.put("/v1/groups/_system/kv/groups/present/shop", '{"epoch":9}');
  await backUp(there, "second");
  const body = JSON.stringify({ name: "tenant", role: "admin", groups: ["shop", "copy"] });
  const { token } = await (await here.send("POST", "/v1/tokens", { body })).json<{ token: string }>();
  const restore = "/v1/groups/shop/restore?into=";
  for (const into of ["shop", "copy"]) {
    expect(await here.post(restore + into, { authorization: `Bearer ${token}` })).toHaveProperty(
      "error.code",
      "forbidden",
    );
  }
  expect(await here.pairs("shop")).toEqual(["a=first"]);
  expect(await here.post(`${restore}shop&accept_loss=true`)).toMatchObject(outcome);
});

test("a restore names a node that the new deployment has in another region", async () => {
  const [lost, client] = [deploy(), deploy()];
  const node = { id: "n1", role: "voter", promoting: false } as const;
  lost.nodes.group("shop").members = [{ ...node, locationHint: "weur" }];
  client.nodes.group("shop").members = [{ ...node, locationHint: "apac" }];
  await backUp(lost, "precious");
  expect(await client.post("/v1/groups/shop/restore?into=shop")).toHaveProperty(
    "warning",
    expect.stringContaining("n1 was in weur and is now in apac"),
  );
});

test("a deployment does not continue another one's backup of an equal state", async () => {
  const ids = new Set();
  for (const name of ["old", "new"]) {
    const client = deploy();
    Object.assign(client.nodes, { idFromName: () => name });
    if (name === "new") await client.put("/v1/groups/shop/kv/a", "1");
    const made = await client.post("/v1/groups/shop/backups");
    expect(made).toHaveProperty("id");
    ids.add(Reflect.get(made, "id"));
  }
  expect(ids.size).toBe(2);
});
