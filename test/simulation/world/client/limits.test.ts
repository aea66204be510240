/** Tests rate limits in aged groups, under overload, and across restores. */

import { describe, expect, expectTypeOf, test } from "vitest";
import type { LimitOptions, LimitResult } from "../../../../src/client/index.ts";
import type { ClusterMs, Update } from "../../../../src/store/model/model.ts";
import type { Client } from "../../system/client.ts";
import { type Rule, visit } from "../figures/limits.ts";
import { every } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { inProject, minute, type World } from "../world.ts";

function limit(stage: World, at: number, options: LimitOptions, name = "ada") {
  return stage.worker(at).request((raft) => raft.limit(name, options));
}

async function post(
  project: World,
  from: Client | string,
  path: string,
  key?: string,
): Promise<Record<string, unknown>> {
  const reply = await project.ask(from, "POST", path, key === undefined ? {} : { headers: { "idempotency-key": key } });
  if (reply.status >= 300) throw new Error(reply.text);
  return reply.json as Record<string, unknown>;
}

describe.each([false, true])("with sliding: %s", (sliding) => {
  const options = { max: 3, windowMs: minute, sliding };
  const path = `limits/ada?window=10m&sliding=${sliding}`;

  test("a window keeps its length in an aged group", () =>
    onStage({ isAged: true }, async (stage) => {
      const whole = { ...options, cost: 3, windowMs: 10 * minute };
      await limit(stage, 0, whole);
      await stage.sleep(5000);
      const { retryAfterMs } = await limit(stage, 0, whole);
      expect(retryAfterMs).toBeCloseTo(whole.windowMs - 5000, -3);
      await stage.sleep(retryAfterMs);
      expect((await limit(stage, 0, whole)).allowed).toBe(true);
    }));

  test("a reset or refund holds at once in its isolate, and within two seconds in others", () =>
    onStage({}, async (stage) => {
      const first = await limit(stage, 0, { ...options, cost: 3 });
      for (const at of [0, 1]) expect((await limit(stage, at, options)).allowed).toBe(false);
      const refund = () =>
        stage.worker(0).request((raft) => raft.refundLimit("ada", first, { ...options, idempotencyKey: "r" }));
      await refund().then(refund);
      expect(await limit(stage, 0, options)).toMatchObject({ allowed: true, remaining: 0 });
      expect((await limit(stage, 0, options)).allowed).toBe(false);
      await stage.worker(0).request((raft) => raft.resetLimit("ada"));
      expect(await limit(stage, 0, options)).toMatchObject({ allowed: true, remaining: 2 });
      await stage.sleep(2000);
      const both = await Promise.all([limit(stage, 1, options), limit(stage, 1, options)]);
      expect(both.map(({ allowed }) => allowed)).toEqual([true, true]);
      await Promise.all(
        both.map((one, at) =>
          stage.worker(at).request((raft) => raft.refundLimit("ada", one, { ...options, cost: 2 })),
        ),
      );
      expect(await limit(stage, 2, options)).toMatchObject({ allowed: true, remaining: 2 });
    }));

  test("a repeated refund with the options of its call refunds once, also with the longest idempotency key", () =>
    onStage({ isolates: 1 }, async (stage) => {
      const keyed = { ...options, idempotencyKey: "k".repeat(256) };
      await limit(stage, 0, options);
      const result = await limit(stage, 0, keyed);
      for (const _ of "12") await stage.worker(0).request((raft) => raft.refundLimit("ada", result, keyed));
      expect(await limit(stage, 0, { ...options, cost: 0 })).toMatchObject({ remaining: 2 });
    }));

  test("each call is refunded once, however often and wherever its refund is repeated", () =>
    onStage({}, async (stage) => {
      const rule = { ...options, max: 6 };
      const results = await Promise.all(Array.from({ length: 6 }, (_, at) => limit(stage, at % 2, rule)));
      for (const [at, result] of results.slice(0, 4).entries()) {
        const refund = (worker: World["workers"][number]) =>
          worker.request((raft) => raft.refundLimit("ada", result, rule));
        await Promise.all(stage.workers.map(refund));
        await refund(stage.worker(0));
        expect(await limit(stage, 0, { ...rule, cost: 0 })).toMatchObject({ remaining: at + 1 });
      }
    }));

  test.each([30_000, 61_500, 200_000])("a refund after %i ms frees a place only while its call counts", (afterMs) =>
    onStage({ isolates: 1 }, async (stage) => {
      const rule = { ...options, max: 2 };
      const refund = (result: LimitResult) => stage.worker(0).request((raft) => raft.refundLimit("ada", result, rule));
      const first = await limit(stage, 0, rule);
      await stage.sleep(afterMs);
      const later = [await limit(stage, 0, rule), await limit(stage, 0, rule), await limit(stage, 0, rule)];
      for (const result of [first, ...later.filter(({ allowed }) => !allowed)]) await refund(result);
      expect(await limit(stage, 0, { ...rule, cost: 0 })).toMatchObject({ remaining: afterMs < minute ? 1 : 0 });
      await expect(refund(undefined as never)).rejects.toThrow("refundLimit(name, result, options)");
    }),
  );

  test("a restore into a new group keeps the count and its end", () =>
    inProject({}, async (project) => {
      await post(project, "weur", `${path}&max=1`);
      await project.sleep(6 * minute);
      await post(project, "weur", "backups");
      await project.ask("weur", "PUT", "groups/copy");
      await post(project, "weur", "restore?into=copy");
      expect(await post(project, "weur", `groups/copy/${path}&max=1`)).toMatchObject({ allowed: false });
      await project.sleep(4 * minute + 11_000);
      expect(await post(project, "weur", `groups/copy/${path}&max=1`)).toMatchObject({ allowed: true });
    }));

  test("a minute of overload with departing visitors admits max in each window, and spares the leader", () =>
    onStage({ isAged: true }, async (stage) => {
      const [leader, rule] = [stage.object("default/n1"), { max: 10, windowMs: 22_000, sliding }];
      const before = leader.requests;
      const { result, rows } = await stage.metered(3000, () =>
        every(
          stage,
          () => 20,
          3000,
          async (at) => {
            const visitor = stage.worker(at).visit((raft) => raft.limit("ada", rule));
            // These leave while the window is full, so they take nothing, but one may be renewing the isolate's memory.
            if (at < 200 || at > 900 || at % 2 === 0) return (await visitor.response).allowed;
            await stage.sleep(5);
            visitor.leave();
            return false;
          },
        ),
      );
      expect(result.filter(Boolean)).toHaveLength(30);
      expect((leader.requests - before) / 3000).toBeLessThan(0.15);
      expect(rows).toBeLessThan(0.4);
    }));

  test("one call renews a remembered refusal, by a read, while the others need not wait", () =>
    onStage({}, async (stage) => {
      for (const _ of "12") await limit(stage, 2, { ...options, cost: 3 });
      const index = () => stage.object("default/n1").node?.driver.raft.log.appliedIndex;
      const before = index();
      const timesMs = await every(
        stage,
        () => 20,
        120,
        () => stage.timed(() => limit(stage, 2, options)),
      );
      expect(timesMs.filter((ms) => ms > 2)).toHaveLength(1);
      expect(index()).toBe(before);
    }));

  test("a remembered refusal stops no smaller cost, higher max, retry or later window", () =>
    onStage({}, async (stage) => {
      const short = { ...options, windowMs: 1000 };
      const keyed = { ...short, cost: 2, idempotencyKey: "first" };
      for (const next of [keyed, keyed, short, { ...short, max: 4 }]) {
        expect((await limit(stage, 0, next)).allowed).toBe(true);
        expect((await limit(stage, 0, { ...short, cost: 2 })).allowed).toBe(false);
      }
      await stage.sleep((await limit(stage, 0, short)).retryAfterMs);
      expect((await limit(stage, 0, short)).allowed).toBe(true);
    }));

  test("a count that is restored from a past revision still expires", () =>
    inProject({}, async (project) => {
      await project.ask("weur", "PUT", "kv/ready");
      await post(project, "weur", "backups");
      for (const _ of "12") await post(project, "weur", `${path}&max=2`);
      await project.ask("weur", "DELETE", "limits/ada");
      await post(project, "weur", "backups");
      await project.ask("weur", "PUT", "groups/copy");
      await post(project, "weur", "restore?into=copy&revision=3");
      expect(await post(project, "weur", `groups/copy/${path}&max=2&cost=0`)).toMatchObject({ remaining: 1 });
      const keys = async () => (await project.ask("weur", "GET", "groups/copy/kv?prefix=_raft/")).text;
      expect(await keys()).toContain("_raft/ada");
      await project.sleep(21 * minute);
      expect(await keys()).not.toContain("_raft/ada");
    }));
});

