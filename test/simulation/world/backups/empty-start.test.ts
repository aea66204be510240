/** Tests the law that an empty store never passes for one whose backup is in the bucket. */

import { expect, test } from "vitest";
import { FakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Random } from "../../core/random.ts";
import { isLong, seeds } from "../../../harness/extent.ts";
import { day, inProject, type Reply, type World } from "../world.ts";

const groups = ["default", "shop"];
const byUse = { RAFT_ACCESS: {} };

const codeOf = ({ json }: Reply): string | undefined => (json as { error?: { code: string } } | null)?.error?.code;
const messageOf = ({ json }: Reply): string => (json as { error: { message: string } }).error.message;
const put = (world: World, group: string, body = "new"): Promise<Reply> =>
  world.ask("weur", "PUT", `groups/${group}/kv/a`, { body });

async function findingsOf(world: World): Promise<string[]> {
  const reply = await world.ask("weur", "GET", "deployment/health?timeout=60s");
  return (reply.json as { findings: { group?: string; code: string }[] }).findings.map(
    ({ group, code }) => `${group} ${code}`,
  );
}

/** Sends the request that a refusal names. */
async function follow(world: World, refusal: Reply, remedy: "restore" | "accept-empty"): Promise<void> {
  const [, path = ""] = new RegExp(`POST /v1/(groups/\\w+/${remedy}[^)]*)`).exec(messageOf(refusal)) ?? [];
  const reply = await world.ask("weur", "POST", path);
  expect([reply.status, reply.text]).toEqual([200, reply.text]);
}

/** Returns the bucket and a token of a deployment that is then lost. */
function lostDeployment(): Promise<{ readonly bucket: FakeBucket; readonly token: string; readonly nowMs: number }> {
  const bucket = new FakeBucket();
  return inProject({ vars: { ...byUse, RAFT_BACKUPS: bucket.binding } }, async (old) => {
    for (const group of groups) await put(old, group, "real");
    const created = await old.ask("weur", "POST", "tokens", { body: '{"name":"app","role":"writer","groups":["*"]}' });
    await old.sleep(5000);
    expect(await old.trigger()).toBeNull();
    return { bucket, token: (created.json as { token: string }).token, nowMs: old.nowMs };
  });
}

async function inNewDeployment(
  scene: (world: World, bucket: FakeBucket, token: string) => Promise<void>,
  { seed = 1, vars = {} } = {},
): Promise<void> {
  const { bucket, token, nowMs } = await lostDeployment();
  await inProject({ seed, vars: { ...byUse, ...vars, RAFT_BACKUPS: bucket.binding } }, async (world) => {
    await world.sleep(nowMs + 60_000);
    await scene(world, bucket, token);
  });
}

const calls = [
  ["GET", "kv/a"],
  ["GET", "kv/a?consistency=stale"],
  ["GET", "kv?prefix=a"],
  ["GET", "export"],
  ["POST", "txn", '{"then":[{"put":{"key":"b","value":"1"}}]}'],
  ["PUT", "kv/b", "1"],
  ["POST", "leases?ttl=60s"],
  ["POST", "backups"],
] as const;

test.each(Array.from({ length: isLong ? 30 : 2 }, (_, at) => at + 1))(
  "each call is refused or sees the real data, while an administrator follows the refusals (seed %i)",
  async (seed) => {
    const random = new Random(seed, "calls");
    await inNewDeployment(
      async (world, _, token) => {
        const state = { isRestored: false, refused: 0 };
        const seen = new Set(["real"]);
        const application = async (): Promise<void> => {
          for (; !state.isRestored; await world.sleep(random.next() * 150)) {
            const [[method, path, body], group] = [random.pick(calls), random.pick(groups)];
            const headers = random.chance(0.3) && path !== "backups" ? { authorization: `Bearer ${token}` } : {};
            const reply = await world.ask(random.pick(["weur", "enam"]), method, `groups/${group}/${path}`, {
              headers,
              ...(body && { body }),
            });
            if (codeOf(reply) === "awaits_restore") state.refused += 1;
            else if (reply.status >= 300) throw new Error(reply.text);
            else seen.add((await world.ask("weur", "GET", `groups/${group}/kv/a`)).text);
            if (random.chance(0.05)) await (random.chance(0.5) ? world.trigger() : world.sleep(11_000));
          }
        };
        const administrator = async (): Promise<void> => {
          await world.sleep(6000);
          for (const group of random.chance(0.5) ? groups : groups.toReversed()) {
            const read = () => world.ask("weur", "GET", `groups/${group}/kv/a`);
            for (let reply = await read(); reply.text !== "real"; reply = await read()) {
              await follow(world, reply, "restore");
            }
          }
        };
        await Promise.all([application(), application(), administrator().finally(() => (state.isRestored = true))]);
        expect([state.refused > 0, [...seen]]).toEqual([true, ["real"]]);
        const headers = { authorization: `Bearer ${token}` };
        expect((await world.ask("weur", "GET", "kv/a", { headers })).text).toBe("real");
        expect([await world.trigger(), await findingsOf(world)]).toEqual([null, []]);
      },
      { seed, vars: seed % 2 === 0 ? { RAFT_ACCESS: { createGroupsByUse: false } } : {} },
    );
  },
);

