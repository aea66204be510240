/** Backups in a bucket: interrupted at any place, continued, restored and deleted. */

import { env } from "cloudflare:workers";
import { afterEach, describe, expect, test } from "vitest";
import { createApp } from "../../../src/deployment/app.ts";
import { runBackups } from "../../../src/store/backup/archive/schedule.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(() => reset());

const { RAFT_BACKUPS: bucket, ...rest } = env as unknown as Env & { readonly RAFT_BACKUPS: R2Bucket };

type Json = Readonly<Record<string, unknown>>;

/** A Worker whose bucket may fail. */
class BackupWorker {
  private readonly app = createApp();
  private readonly group: string;
  readonly env: Env;
  /** How many objects can still be stored. */
  writes = Number.POSITIVE_INFINITY;

  /** @param group the target of paths without one. The bucket is the same for all tests */
  constructor(group: string) {
    this.group = group;
    const put: R2Bucket["put"] = async (...call: Parameters<R2Bucket["put"]>) => {
      if (this.writes === 0) throw new Error("the platform ended this call");
      this.writes -= 1;
      return await bucket.put(...call);
    };
    const faulty = new Proxy(bucket, {
      get: (_, name) => {
        const member: unknown = name === "put" ? put : Reflect.get(bucket, name);
        return typeof member === "function" ? (member.bind(bucket) as unknown) : member;
      },
    });
    this.env = { ...rest, RAFT_OPEN: "loopback", RAFT_BACKUPS: faulty };
  }

  async fetch(method: string, path: string, body: BodyInit | null = null, headers = {}): Promise<Response> {
    const address = path.startsWith("groups/") ? path : `groups/${this.group}/${path}`;
    return await this.app.fetch(new Request(`http://localhost/v1/${address}`, { method, body, headers }), this.env);
  }

  async call(method: string, path: string, body: BodyInit | null = null, headers = {}): Promise<Json> {
    return await (await this.fetch(method, path, body, headers)).json<Json>();
  }

  /** Writes large values, of which a part of a backup has few. */
  async fill(count: number): Promise<void> {
    const value = "x".repeat(1024 * 1024);
    for (let at = 10; at < 10 + count; at += 1) await this.fetch("PUT", `kv/k${at}`, `${at}${value.slice(2)}`);
  }

  async backups(): Promise<readonly Json[]> {
    return (await this.call("GET", "backups"))["backups"] as readonly Json[];
  }

  async contentOf(group: string): Promise<unknown> {
    const text = await (await this.fetch("GET", `groups/${group}/export?summary=true`)).text();
    const { end } = JSON.parse(text.trimEnd().split("\n").at(-1) ?? "") as { end: Json };
    return end["content"];
  }
}

