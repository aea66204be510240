/** Tests that health sees replicated objects and state machines, through the registry of their class. */

import { expect, test, vi } from "vitest";
import { groupTarget } from "../../../../src/group/base/target.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { askMonitor } from "../../../../src/group/base/monitor.ts";
import { FailureReports } from "../../../../src/group/routing/failure-reports.ts";
import { raftGroup } from "../../../../src/index.ts";
import { Random } from "../../core/random.ts";
import { PlainNamespace } from "../fleet/plain-objects.ts";
import { monitored } from "../monitored.ts";
import { hour, minute, play } from "../world.ts";
import { Books, registry } from "./books.ts";

const kinds = ["object", "machine"] as const;
const ids = ["n1", "n2", "n3"];
const down = Object.assign(new Error("Network connection lost."), { retryable: true });

const causes = {
  "two nodes down": "no_majority",
  "all nodes down": "no_majority",
  "failing migration": "start_failed",
  "failing setup": "start_failed",
} as const;

test.for(kinds.flatMap((kind) => [1, 2].map((seed) => ({ kind, seed }))))(
  "a failed call shows within a minute, and a successful one ends its finding within a minute: $kind, seed $seed",
  ({ kind, seed }) =>
    play(new Books(kind, { seed }), async (books) => {
      const random = new Random(seed, "faults");
      const shuffled = <Item>(items: readonly Item[]): Item[] =>
        items
          .map((item) => ({ item, rank: random.next() }))
          .toSorted((one, other) => one.rank - other.rank)
          .map(({ item }) => item);
      const names = ["a", "b", "c"];
      const placeIn = (some: string[], text?: string) => Promise.all(some.map((name) => books.place(name, text)));
      const loseReports = (count: number): void => {
        let left = count;
        books.refuse = (callee) => (callee === registry && (left -= 1) >= 0 ? down : undefined);
      };
      expect(await placeIn(names)).not.toContain(false);
      for (const [cause, code] of shuffled(Object.entries(causes))) {
        await books.sleep(random.next() < 0.5 ? 3000 : 3 * minute);
        const hit = shuffled(names).slice(random.next() * names.length);
        if (cause === "failing migration" || cause === "failing setup") books.release(cause);
        else {
          const lost = shuffled(ids).slice(cause === "two nodes down" ? 1 : 0);
          books.stop(...hit.flatMap((name) => lost.map((id) => `${name}/${id}`)));
        }
        loseReports(Math.floor(3 * random.next()));
        expect(await placeIn(hit)).not.toContain(true);
        await books.sleep(50_000);
        const named = hit.map((name) => `BOOK/${name} ${code}`);
        const found = await books.findings();
        expect(found).toEqual(expect.arrayContaining(named));
        // An object that was awake has tried its migration without a call.
        expect(found.filter((one) => !named.includes(one) && !one.endsWith("start_failed"))).toEqual([]);
        books.heal();
        if (code === "start_failed") books.release("sound");
        loseReports(Math.floor(2 * random.next()));
        expect(await placeIn(names)).not.toContain(false);
        await books.sleep(50_000);
        // The list asks no node, so the leaders themselves have ended the findings.
        expect((await books.list("?failing=true")).groups).toEqual([]);
        expect(await placeIn(hit, "invalid")).not.toContain(true);
        await books.sleep(3000);
        expect(await books.health()).toMatchObject({ level: "ok", summary: "All 3 groups are healthy." });
      }
    }),
);

test.for(kinds)(
  "the report, the metrics and readyz name a group of kind %s that does not start, with its cause",
  (kind) =>
    play(new Books(kind), async (books) => {
      await books.place("acme");
      expect((await books.get("/v1/groups/BOOK%2Facme/readyz")).status).toBe(200);
      books.release("failing migration");
      await books.place("acme");
      await books.sleep(5 * minute);
      const { summary, findings, bindings } = await books.health();
      expect(summary).toBe("1 of 1 group needs attention.");
      expect(findings).toMatchObject([{ group: "BOOK/acme", text: expect.stringContaining("orderz") as unknown }]);
      expect(bindings).toEqual([{ binding: "BOOK", kind, groups: 1, failing: 1 }]);
      const { text } = await books.get("/v1/deployment/metrics");
      expect(text).toContain('durable_raft_finding{group="BOOK/acme",code="start_failed",level="critical"} 1');
      expect(text).toContain('durable_raft_class_groups_failing{binding="BOOK",code="start_failed"} 1');
      expect((await books.get("/v1/groups/BOOK%2Facme/readyz")).status).toBe(503);
      expect((await books.get("/readyz")).status).toBe(503);
      // The rollback ends the finding of a group that no caller uses any more.
      books.release("sound");
      expect(await books.findings()).toEqual([]);
      expect((await books.get("/readyz")).status).toBe(200);
    }),
);