test("health says so at once, no other group starts, and the trigger leaves the backups alone", () =>
  inNewDeployment(async (world, bucket) => {
    const keys = async () =>
      (await bucket.binding.list()).objects.map(({ key }) => key).filter((key) => /^\w+\/\d/.test(key));
    const before = await keys();
    expect(await findingsOf(world)).toEqual([
      "_system awaits_restore",
      "default awaits_restore",
      "null groups_unchecked",
    ]);
    expect((await put(world, "other")).json).toMatchObject({ error: { code: "awaits_restore", ambiguous: false } });
    await world.sleep(40 * day);
    expect([await world.trigger(), await keys()]).toEqual([null, before]);
  }));

test("an acceptance outlasts a deploy, and the backups stay while the groups are empty", () =>
  inNewDeployment(async (world) => {
    const read = () => world.ask("weur", "GET", "groups/shop/kv/a");
    for (const lost of ["_system", "default"]) {
      const refusal = await read();
      expect(messageOf(refusal)).toContain(`raftctl --group ${lost} accept-empty`);
      await follow(world, refusal, "accept-empty");
    }
    await world.deploy();
    expect([(await read()).status, (await world.ask("weur", "GET", "kv/a")).status]).toEqual([404, 404]);
    expect((await world.ask("weur", "POST", "accept-empty")).json).toEqual({ accepted: false });
    await world.sleep(40 * day);
    expect([await world.trigger(), await findingsOf(world)]).toEqual([null, []]);
    await world.ask("weur", "POST", "groups/default/restore?into=default");
    expect((await world.ask("weur", "GET", "kv/a")).text).toBe("real");
  }));

test.each(["repeated", "accepted"])("a group stays closed after a failed restore, until that is %s", (remedy) =>
  inNewDeployment(async (world, bucket) => {
    const restore = () => world.ask("weur", "POST", "groups/default/restore?into=default");
    bucket.failure = (method, key) =>
      method === "get" && key.includes("keys-") ? { when: "before", message: "broken" } : undefined;
    expect((await restore()).status).toBe(503);
    bucket.failure = () => undefined;
    await world.deploy();
    const refusal = await world.ask("weur", "GET", "kv/a");
    expect(messageOf(refusal)).toContain("no restore of all its keys has finished");
    await (remedy === "repeated" ? restore() : follow(world, refusal, "accept-empty"));
    expect((await world.ask("weur", "GET", "kv/a")).status).toBe(remedy === "repeated" ? 200 : 404);
  }),
);

const outages: Record<string, (bucket: FakeBucket) => unknown> = {
  fails: (bucket) => (bucket.failure = () => ({ when: "before", message: "Service is unavailable. (10043)" })),
  hangs: (bucket) => (bucket.delayMs = () => day),
};

test.each(Object.keys(outages))(
  "a first start writes nothing while the bucket %s, unless it is accepted",
  async (kind) => {
    const bucket = new FakeBucket();
    outages[kind]!(bucket);
    await inProject({ vars: { RAFT_BACKUPS: bucket.binding } }, async (world) => {
      const refusal = await put(world, "default");
      expect(refusal.json).toMatchObject({ error: { code: "timeout", ambiguous: false } });
      expect(messageOf(refusal)).toContain("raftctl --group default accept-empty");
      expect((await world.ask("weur", "POST", "accept-empty")).json).toEqual({ accepted: true });
      expect((await put(world, "default")).status).toBe(201);
    });
  },
);

test.each(Object.keys(outages))("a store in use serves while the bucket %s, and a new group waits", async (kind) => {
  const calledKeys: string[] = [];
  const bucket = new FakeBucket((_, key) => calledKeys.push(key));
  await inProject({ vars: { ...byUse, RAFT_BACKUPS: bucket.binding } }, async (world) => {
    for (const group of groups) await put(world, group);
    await world.sleep(60_000);
    await world.deploy();
    outages[kind]!(bucket);
    calledKeys.length = 0;
    for (const group of groups) expect((await world.ask("enam", "GET", `groups/${group}/kv/a`)).text).toBe("new");
    expect(calledKeys).toEqual([]);
    const refusal = await put(world, "tenant");
    expect(refusal.json).toMatchObject({ error: { code: "timeout", ambiguous: false } });
    await follow(world, refusal, "accept-empty");
    expect((await put(world, "tenant")).status).toBe(201);
  });
});

