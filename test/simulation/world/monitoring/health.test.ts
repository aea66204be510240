/** Tests the health, the cost and the webhook of a whole deployment, and that idle groups stay idle. */

import { afterEach, expect, test, vi } from "vitest";
import manifest from "../../../../package.json" with { type: "json" };
import { runBackups } from "../../../../src/store/backup/archive/schedule.ts";
import type { DeploymentHealth } from "../../../../src/client/index.ts";
import { announceHealth } from "../../../../src/deployment/health/alerts.ts";
import { askMonitor } from "../../../../src/group/base/monitor.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { isLong } from "../../../harness/extent.ts";
import { dollarsOf } from "../meter.ts";
import { monitored, Operator } from "../monitored.ts";
import { restMs, served, tokenIn } from "../benchmark/scenes.ts";
import { User } from "../user.ts";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

const hourMs = 3_600_000;
const keepLeaders = isLong ? [false, true] : [false];
const codesIn = ({ findings }: DeploymentHealth): string[] => findings.map(({ group, code }) => `${group} ${code}`);
const groupIn = ({ groups }: DeploymentHealth, name: string) => groups.find(({ group }) => group === name);

/** Runs work of the cron trigger. */
function asTrigger<Value>({ world }: Operator, work: (env: Env) => Promise<Value>): Promise<Value> {
  return work(world.envOf("eu.trigger"));
}

test.each(keepLeaders)("an idle group is called once, and again when it wakes (keepLeader: %s)", (keepLeader) =>
  monitored(
    { RAFT_VERSION: { id: "0123456789abcdef" } },
    async (operator) => {
      const { world } = operator;
      await operator.write("shop");
      await world.sleep(restMs);
      const first = await operator.health();
      expect(first).toMatchObject({ level: "ok", summary: "All 3 groups are healthy.", findings: [] });
      const version = `${manifest.version}+01234567`;
      expect(groupIn(first, "shop")?.nodes).toEqual(["n1", "n2", "n3"].map((id) => ({ id, reachable: true, version })));
      await world.sleep(restMs);
      const before = operator.requestsOf("shop");
      await world.sleep(hourMs);
      expect(await operator.scrape()).toContain('durable_raft_group_idle{group="shop"} 1');
      expect(groupIn(await operator.health(), "shop")?.age_ms).toBeGreaterThan(hourMs);
      expect(operator.requestsOf("shop")).toBe(before);
      expect((await operator.cluster("_system")).quiescent).toBe(true);

      // The group is idle again before the next survey.
      await operator.write("shop");
      await world.sleep(restMs);
      const later = await operator.health();
      expect(groupIn(later, "shop")?.age_ms).toBeLessThan(5000);
      expect(groupIn(later, "shop")?.cost?.counts.writes).toBe(2);
      expect(groupIn(later, "default")?.age_ms).toBeGreaterThan(hourMs);
    },
    keepLeader,
  ),
);

test("a node that an idle group loses is found on request, and within a day", () =>
  monitored({}, async (operator) => {
    await operator.write("shop");
    await operator.world.sleep(restMs);
    await operator.health();
    operator.stop("shop/n3");
    expect(codesIn(await operator.health())).toEqual([]);
    expect(codesIn(await operator.health("?fresh=true"))).toEqual(["shop node_down"]);
    operator.resume("shop/n3");
    expect(codesIn(await operator.health())).toEqual([]);
    operator.stop("default/n2");
    await operator.world.sleep(24 * hourMs);
    expect(codesIn(await operator.health())).toEqual(["default node_down"]);
  }));