test.for(kinds)("a full group of kind %s is named until its limit is raised", (kind) =>
  play(new Books(kind, { vars: { RAFT_STORE: { maxBytes: 4_000_000 } } }), async (books) => {
    while (await books.place("acme", "x".repeat(40_000)));
    await books.sleep(minute);
    expect(await books.findings()).toEqual([expect.stringMatching(/^BOOK\/acme store_(nearly_)?full$/)]);
    books.variables["RAFT_STORE"] = { maxBytes: 40_000_000 };
    books.updateObjects("immediate");
    expect(await books.place("acme")).toBe(true);
    await books.sleep(3000);
    expect((await books.list("?failing=true")).groups).toEqual([]);
  }),
);

test.for(kinds)("checks and lists call no idle group of kind %s, and an idle group calls nothing", (kind) =>
  play(new Books(kind), async (books) => {
    for (let calls = 0; calls < 20; calls += 1) await books.place("acme");
    await books.sleep(5 * minute);
    expect(books.callees.splice(0).filter((callee) => callee === registry)).toHaveLength(1);
    // The group wakes once, to delete its results and its log.
    await books.sleep(33 * 24 * hour);
    books.callees.splice(0);
    await books.sleep(100 * 24 * hour);
    expect(books.callees).toEqual([]);
    expect((await books.health("?fresh=true")).groups).toMatchObject([{ group: "BOOK/acme", level: "ok" }]);
    expect((await books.list()).groups).toMatchObject([{ group: "BOOK/acme", level: "ok" }]);
    expect(books.callees).toEqual([registry, registry]);
  }),
);

/** Returns the calls of one isolate whose calls to so many groups have failed, and those of the next check. */
function failMany(count: number) {
  return play(new Books("machine"), async (books) => {
    books.refuse = (callee) => (callee === registry ? undefined : down);
    await books.request(async (env, nodes) => {
      const reports = new FailureReports(askMonitor);
      const error = new ApiError("unavailable", "No node responds.");
      for (let at = 0; at < 2 * count; at += 1) {
        reports.ended(groupTarget({ ...env, RAFT_NODE: nodes }, `book-${at % count}`), error, () => false);
      }
    });
    await books.sleep(25_000);
    const reports = books.callees.splice(0).length;
    const health = await books.health();
    const calls = books.callees.splice(0).length;
    const listed = new Set<string>();
    for (let query: string | null = ""; query !== null;) {
      const { groups, next } = await books.list(`?limit=1000${query}`);
      for (const { group } of groups) listed.add(group);
      query = next === null ? null : `&after=${next}`;
    }
    return { reports, health, calls, listed: listed.size, listCalls: books.callees.length };
  });
}

test("a check makes as many calls with 10,000 failing groups as with 100, counts them all and names some", async () => {
  const [few, many] = [await failMany(100), await failMany(10_000)];
  expect(many.calls).toBe(few.calls);
  expect(many).toMatchObject({ reports: 21, listed: 10_000, listCalls: 10 });
  expect(many.health).toMatchObject({ level: "critical", summary: "10,000 of 10,000 groups need attention." });
  expect(many.health.groups).toHaveLength(50);
  expect(many.health.findings.at(-1)?.text).toContain("BOOK has 10,000 groups with the finding no_majority");
});

test("a group serves as quickly while its registry hangs, health is not ok, and the next use registers the group", async () => {
  const firstCall = (hangs: boolean) =>
    play(new Books("object"), async (books) => {
      if (hangs) books.object(registry).suspend();
      const tookMs = await books.timed(async () => expect(await books.place("acme")).toBe(true));
      await books.sleep(5 * minute);
      expect(await books.findings()).toEqual(hangs ? ["deployment monitor_down"] : []);
      expect((await books.list()).missing).toEqual(hangs ? ["BOOK"] : []);
      books.heal();
      await books.place("acme");
      await books.sleep(3000);
      expect((await books.list()).groups).toHaveLength(1);
      return tookMs;
    });
  expect(await firstCall(true)).toBeCloseTo(await firstCall(false), -1);
});