test("the calls of one slice count until a window after the last of them", () =>
  onStage({}, async (stage) => {
    const options = { max: 2, windowMs: 600 * minute, sliding: true };
    await every(
      stage,
      () => 5000,
      2,
      () => limit(stage, 0, options),
    );
    expect((await limit(stage, 0, options)).retryAfterMs).toBeCloseTo(options.windowMs - 5000, -3);
  }));

test("a sliding count outlives the first lease of its key", () =>
  onStage({}, async (stage) => {
    const options = { max: 1, windowMs: minute, sliding: true };
    await limit(stage, 0, options);
    await stage.sleep(110_000);
    await limit(stage, 0, options);
    await stage.sleep(50_000);
    expect((await limit(stage, 0, options)).allowed).toBe(false);
  }));

test("the date of an update is not a cluster time to the compiler", () => {
  expectTypeOf<Update["timeMs"]>().not.toExtend<ClusterMs>();
});

test("a token reaches no limit outside its prefix, even a remembered one, and keeps its long names", () =>
  inProject({}, async (project) => {
    const body = JSON.stringify({ name: "shop", role: "writer", groups: ["default"], prefixes: ["shop/"] });
    const { token } = (await project.ask("weur", "POST", "tokens", { body })).json as { token: string };
    const caller = project.caller("weur");
    const status = async (method: string, rest: string) =>
      (await project.ask(caller, method, `limits/${rest}`, { headers: { authorization: `Bearer ${token}` } })).status;
    expect(await status("POST", `shop%2F${"x".repeat(3000)}?max=1&window=1m`)).toBe(200);
    for (const _ of "12") await post(project, caller, "limits/ada?max=1&window=1m");
    expect(await status("POST", "ada?max=1&window=1m")).toBe(403);
    expect(await status("POST", "ada/refund?window=1m")).toBe(403);
    expect(await status("DELETE", "ada")).toBe(403);
    expect(await post(project, caller, "limits/ada?max=Infinity&window=1m")).toMatchObject({ allowed: true });
  }));