test.each(["removal", "recovery"])("a %s in an outage of the monitor is reported after it", (change) =>
  monitored({}, async (operator) => {
    const { world, user } = operator;
    await world.sleep(restMs);
    await operator.health();
    operator.stop("_system/_monitor");
    if (change === "removal") {
      served(await user.ask("DELETE", "cluster/members/n2?force=true"));
    } else {
      for (const id of ["n1", "n2"]) operator.stop(`default/${id}`);
      const body = JSON.stringify({ node: "n3", confirm: recoveryConfirmation });
      served(await user.ask("POST", "cluster/recover", { body }));
      // The survivor has alarms until it has notified them.
      for (const id of ["n1", "n2"]) operator.resume(`default/${id}`);
    }
    await world.sleep(restMs);
    const requests = (): number => world.object("default/n3").requests;
    const before = requests();
    await world.sleep(hourMs);
    expect(requests() - before).toBeLessThan(40);
    operator.resume("_system/_monitor");
    await world.sleep(hourMs / 6);
    const confirmed = requests();
    await world.sleep(hourMs);
    // One alarm was set before the confirmation.
    expect(requests() - confirmed).toBeLessThanOrEqual(1);
    expect(codesIn(await operator.health())).toEqual([`default ${change === "removal" ? "two_voters" : "one_voter"}`]);
  }),
);

test("a replacement that leaves a majority in one region is reported", () =>
  monitored({}, async (operator) => {
    const [first, second] = (await operator.cluster()).nodes;
    expect(second).toHaveProperty("median_round_trip_ms");
    const learner = { id: "n4", role: "learner", location_hint: first?.location_hint };
    for (const change of [learner, { changes: [{ promote: "n4" }, { remove: "n3" }] }]) {
      expect(codesIn(await operator.health())).toEqual([]);
      served(await operator.user.ask("POST", "cluster/members", { body: JSON.stringify(change) }));
      await operator.world.sleep(3000);
    }
    expect(codesIn(await operator.health())).toEqual(["default region_shared"]);
    expect(await operator.cluster()).toMatchObject({ health: { findings: [{ code: "region_shared" }] } });
  }));

test("notices to a monitor that stays away end after a day", () =>
  monitored({}, async (operator) => {
    await operator.world.sleep(restMs);
    await operator.health();
    operator.stop("_system/_monitor");
    await operator.write();
    await operator.world.sleep(28 * hourMs);
    const before = operator.requestsOf("default");
    await operator.world.sleep(48 * hourMs);
    expect(operator.requestsOf("default")).toBe(before);
  }));

test("idle groups are asked when another one misses a node", () =>
  monitored({}, async (operator) => {
    await operator.write("shop");
    await operator.world.sleep(restMs);
    await operator.health();
    await operator.world.sleep(hourMs);
    for (const group of ["default", "shop"]) operator.stop(`${group}/n3`);
    await operator.write();
    await operator.world.sleep(2000);
    expect(codesIn(await operator.health())).toEqual(["default node_down", "shop node_down"]);
  }));

test("the first look at an idle group finds a lost storage", () =>
  monitored({}, async (operator) => {
    await operator.world.sleep(restMs);
    operator.world.object("default/n2").wipe();
    expect((await operator.cluster()).health?.findings).toMatchObject([{ code: "storage_lost", nodes: ["n2"] }]);
  }));

test("a lost storage is also found in a node that was added later", () =>
  monitored({}, async (operator) => {
    const body = JSON.stringify({ id: "n4", role: "learner" });
    served(await operator.user.ask("POST", "cluster/members", { body }));
    await operator.world.sleep(restMs);
    operator.world.object("default/n4").wipe();
    const { health } = await operator.cluster();
    expect(health?.findings).toMatchObject([{ code: "storage_lost", nodes: ["n4"], replaceable: true }]);
  }));

test("a new isolate reports on the present members and roles, also if the first nodes are gone", () =>
  monitored({}, async (operator) => {
    const change = async (...changes: readonly object[]) =>
      served(await operator.user.ask("POST", "cluster/members", { body: JSON.stringify({ changes }) }));
    const inNewIsolate = (): Operator => new Operator(operator.world, new User(operator.world, "eu"));
    const rolesAt = async (other: Operator) => (await other.cluster()).nodes.map(({ id, member }) => `${id} ${member}`);
    for (const id of ["n4", "n5"]) await change({ add: { id, role: "learner" } });
    const earlier = inNewIsolate();
    await operator.world.sleep(3000);
    expect(await rolesAt(earlier)).toContain("n4 learner");
    await change({ promote: "n4" }, { promote: "n5" }, { remove: "n2" }, { remove: "n3" });
    await operator.world.sleep(3000);
    const voters = ["n1 voter", "n4 voter", "n5 voter"];
    expect(await rolesAt(earlier)).toEqual(voters);
    for (const id of ["n1", "n2", "n3"]) operator.stop(`default/${id}`);
    expect(await rolesAt(inNewIsolate())).toEqual(voters);
  }));