const clusterPath = "/v1/groups/BOOK%2Facme/cluster";

/** Expects that the finding ends within a minute, without a call of the application. */
async function expectEnd(books: Books): Promise<void> {
  books.heal();
  await books.sleep(50_000);
  expect(await books.health()).toMatchObject({ level: "ok", findings: [], bindings: [{ groups: 1, failing: 0 }] });
  expect(await books.place("acme")).toBe(true);
}

test.for([1, 2])("a state machine in dispute is named within a minute, until it is settled (seed %i)", (seed) =>
  play(new Books("machine", { seed, mayDiffer: true }), async (books) => {
    await books.place("acme");
    await books.sleep(minute);
    for (const id of ["n2", "n3"]) books.object(`acme/${id}`).sql.exec("UPDATE orders SET text = ?", id);
    for (let calls = 0; calls < 100 && (await books.place("acme")); calls += 1) await books.sleep(200);
    for (const waitMs of [3000, hour]) {
      await books.sleep(waitMs);
      expect(await books.findings()).toContain("BOOK/acme data_disputed");
      expect(await books.health()).toMatchObject({ groups: [{ available: false }] });
    }
    expect(await books.post(`${clusterPath}/settle`, { node: "n2" })).toMatchObject({ status: 200 });
    await expectEnd(books);
  }),
);

test.for(["a skip", "a deploy"])(
  "a state machine that has stopped at an entry is named within a minute, until %s",
  (remedy) =>
    play(new Books("machine", { mayDiffer: true }), async (books) => {
      await books.place("acme");
      const leader = `acme/${books.leader("acme")}`;
      const followers = ids.map((id) => `acme/${id}`).filter((name) => name !== leader);
      // An exception of `apply` itself would be the command's result.
      const onStatement = (text: string): void => {
        if (text === "SELECT 'poison'") throw new Error("This order is poisoned: SQLITE_IOERR");
      };
      for (const object of followers.map((name) => books.object(name))) {
        Object.assign(object, { onStatement, onAbort: () => object.crash() });
      }
      books.release("failing apply", followers);
      expect(await books.place("acme", "poison")).toBe(true);
      if (remedy === "a skip") books.stop(leader);
      await books.sleep(20_000);
      expect(await books.place("acme")).toBe(false);
      await books.sleep(3000);
      const { findings } = await books.health();
      const stopped = findings.find(({ code }) => code === "node_paused");
      expect(stopped).toMatchObject({ group: "BOOK/acme", text: expect.stringContaining("poisoned") as unknown });
      const entry = Number(/--group BOOK\/acme skip (\d+)/.exec(JSON.stringify(stopped))?.[1]);
      const { status, text } = await books.post(`${clusterPath}/skip`, { entry });
      // A leader that has applied the entry keeps it from being skipped.
      expect(`${status} ${text}`).toMatch(remedy === "a skip" ? /^200 / : /^409 .*applied/s);
      if (remedy === "a deploy") books.release("sound");
      await expectEnd(books);
    }),
);

test.for([3000, 5 * minute])("an idle object whose migration fails calls nothing (idle for %i ms before)", (idleMs) =>
  play(new Books("object"), async (books) => {
    await books.place("acme");
    await books.sleep(idleMs);
    books.release("failing migration");
    expect(await books.place("acme")).toBe(false);
    await books.sleep(2 * minute);
    const { requests } = books.bill();
    await books.sleep(10 * minute);
    expect(books.bill().requests).toBe(requests);
    expect(await books.findings()).toEqual(["BOOK/acme start_failed"]);
    await books.sleep(2 * minute);
    const checked = books.bill().requests;
    await books.sleep(10 * minute);
    expect(books.bill().requests).toBe(checked);
  }),
);

test("a failure that only its caller had is a warning until a check has asked the nodes", () =>
  play(new Books("machine"), async (books) => {
    await books.place("acme");
    const reports = [{ group: "acme", state: "suspect", code: "calls_failed" }] as const;
    await books.sleep(minute);
    await books.request((env, nodes) => askMonitor({ ...env, RAFT_NODE: nodes }, { kind: "reports", reports }));
    expect((await books.list()).groups).toMatchObject([{ level: "warning", code: "calls_failed" }]);
    expect(await books.findings()).toEqual([]);
    expect((await books.list()).groups).toMatchObject([{ level: "ok" }]);
  }));