describe("a backup", () => {
  test("continues after each interruption up to the present, and is restored once", async () => {
    const worker = new BackupWorker("interrupted");
    await worker.fill(10);
    for (const writes of [0, 1, 1]) {
      worker.writes = writes;
      expect((await worker.fetch("POST", "backups")).status).toBe(503);
      await worker.fetch("PUT", "kv/later", "1");
    }
    expect(await worker.backups()).toMatchObject([{ complete: false }]);
    worker.writes = Number.POSITIVE_INFINITY;
    const backup = await worker.call("POST", "backups");
    expect(backup).toMatchObject({ keys: 11, complete: true });
    expect(backup["until_revision"]).toBe((await worker.call("GET", "kv?limit=1"))["revision"]);
    expect(await worker.backups()).toEqual([backup]);
    await worker.fetch("DELETE", "kv/later");
    const headers = { "idempotency-key": "r" };
    worker.writes = 0;
    expect((await worker.fetch("POST", "restore?into=copy", null, headers)).status).toBe(503);
    // The progress of a restore need not be stored.
    worker.writes = 1;
    const restored = { created: 11, replaced: 0, verified: true };
    expect(await worker.call("POST", "restore?into=copy", null, headers)).toMatchObject(restored);
    expect(await worker.call("POST", "restore?into=copy", null, headers)).toMatchObject({
      ...restored,
      remembered: true,
    });
    expect(await worker.contentOf("copy")).toBe(backup["content"]);
    expect((await worker.call("GET", "groups/copy/kv/k12?format=json"))["version"]).toBe(1);
  });

  test("begins again if its revision was compacted", async () => {
    const worker = new BackupWorker("compacted");
    await worker.fill(6);
    worker.writes = 1;
    await worker.fetch("POST", "backups");
    const [begun] = await worker.backups();
    expect(begun).toMatchObject({ complete: false });
    await worker.fetch("PUT", "kv/later", "1");
    const { revision } = await worker.call("PUT", "kv/later", "2");
    await worker.fetch("POST", "compact", JSON.stringify({ revision }));
    worker.writes = Number.POSITIVE_INFINITY;
    expect(await worker.call("POST", "backups")).toMatchObject({ revision, keys: 7 });
    expect(await worker.backups()).toMatchObject([{ revision, complete: true }]);
  });

  test("holds every state since the first copy", async () => {
    const worker = new BackupWorker("moments");
    const states = new Map<number, unknown>();
    const seen = async (): Promise<void> => {
      const { revision } = await worker.call("GET", "kv?limit=1");
      states.set(revision as number, await worker.contentOf("moments"));
    };
    for (let round = 0; round < 3; round += 1) {
      await worker.fetch("PUT", `kv/of-round-${round}`, "1");
      await worker.fetch("PUT", "kv/hot", `${round}`, { "x-raft-metadata": `${round}` });
      await seen();
      await worker.fetch("DELETE", `kv/of-round-${round - 1}`);
      await worker.fetch("PUT", "kv/hot", "x");
      await seen();
      await worker.call("POST", "backups");
    }
    const [first, ...others] = states;
    expect((await worker.fetch("POST", `restore?into=early&revision=${first?.[0]}`)).status).toBe(404);
    for (const [revision, content] of others) {
      const answer = await worker.call("POST", `restore?into=at-${revision}&revision=${revision}`);
      expect(answer).toMatchObject({ revision, skipped: 0, expired: 0 });
      expect(await worker.contentOf(`at-${revision}`)).toBe(content);
    }
    const [backup] = await worker.backups();
    expect(backup).toMatchObject({ until_revision: others.at(-1)?.[0] });
    const time = encodeURIComponent(String(backup?.["time"]));
    expect(await worker.call("POST", `restore?into=by-time&time=${time}`)).toMatchObject({
      revision: backup?.["revision"],
    });
    expect(await worker.call("POST", "restore?into=newest")).toMatchObject({ revision: backup?.["until_revision"] });
  });

  test("gives a new group its nodes, its settings and higher fencing tokens", async () => {
    const worker = new BackupWorker("placed");
    const nodes = ["weur", "weur", "eeur"].map((hint, at) => ({ id: `m${at}`, role: "voter", location_hint: hint }));
    await worker.call("PUT", "groups/placed", JSON.stringify({ nodes, keep_revisions: 500 }));
    await worker.fetch("PUT", "kv/k", "1");
    await worker.call("POST", "backups");
    const { token } = await worker.call("POST", "locks/job");
    expect(await worker.call("POST", "restore?into=successor")).toMatchObject({ created: 1, verified: true });
    expect(await worker.call("PUT", "groups/successor")).toMatchObject({ nodes, keep_revisions: 500 });
    expect((await worker.call("POST", "groups/successor/locks/job"))["token"]).toBeGreaterThan(token as number);
  });

  test("does not reach a group that takes the name of its deleted one", async () => {
    const worker = new BackupWorker("reused");
    await worker.fetch("PUT", "kv/former", "secret");
    await worker.call("POST", "backups");
    await worker.call("POST", "restore?into=reused", null, { "idempotency-key": "r" });
    await worker.call("DELETE", "groups/reused?confirm=reused");
    expect(await worker.backups()).toHaveLength(1);
    await worker.call("PUT", "groups/reused?recreate=true");
    expect(await worker.backups()).toEqual([]);
    expect((await worker.fetch("POST", "restore?into=reused&former=false")).status).toBe(404);
    await worker.call("POST", "backups");
    expect(await worker.backups()).toMatchObject([{ keys: 0 }]);
    const grant = JSON.stringify({ name: "next", role: "admin", groups: ["reused"] });
    const { token } = await worker.call("POST", "../../tokens", grant);
    const next = { authorization: `Bearer ${String(token)}` };
    expect((await worker.fetch("POST", "restore?into=reused&former=true", null, next)).status).toBe(403);
    const restored = await worker.call("POST", "restore?into=reused&former=true", null, { "idempotency-key": "r" });
    expect(restored).toMatchObject({ created: 1, verified: true });
  });

  test("of an older namesake is restored only by its time or revision", async () => {
    const worker = new BackupWorker("thrice");
    await worker.fetch("PUT", "kv/owner", "first");
    const { until, revision } = await worker.call("POST", "backups");
    await worker.call("DELETE", "groups/thrice?confirm=thrice");
    await worker.call("PUT", "groups/thrice?recreate=true");
    const restore = (query: string): Promise<Response> =>
      worker.fetch("POST", `restore?into=older&former=true&${query}`);
    for (const [method, query] of [
      ["DELETE", "confirm=thrice"],
      ["PUT", "recreate=true"],
    ] as const) {
      await worker.call(method, `groups/thrice?${query}`);
      for (const vague of ["", `time=${new Date(Date.now() + 1).toISOString()}`]) {
        const refused = await restore(vague);
        expect([refused.status, await refused.text()]).toEqual([
          404,
          expect.stringContaining(`the time ${String(until)}`),
        ]);
      }
      for (const named of [`time=${String(until)}`, `revision=${String(revision)}`]) {
        expect(await (await restore(named)).json()).toMatchObject({ verified: true });
      }
    }
  });

  test("is made by the trigger for each planned group, and kept for as long as the plan says", async () => {
    const worker = new BackupWorker("planned");
    for (const group of ["a", "b"]) await worker.fetch("PUT", `groups/${group}/kv/k`, group);
    const plan = { groups: ["a", "b*"], copyEveryDays: 1e-9, keepDays: 1e-9 };
    await runBackups({ ...worker.env, RAFT_BACKUP_PLAN: plan });
    const first = await worker.call("GET", "groups/a/backups");
    await new Promise((resolve) => setTimeout(resolve, 1000));
    await runBackups({ ...worker.env, RAFT_BACKUP_PLAN: plan });
    expect(await worker.call("GET", "groups/a/backups")).toEqual(first);
    for (const group of ["a", "b"]) await worker.fetch("PUT", `groups/${group}/kv/k`, group);
    await runBackups({ ...worker.env, RAFT_BACKUP_PLAN: plan });
    expect(await worker.call("GET", "groups/a/backups")).toMatchObject({ backups: [{ keys: 1 }] });
    expect(await worker.call("POST", "groups/b/restore?into=b2&prefix=old/")).toMatchObject({ created: 1 });
    expect(await (await worker.fetch("GET", "groups/b2/kv/old/k")).text()).toBe("b");
    await expect(runBackups({ ...worker.env, RAFT_BACKUP_PLAN: { groups: "a" } })).rejects.toThrow("must be a list");
  });
});