test("a deleted group leaves the survey, which also works without the monitor or the directory", () =>
  monitored({}, async (operator) => {
    for (const group of ["gone", "shop"]) await operator.write(group);
    await operator.world.sleep(restMs);
    await operator.health();
    served(await operator.user.ask("DELETE", "groups/gone?confirm=gone"));
    await operator.world.sleep(restMs);
    const namesIn = ({ groups }: DeploymentHealth): string[] => groups.map(({ group }) => group);
    expect(namesIn(await operator.health())).toEqual(["_system", "default", "shop"]);
    operator.stop("_system/_monitor");
    const blind = await operator.health();
    expect([codesIn(blind), namesIn(blind).length]).toEqual([["null monitor_down"], 3]);
    operator.resume("_system/_monitor");
    for (const id of ["n1", "n2", "n3"]) operator.stop(`_system/${id}`);
    const lost = await operator.health();
    expect([codesIn(lost), namesIn(lost).length]).toEqual([["_system no_majority", "null groups_unchecked"], 3]);
  }));

test("only a token for all keys of all groups sees the deployment, and one with prefixes sees no cost", () =>
  monitored({}, async ({ user }) => {
    const ask = async (path: string, rights: object) => {
      const body = JSON.stringify({ name: "t", role: "reader", groups: ["*"], ...rights });
      const headers = { authorization: `Bearer ${tokenIn(await user.ask("POST", "tokens", { body }))}` };
      return await user.ask("GET", path, { headers });
    };
    for (const path of ["deployment/health", "deployment/metrics"]) {
      expect((await ask(path, { groups: ["*"] })).status).toBe(200);
      expect((await ask(path, { groups: ["default"] })).status).toBe(403);
      expect((await ask(path, { groups: ["*"], prefixes: ["a/"] })).status).toBe(403);
    }
    expect(JSON.parse((await ask("cluster", { prefixes: ["a/"] })).text)).toMatchObject({ cost: null });
  }));

test("the age of the last backup is shown, and warns when it has failed or is overdue", () =>
  monitored({ RAFT_BACKUP_PLAN: { groups: ["default"] }, RAFT_BACKUPS: fakeBucket() }, async (operator) => {
    const { world } = operator;
    expect(await operator.cluster()).toMatchObject({ health: { level: "ok" }, backup: { planned: true, time: null } });
    await asTrigger(operator, runBackups);
    await world.sleep(hourMs);
    expect((await operator.cluster()).backup?.age_ms).toBeCloseTo(hourMs, -4);
    const broken = Object.assign(fakeBucket(), { list: () => Promise.reject(new Error("no bucket")) });
    const failed = asTrigger(operator, (env) => runBackups({ ...env, RAFT_BACKUPS: broken }));
    await expect(failed).rejects.toThrow("backups failed");
    expect((await operator.cluster()).health?.findings).toMatchObject([{ code: "backup_failed" }]);
    await asTrigger(operator, runBackups);
    await operator.write("unplanned");
    await world.sleep(27 * hourMs);
    expect((await operator.health()).findings.map(({ group, text }) => `${group}: ${text}`)).toEqual([
      "_system: The last backup is 27 h old.",
      "default: The last backup is 27 h old.",
    ]);
  }));