test("a deleted group leaves the list, and its finding ends", () =>
  play(new Books("machine"), async (books) => {
    await Promise.all([books.place("acme"), books.place("other")]);
    books.stop("acme/n1", "acme/n2");
    await books.place("acme");
    books.heal();
    await books.request((env, nodes) => raftGroup(nodes, "acme", { env }).$admin.delete());
    await books.sleep(3000);
    expect((await books.list()).groups).toMatchObject([{ group: "BOOK/other" }]);
    expect(await books.health()).toMatchObject({ level: "ok", bindings: [{ groups: 1, failing: 0 }] });
  }));

test("a class whose constructor throws in every object is critical", () =>
  play(new Books("object"), async (books) => {
    books.refuse = () => Object.assign(new Error("typo"), { remote: true });
    const text = "No object of BOOK starts: Error: typo";
    expect((await books.health()).findings).toMatchObject([{ code: "start_failed", level: "critical", text }]);
  }));

test("health starts no object of an ordinary class, and warns while it can't tell which binding is replicated", () =>
  play(new Books("object"), async (books) => {
    const start = vi.fn(() => Promise.reject(new Error("not a node")));
    books.others = { PLAIN: new PlainNamespace(start) };
    await books.place("acme");
    await books.sleep(3000);
    expect(await books.findings()).toEqual(["deployment groups_unchecked"]);
    books.variables["RAFT_CLASSES"] = ["BOOK"];
    expect(await books.health()).toMatchObject({ level: "ok", groups: [{ group: "BOOK/acme" }] });
    expect(start).not.toHaveBeenCalled();
  }));

test("with a state machine as RAFT_NODE, health, readyz and the trigger create no group of the store", () =>
  play(new Books("machine", { binding: "RAFT_NODE" }), async (books) => {
    const statusOf = async (path: string): Promise<number> => (await books.get(path)).status;
    await books.place("acme");
    await books.sleep(3000);
    expect(await statusOf("/v1/groups/acme/readyz")).toBe(200);
    expect(await statusOf("/v1/groups/mistyped/readyz")).toBe(404);
    expect(await statusOf("/readyz")).toBe(200);
    expect((await books.health()).groups).toMatchObject([{ group: "acme", level: "ok" }]);
    await books.runCron();
    books.stop("acme/n1", "acme/n2");
    expect(await statusOf("/v1/groups/acme/readyz")).toBe(503);
    await books.place("acme");
    await books.sleep(3000);
    expect(await books.findings()).toEqual(["acme no_majority"]);
    expect(await statusOf("/readyz")).toBe(503);
    books.stop(registry);
    expect(await books.findings()).toEqual(["deployment monitor_down"]);
    await books.runCron();
    for (const group of ["_system", "default", "mistyped"]) expect(books.holders(group)).toEqual([]);
  }));

test.for(kinds)("the webhook gets each change of a group of kind %s once", (kind) =>
  play(new Books(kind, { vars: { RAFT_ALERT_WEBHOOK: "https://hooks.invalid/1" } }), async (books) => {
    const posts: string[] = [];
    using _ = vi.spyOn(globalThis, "fetch").mockImplementation((_url, init) => {
      posts.push((JSON.parse(init?.body as string) as { text: string }).text);
      return Promise.resolve(new Response("ok"));
    });
    const trigger = async (): Promise<string[]> => {
      await books.sleep(3000);
      await books.runCron();
      return posts.splice(0);
    };
    await books.place("acme");
    expect(await trigger()).toEqual([]);
    books.stop("acme/n1", "acme/n2");
    await books.place("acme");
    expect(await trigger()).toEqual([expect.stringContaining("CRITICAL, group BOOK/acme: n1 and n2 do not respond")]);
    expect(await trigger()).toEqual([]);
    books.heal();
    await books.place("acme");
    expect(await trigger()).toEqual([expect.stringContaining("OK, group BOOK/acme")]);
    expect(await trigger()).toEqual([]);
  }),
);

test("the election after a deploy is no finding", () =>
  monitored({}, async (operator) => {
    for (const restarted of [ids, ids.slice(0, 1), ids]) {
      await operator.write();
      await operator.health();
      for (const id of restarted) operator.world.object(`default/${id}`).restart();
      expect((await operator.health()).findings).toEqual([]);
    }
  }));
