/** Tests the repair of a group in virtual time, with the timing and the half hour of a deployment. */

import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { Random } from "../core/random.ts";
import { extent } from "../../harness/extent.ts";
import type { RepairAudit } from "./repair-audit.ts";
import { drawRepairPlot } from "./repair-plot.ts";
import type { Reply } from "./record.ts";
import { run } from "./run.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

const minuteMs = 60_000;

test("a repair keeps its promises while leaders fail and an operator changes the members", async () => {
  for (let seed = 1; seed <= extent({ share: 1, all: 40 }); seed += 1) {
    expect((await run(seed, { plot: drawRepairPlot(new Random(seed, "repairs")) })).failure).toBeNull();
  }
});

describe("a group of three", () => {
  let system: SimulatedSystem;
  let faults: RepairAudit;
  /** The field `repair` of each log line. */
  let logged: string[];

  beforeEach(async () => {
    const nodes = ["weur", "enam", "eeur"].map(
      (locationHint, at) => ({ id: `n${at + 1}`, role: "voter", locationHint }) as const,
    );
    const timing = {
      ...deployedProtocol,
      heartbeatMs: 1000,
      electionMinMs: 2500,
      electionMaxMs: 5000,
      idleAfterMs: 5000,
    };
    const repair = { afterMs: 30 * minuteMs, spareRegions: ["weur", "wnam"] };
    logged = [];
    const trace = new TraceHash((_, __, line) => logged.push(...(/"repair":"(\w+)"/.exec(line)?.slice(1) ?? [])));
    system = new SimulatedSystem({ ...drawSettings(1), members: nodes, grown: [], timing, repair }, trace);
    faults = system.repairs!;
    await ask("PUT", "kv/a", { kept: true });
    await system.pass(minuteMs);
  });

  afterEach(() => system.close());

  /** Each request meets an isolate that knows only the first members. */
  async function ask(method: string, path: string, body?: object): Promise<Reply> {
    system.newIsolate();
    const client = system.clientOf(system.deployment.isolates.length - 1);
    const asked = client.ask({ kind: "other" }, method, `${path}?timeout=30s`, body && { body: JSON.stringify(body) });
    await system.until(begin(asked), minuteMs);
    return (await asked)!;
  }

  async function members(group = ""): Promise<string> {
    const listed = (await ask("GET", `${group}cluster/members`)).body["members"] as { id: string; role: string }[];
    return listed.map(({ id, role }) => (role === "voter" ? id : `(${id})`)).join(" ");
  }

  /** One request lets the group notice a fault. */
  async function useAndWait(minutes: number): Promise<void> {
    expect((await ask("GET", "kv/a")).body).toEqual({ kept: true });
    await system.pass(minutes * minuteMs);
  }

  async function countRequests(minutes: number): Promise<number> {
    const count = (): number => [...system.deployment.objects.values()].reduce((sum, one) => sum + one.requests, 0);
    const before = count();
    await system.pass(minutes * minuteMs);
    return count() - before;
  }

  function wipe(id: string): void {
    faults.wiped.add(id);
    system.deployment.object(id).wipe();
  }

  test("costs nothing while it is idle and healthy", async () => {
    expect([await countRequests(600), logged]).toEqual([0, []]);
  });

  test("replaces each lost storage at once, also those of its new nodes, and is still found", async () => {
    for (const id of ["n1", "n2", "n3", "r1-weur"]) {
      wipe(id);
      await useAndWait(1);
    }
    expect(await members()).toBe("r2-enam r3-eeur r4-weur");
    await useAndWait(1);
    expect(await countRequests(600)).toBe(0);
  });

  test("is not founded again by replaced nodes that return without their storage", async () => {
    for (const id of ["n1", "n2", "n3"]) {
      faults.dead.add(id);
      await useAndWait(32);
    }
    for (const id of ["n1", "n2"]) {
      wipe(id);
      faults.dead.delete(id);
    }
    await useAndWait(1);
    expect(await members()).toBe("r1-weur r2-enam r3-eeur");
  });

  test("is not founded again by two nodes that lose their storage after the third was replaced", async () => {
    wipe("n1");
    await useAndWait(2);
    for (const id of ["n2", "n3"]) wipe(id);
    expect((await ask("GET", "kv/a")).status).toBe(503);
  });

  test("replaces an unreachable node after half an hour, without a request and although all nodes restart", async () => {
    faults.dead.add("n2");
    await useAndWait(15);
    for (const id of system.ids) system.deployment.object(id).crash();
    await system.pass(14 * minuteMs);
    expect(logged).toEqual(["missing"]);
    await system.pass(3 * minuteMs);
    expect(logged).toEqual(["missing", "begun", "added", "swapped", "finished"]);
    expect(await members()).toBe("n1 n3 r1-enam");
  });

  test("keeps a node that returns in time", async () => {
    faults.dead.add("n2");
    await useAndWait(15);
    faults.endFaults();
    await system.pass(60 * minuteMs);
    expect([logged, await countRequests(600)]).toEqual([["missing", "back"], 0]);
  });

  test("changes nothing while it has no majority, and continues without a request when that returns", async () => {
    faults.dead.add("n2");
    await useAndWait(1);
    faults.dead.add("n3");
    await system.pass(31 * minuteMs);
    expect(logged).toEqual(["missing"]);
    faults.dead.delete("n3");
    await system.pass(2 * minuteMs);
    expect(logged.at(-1)).toBe("finished");
  });

  test("leaves a sick region for a spare one without a voter, and so does the system group", async () => {
    faults.sickRegions.add("enam");
    await members("groups/_system/");
    await useAndWait(45);
    expect([await members(), await members("groups/_system/")]).toEqual(["n1 n3 r2-wnam", "n1 n3 r2-wnam"]);
    expect(system.deployment.hints.get("default/r2-wnam")).toBe("wnam");
  });

  test("becomes idle again after a replaced node has returned, even if that node does not know the leader", async () => {
    faults.dead.add("n2");
    await useAndWait(32);
    expect((await ask("POST", "cluster/transfer", { to: "r1-enam" })).status).toBe(200);
    faults.endFaults();
    system.node("n2")!.driver.wakeGroup(system.node("n2")!.driver.raft.leader, system.node("n2")!.nowMs());
    await useAndWait(2);
    expect([system.node("n2")?.membership.status, await countRequests(10)]).toEqual(["removed", 0]);
  });

  test("lets an operator exchange the leader for a learner that is as up to date as the voters", async () => {
    await ask("POST", "cluster/members", { id: "a", role: "learner" });
    await system.pass(2000);
    const changes = [{ promote: "a" }, { remove: system.leader }];
    expect((await ask("POST", "cluster/members", { changes })).status).toBe(200);
  });

  test("waits again after an operator's change, and keeps its progress when the settings change", async () => {
    faults.dead.add("n2");
    await useAndWait(20);
    await ask("POST", "cluster/members", { id: "n4", role: "learner" });
    await system.pass(20 * minuteMs);
    expect((await ask("PUT", "groups/default", { keep_revisions: 7 })).status).toBe(200);
    expect(logged).toEqual(["missing", "held"]);
    await system.pass(12 * minuteMs);
    expect(await members()).toBe("n1 n3 (n4) r1-enam");
    expect((await ask("GET", "groups/default")).body["keep_revisions"]).toBe(7);
  });

  test("does not add the former members' successors after a recovery", async () => {
    faults.dead.add("n2");
    await useAndWait(1);
    faults.dead.add("n3");
    expect((await ask("POST", "cluster/recover", { node: "n1", confirm: recoveryConfirmation })).status).toBe(200);
    await system.pass(35 * minuteMs);
    expect([logged, await members()]).toEqual([["missing", "held"], "n1"]);
  });
});