describe("a restore of the system group", () => {
  /** Each call is made by a new isolate, which remembers no token. */
  const call = (method: string, path: string, body: BodyInit | null = null, headers = {}): Promise<Response> =>
    new BackupWorker("_system").fetch(method, path, body, headers);
  const read = async (path: string): Promise<string> =>
    new TextDecoder().decode(await (await call("GET", path)).bytes());
  const remove = (group: string): Promise<Response> => call("DELETE", `groups/${group}?confirm=${group}`);
  const recreate = (group: string): Promise<Response> => call("PUT", `groups/${group}?recreate=true`);

  test("undoes neither a deletion nor a creation, and gives the new group nothing of the former one", async () => {
    for (const group of ["again", "gone", "back"]) await call("PUT", `groups/${group}`);
    await call("POST", "groups/again/backups");
    await remove("back");
    await call("PUT", "kv/users/again", "{}");
    const grant = JSON.stringify({ name: "former", role: "admin", groups: ["again", "default"] });
    const { token } = await (await call("POST", "../../tokens", grant)).json<Json>();
    await call("POST", "backups");
    const file = await read("export");
    for (const group of ["again", "gone"]) await remove(group);
    for (const group of ["again", "back"]) await recreate(group);
    const directory = async (): Promise<readonly string[]> =>
      (await read("export?prefix=groups/")).split("\n").slice(1);
    const before = (await directory()).slice(0, -2);
    for (const [path, body] of [
      ["restore?into=_system"],
      ["restore?into=_system&exact=true"],
      ["import", file],
    ] as const) {
      expect(await (await call("POST", path, body)).json()).toMatchObject({ verified: true });
      expect((await directory()).slice(0, -2)).toEqual(before);
      expect((await call("GET", "kv/users/again")).status).toBe(404);
      const own = await call("GET", "../../token", null, { authorization: `Bearer ${String(token)}` });
      expect(await own.json()).toMatchObject({ groups: ["default"] });
    }
    expect(await read("groups/again/backups")).toContain('"backups":[]');
  });

  test("asks the nodes about the groups that the directory has lost", async () => {
    const groups = ["renewed", "ended", "stays-deleted", "stays"];
    for (const group of groups) await call("PUT", `groups/${group}`);
    for (const group of ["renewed", "stays-deleted"]) await remove(group);
    const file = await read("export");
    await recreate("renewed");
    await remove("ended");
    await call("DELETE", "kv?prefix=groups/");
    await call("POST", "import", file);
    const statuses = groups.map(async (group) => (await call("GET", `groups/${group}`)).status);
    expect(await Promise.all(statuses)).toEqual([200, 410, 410, 200]);
  });

  test("closes the name of a deleted group on nodes that never had it, unless they have data", async () => {
    await call("PUT", "groups/in-use/kv/order", "paid");
    const lines = ["never-had", "in-use"].map((group) => ({ key: `groups/deleted/${group}`, value: '{"epoch":0}' }));
    expect((await call("POST", "import", lines.map((line) => JSON.stringify(line)).join("\n"))).status).toBe(200);
    expect((await call("PUT", "groups/never-had/kv/order", "paid")).status).toBe(410);
    expect(await read("groups/in-use/kv/order")).toBe("paid");
    expect((await recreate("never-had")).status).toBe(200);
    expect((await call("PUT", "groups/never-had/kv/order", "paid")).status).toBe(201);
  });

  test("takes the name of a group from its tokens if the backup calls it deleted", async () => {
    const request = JSON.stringify({ name: "former", role: "writer", groups: ["half-deleted", "other"] });
    const { id } = await (await call("POST", "../../tokens", request)).json<{ id: string }>();
    const lines = [
      { key: "groups/deleted/half-deleted", value: '{"epoch":0}' },
      { key: `tokens/${id}`, value: await (await call("GET", `kv/tokens/${id}`)).text() },
    ];
    expect((await call("POST", "import", lines.map((line) => JSON.stringify(line)).join("\n"))).status).toBe(200);
    expect(await (await call("GET", `kv/tokens/${id}`)).json()).toMatchObject({ groups: ["other"] });
  });

  test("may be followed by recreate=true, which keeps a group that the directory calls deleted", async () => {
    await remove("living");
    await recreate("living");
    await call("PUT", "groups/living/kv/order", "paid");
    for (const isListed of [true, false]) {
      await call("PUT", "kv/groups/deleted/living", '{"epoch":0}');
      if (!isListed) await call("DELETE", "kv/groups/present/living");
      expect((await recreate("living")).status).toBe(200);
      expect(await read("groups/living/kv/order")).toBe("paid");
    }
  });
});