describe("the middleware", () => {
  const rule = { max: 1, windowMs: minute };

  test("decides for any amount and name", () =>
    onStage({}, async (stage) => {
      const long = "é".repeat(20_000);
      const cases: [string, Partial<Rule>, number[]][] = [
        ["suspended", { max: 0 }, [429, 429]],
        ["unlimited", { max: Infinity }, [200, 200]],
        ["bytes", { max: 5e15, cost: 3e15, sliding: true }, [200, 429]],
        ["upload", { cost: 5 }, [429, 429]],
        ["upload", { cost: Infinity }, [429, 429]],
        ["upload", { max: 1.5, cost: 0.2 }, [200, 429]],
        ...[`${long}a`, `${long}b`, "..", "\uD800"].map((name): (typeof cases)[0] => [name, {}, [200, 429]]),
      ];
      for (const [name, more, statuses] of cases) {
        const ask = async () => (await visit(stage.other, name, { ...rule, ...more })).status;
        expect([more, await ask(), await ask()]).toEqual([more, ...statuses]);
      }
    }));

  test("keeps page views out of a route's lower limit with the same name", () =>
    onStage({}, async ({ other }) => {
      const site = { ...rule, max: 100 };
      await visit(other, "ada", site);
      expect((await visit(other, "ada", site, rule)).status).toBe(200);
      expect((await visit(other, "ada", site, rule)).status).toBe(429);
      await visit(other, "ada", site, { ...site, cost: 10 });
      expect((await other.request((raft) => raft.limit("ada", { ...site, cost: 0 }))).remaining).toBe(86);
    }));

  test("fails open only by choice, and only for an outage", () =>
    onStage({}, async (stage) => {
      const status = async (more: Partial<Rule>) => (await visit(stage.other, "ada", { ...rule, ...more })).status;
      expect(await status({ failOpen: true, cost: Number.NaN })).toBe(500);
      void stage.outage(minute);
      const sinceMs = stage.nowMs;
      expect(await status({ failOpen: true })).toBe(200);
      expect(stage.nowMs - sinceMs).toBeLessThan(4500);
      expect([await status({}), await status({ failOpen: () => false })]).toEqual([500, 500]);
    }));
});