test("requests are counted by group, status and token, in few rows and a limited number of series", () =>
  monitored({ RAFT_COUNT_REQUESTS: true }, async (operator) => {
    const { world, user } = operator;
    const token = tokenIn(
      await user.ask("POST", "tokens", { body: '{"name":"shop app","role":"reader","groups":["default"]}' }),
    );
    const headers = { authorization: `Bearer ${token}` };
    world.bill();
    for (let count = 0; count < 10; count += 1) {
      await user.get("", headers);
      await world.sleep(2000);
    }
    world.bill();
    const rows = world.meters().reduce((sum, one) => sum + (one.rowsByTable.get("monitor_counts") ?? 0), 0);
    expect(rows).toBeLessThanOrEqual(1);
    await user.put("k", headers);
    await user.ask("GET", "groups/foreign/kv/k", { headers });
    await user.get("", { authorization: `Bearer ${token.slice(0, -4)}AAAA` });
    await world.sleep(6000);
    const series = async (): Promise<string[]> =>
      (await operator.scrape()).match(/(?<=http_requests_total)\{.*/g) ?? [];
    expect(await series()).toEqual(
      expect.arrayContaining([
        '{group="default",status="200",token="shop app"} 10',
        '{group="default",status="403",token="shop app"} 1',
        '{group="",status="403",token="shop app"} 1',
        '{group="",status="401",token="_none"} 1',
      ]),
    );
    const counts = Array.from({ length: 1200 }, (_, at) => ({ group: `g${at}`, status: 404, token: "t", count: 1 }));
    await asTrigger(operator, (env) => askMonitor(env, { kind: "count", counts }));
    const missing = (await series()).filter((line) => line.includes('"404"'));
    expect(missing.length).toBeLessThan(1001);
    expect(missing.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0)).toBe(1200);
  }));

test.each(keepLeaders)("the cost follows the platform's bill across idle periods (keepLeader: %s)", (keepLeader) =>
  monitored(
    {},
    async (operator) => {
      const { world, user } = operator;
      const [before, billBefore] = [(await operator.cluster()).cost!, world.bill()];
      for (let round = 0; round < 2; round += 1) {
        for (let count = 0; count < 20; count += 1) served(await user.put(`k${count}`));
        // Only reads at the leader are counted exactly, and a list is one.
        served(await user.ask("GET", "kv?limit=1000", {}));
        await world.sleep(restMs);
      }
      const [{ counts, spent, month, plain_object_month: plain }, bill] = [
        (await operator.cluster()).cost!,
        world.bill(),
      ];
      const [requests, rows] = [bill.requests - billBefore.requests, bill.rows - billBefore.rows];
      expect([counts.writes - before.counts.writes, counts.reads - before.counts.reads]).toEqual([40, 2]);
      expect((counts.object_requests - before.counts.object_requests) / requests).toBeCloseTo(1, 1);
      expect((counts.rows_written - before.counts.rows_written) / rows).toBeCloseTo(1, 1);
      const billed = ({ object_requests: one, rows_written: other }: typeof spent): number => one + other;
      expect(
        (billed(spent) - billed(before.spent)) / dollarsOf({ requests, rows, rowsRead: 0, activeMs: 0 }),
      ).toBeCloseTo(1, 1);
      expect(month.total).toBeGreaterThan(3 * plain.total);
      // The counts cover a month, and after the first one the group wakes for its expiry.
      await world.sleep(64 * 24 * hourMs);
      expect((await operator.cluster()).cost?.counts).toMatchObject({ writes: 0, awake_ms: 0 });
    },
    keepLeader,
  ),
);

test("a node that stays awake saves its counts by the clock, and keeps them when it restarts", () =>
  monitored({}, async (operator) => {
    const { world, user } = operator;
    for (let count = 0; count < 16; count += 1) {
      served(await user.put());
      await world.sleep(20_000);
    }
    world.object("default/n1").crash();
    expect((await operator.cluster()).cost?.counts.writes).toBeGreaterThanOrEqual(15);
  }));