test.each([
  ["new keys", "junk"],
  ["longer values", "k"],
])("a group that %s have filled is rolled back in place", async (_, prefix) => {
  const worker = new BackupWorker(`filled-${prefix}`);
  await worker.call("PUT", `groups/filled-${prefix}`, JSON.stringify({ max_bytes: 3_000_000 }));
  const lines = [...Array(100).keys()].map((at) => JSON.stringify({ key: `k${at}`, value: "old" }));
  await worker.call("POST", "import", lines.join("\n"));
  await worker.call("POST", "backups");
  const content = await worker.contentOf(`filled-${prefix}`);
  await worker.fetch("DELETE", "kv/k99");
  let status = 0;
  for (let at = 0; at < 99 && status !== 507; at += 1) {
    ({ status } = await worker.fetch("PUT", `kv/${prefix}${at}`, "x".repeat(100_000)));
  }
  expect(status).toBe(507);
  expect(await worker.call("POST", `restore?into=filled-${prefix}&exact=true&revision=2`)).toMatchObject({
    verified: true,
  });
  expect(await worker.contentOf(`filled-${prefix}`)).toBe(content);
});

test("a rollback that a full group refuses leaves each key in one of its two states", async () => {
  const worker = new BackupWorker("still-full");
  await worker.call("PUT", "groups/still-full", JSON.stringify({ max_bytes: 3_000_000 }));
  await worker.fetch("PUT", "kv/a/x", "old");
  await worker.call("POST", "backups");
  await worker.fetch("PUT", "kv/a/x", "newer");
  for (let at = 0; at < 4; at += 1) await worker.fetch("PUT", `kv/b/${at}`, "x".repeat(300_000));
  await worker.call("PUT", "groups/still-full", JSON.stringify({ max_bytes: 1_048_576 }));
  expect((await worker.fetch("POST", "restore?into=still-full&only=a/&exact=true&revision=2")).status).toBe(507);
  expect(await (await worker.fetch("GET", "kv/a/x")).text()).toBe("newer");
});