test.each(seeds({ share: 3, all: 30 }))(
  "a lost group never starts, and lists few pages of many backups, once (seed %i)",
  async (seed) => {
    const random = new Random(seed, "bucket");
    const listed: string[] = [];
    const bucket = new FakeBucket((method, key) => method === "list" && key.startsWith("lost/") && listed.push(key));
    await inProject({ seed, vars: { ...byUse, RAFT_BACKUPS: bucket.binding } }, async (world) => {
      await put(world, "default");
      const [days, files] = [random.pick([1, 30, 400]), random.pick([1, 24])];
      for (let at = 0; at < days * files; at += 1) {
        const key = `lost/${20_260_000 + (at % days)}T000000Z/since-${at}.ndjson.gz`;
        await bucket.binding.put(key, "", { customMetadata: { until: "7" } });
      }
      const [pageKeys, pageMs] = [random.pick([5, 100]), random.pick([0, 400, 4000])];
      Object.assign(bucket, { pageKeys: () => pageKeys, delayMs: () => pageMs });
      let reply = await put(world, "lost");
      for (; codeOf(reply) === "timeout" && world.nowMs < 60_000;) reply = await put(world, "lost");
      expect([codeOf(reply), listed.length <= 4]).toEqual(["awaits_restore", true]);
      listed.length = 0;
      for (let round = 0; round < 4; round += 1) {
        expect(codeOf(await put(world, "lost"))).toBe("awaits_restore");
        await world.sleep(random.pick([0, 30_000]));
      }
      expect(listed).toEqual([]);
    });
  },
);

test("use creates no plain group beside partitions, but an administrator can", () =>
  inProject({ vars: byUse }, async (world) => {
    for (const index of [0, 1]) await world.ask("weur", "PUT", `groups/orders._p2.${index}`);
    for (let attempt = 0; attempt < 2; attempt += 1) {
      const refusal = await put(world, "orders");
      expect([codeOf(refusal), messageOf(refusal)]).toEqual([
        "group_not_found",
        expect.stringContaining("partitions: 2"),
      ]);
      await world.sleep(60_000);
    }
    expect((await world.ask("weur", "GET", "groups?name=orders")).json).toMatchObject({ groups: { length: 2 } });
    await world.ask("weur", "PUT", "groups/orders");
    expect((await put(world, "orders")).status).toBe(201);
  }));

const members = (...more: object[]): object => ({
  RAFT_MEMBERS: [{ id: "n1", locationHint: "weur" }, { id: "n2", locationHint: "enam" }, ...more],
});

test.each<[string, object]>([
  ["RAFT_JURISDICTON", { RAFT_JURISDICTON: "eu" }],
  ["RAFT_MEMEBRS", { RAFT_MEMBERS: undefined, RAFT_MEMEBRS: [{ id: "n1" }] }],
  ["RAFT_MEMBERS[2].region", members({ id: "n3", region: "eeur" })],
])("the misspelt %s refuses new groups, but stops neither a group nor its repair", (name, misspelt) =>
  inProject({ vars: { ...byUse, RAFT_REPAIR: { afterMs: 20_000, spareRegions: ["wnam"] } } }, async (world) => {
    await put(world, "default");
    Object.assign(world.variables, misspelt);
    world.updateObjects("immediate");
    const refusal = await put(world, "shop");
    expect([codeOf(refusal), messageOf(refusal)]).toEqual(["misconfigured", expect.stringContaining(name)]);
    expect([world.holders("shop"), (await put(world, "default")).status]).toEqual([[], 200]);
    expect((await world.ask("weur", "POST", "tokens", { body: '{"name":"app","role":"writer"}' })).status).toBe(201);
    world.fail("eeur", "dark");
    for (let round = 0; round < 4; round += 1) await Promise.all([put(world, "default"), world.sleep(60_000)]);
    expect(await world.members()).toEqual(["n1", "n2", expect.stringMatching(/^r\d-wnam/)]);
  }),
);

test.each<[string, object]>([
  ["raft_jurisdiction", { raft_jurisdiction: "eu" }],
  ["RAFT_MEMBERS[2].locationHint", members({ id: "n3", locationHint: "eur" })],
  ["RAFT_MEMBERS[2].RAFT_JURISDICTION", members({ id: "n3", RAFT_JURISDICTION: "eu" })],
])("the misspelt %s refuses the first group of a project", (name, vars) =>
  inProject({ vars }, async (world) => {
    const refusal = await put(world, "default");
    expect([codeOf(refusal), messageOf(refusal)]).toEqual(["misconfigured", expect.stringContaining(name)]);
    expect(world.holders()).toEqual([]);
  }),
);

test("a misspelt setting refuses the first write of a default group that a probe has created", () =>
  inProject({}, async (world) => {
    await world.ask("weur", "GET", "kv/a");
    Object.assign(world.variables, { RAFT_JURISDICTON: "eu" });
    world.updateObjects("immediate");
    expect(messageOf(await put(world, "default"))).toMatch(/RAFT_JURISDICTON .* has data, delete it instead/);
  }));

test("an application's own variables, secrets and bindings are not taken for a misspelt setting", () => {
  const own = {
    RAFT_MEMBER: "ada",
    RAFT_JURISDICTIONS: "s3cret",
    JURISDICTION: "eu",
    RAFT_REGION: "eu",
    RAFT_MEMBERZ: new FakeBucket().binding,
  };
  return inProject({ vars: { ...own, RAFT_MEMBERS: undefined } }, async (world) => {
    expect((await put(world, "default")).status).toBe(201);
  });
});