test("a survey whose time ends names the groups that it has left, and the next ones continue", () =>
  monitored({}, async (operator) => {
    await operator.write("shop");
    await operator.world.sleep(restMs);
    const first = await operator.health("?timeout=2ms");
    expect(first.findings).toMatchObject([{ code: "groups_unchecked" }]);
    expect(await operator.health()).toMatchObject({ level: "ok", groups: { length: 3 } });
  }));

test("a fresh survey whose time ends does not rely on earlier reports", () =>
  monitored({}, async (operator) => {
    await operator.write("shop");
    await operator.health();
    expect(codesIn(await operator.health("?timeout=2ms"))).toEqual([]);
    expect(codesIn(await operator.health("?fresh=true&timeout=2ms"))).toEqual(["null groups_unchecked"]);
  }));

const webhook = "http://localhost/hooks/secret-path";

test("the webhook gets changes only, and again after a failed post, and its address is never logged", () =>
  monitored({ RAFT_ALERT_WEBHOOK: webhook }, async (operator) => {
    const posts: { readonly text: string; readonly changes: readonly object[] }[] = [];
    let status = 200;
    vi.stubGlobal("fetch", async (url: URL, { body }: { readonly body: string }) => {
      if (status === 0) throw new Error(`no connection to ${url.href}`);
      expect(url.href).toBe(webhook);
      posts.push(JSON.parse(body) as (typeof posts)[number]);
      return new Response(null, { status });
    });
    const logged = vi.spyOn(console, "log");
    const fire = async (): Promise<string> => {
      await operator.write();
      return await asTrigger(operator, announceHealth).then(() => "done", String);
    };
    expect([await fire(), posts]).toEqual(["done", []]);
    operator.stop("default/n3");
    status = 0;
    expect(await fire()).toBe("Error: the webhook does not respond");
    status = 404;
    expect(await fire()).toBe("Error: the webhook has answered with the status 404");
    status = 200;
    expect([await fire(), await fire(), posts.length]).toEqual(["done", "done", 2]);
    expect(posts[1]?.text).toContain("WARNING, group default: n3 does not respond.");
    expect(posts[1]?.changes).toMatchObject([{ group: "default", findings: [{ code: "node_down", nodes: ["n3"] }] }]);
    operator.resume("default/n3");
    expect([await fire(), await fire(), posts.length]).toEqual(["done", "done", 3]);
    expect(posts[2]?.changes).toEqual([{ group: "default", level: "ok", findings: [] }]);
    const mistyped = asTrigger(operator, (env) => announceHealth({ ...env, RAFT_ALERT_WEBHOOK: "secret-path" }));
    await expect(mistyped).rejects.toThrow("RAFT_ALERT_WEBHOOK must be a URL");
    expect(logged.mock.calls.join()).toContain("webhook_failed");
    expect(logged.mock.calls.join()).not.toContain("secret-path");
  }));

test("a webhook that throttles or fails gets the post again in the same trigger", () =>
  monitored({ RAFT_ALERT_WEBHOOK: webhook }, async (operator) => {
    const answers = [{ status: 429, headers: { "retry-after": "20" } }, { status: 502 }, { status: 204 }];
    const timesMs: number[] = [];
    vi.stubGlobal("fetch", async () => new Response(null, answers[timesMs.push(operator.world.nowMs) - 1]));
    operator.stop("default/n3");
    await operator.write();
    await asTrigger(operator, announceHealth);
    expect(timesMs).toHaveLength(3);
    expect(timesMs[1]! - timesMs[0]!).toBeGreaterThan(19_000);
  }));

test("a failed request outdates the report on an idle group, whose nodes are all down", () =>
  monitored({}, async (operator) => {
    await operator.write("shop");
    await operator.world.sleep(restMs);
    expect((await operator.health()).level).toBe("ok");
    for (const id of ["n1", "n2", "n3"]) operator.stop(`shop/${id}`);
    expect((await operator.user.ask("PUT", "groups/shop/kv/k", { body: "v" })).status).toBe(503);
    await operator.world.sleep(1000);
    expect((await operator.health()).findings).toContainEqual(expect.objectContaining({ group: "shop" }));
  }));
