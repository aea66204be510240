/** Runs `raftctl check` against a sound deployment, and against one that is broken in each way that it looks for. */

import { describe, expect, test } from "vitest";
import { renderCheckPage } from "../../../src/tools/cli/check/page.ts";
import type { CheckReport, VerdictId } from "../../../src/tools/cli/check/verdict.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { isLong } from "../../harness/extent.ts";
import * as broken from "./check-defects.ts";
import { apiToken, CheckedSystem, scratchName } from "./checked-deployment.ts";

const hourMs = 3_600_000;
const idsWith = ({ checks }: CheckReport, wanted: string): VerdictId[] =>
  checks.filter(({ status }) => status === wanted).map(({ id }) => id);
const verdictOf = ({ checks }: CheckReport, wanted: VerdictId) => checks.find(({ id }) => id === wanted);

/** Ends a check after the step that a test is about. */
function until(last: VerdictId) {
  const end = new AbortController();
  return { signal: end.signal, onVerdict: ({ id }: { id: VerdictId }) => id === last && end.abort() };
}

test("a sound deployment passes within two minutes, keeps nothing, and wakes or restarts no other group", async () => {
  const deployment = new CheckedSystem();
  await deployment.ask("PUT", "/v1/groups/shop", {});
  await deployment.fireTrigger();
  await deployment.system.pass(60_000);
  const { objects } = deployment.system.deployment;
  const stateOfOthers = (laterLoads = 0): unknown[] =>
    [...objects]
      .filter(([name]) => !name.startsWith(scratchName) && !name.startsWith("_system/"))
      .map(([name, { node }]) => [
        name,
        (node?.stored.incarnation ?? NaN) + laterLoads,
        node?.driver.raft.term,
        node?.driver.raft.quiescent,
      ]);
  // The call for its status loads each node into memory once.
  const before = stateOfOthers(1);
  const outside = new Set<string>();
  const failingOnce = new Set(["probe", "restart", "transfer", "readyz"]);
  deployment.proxy = async (url, init, forward) => {
    const { pathname } = new URL(url);
    if (failingOnce.delete(pathname.split("/").at(-1) ?? "")) return broken.refusal(503, "unavailable");
    if (!pathname.startsWith(`/v1/groups/${scratchName}`)) outside.add(`${init.method} ${pathname}`);
    return await broken.inDataCenters((id) => id.toUpperCase())(url, init, forward);
  };
  const incarnations = new Set<number | undefined>();
  const onProgress = () => void incarnations.add(objects.get(`${scratchName}/n1`)?.node?.stored.incarnation);
  const report = await deployment.check({ onProgress });
  expect(report.checks.filter(({ advice }) => advice !== undefined)).toEqual([]);
  expect([report.result, idsWith(report, "skipped")]).toEqual(["passed", ["websockets"]]);
  expect(idsWith(report, "passed")).toHaveLength(19);
  expect(verdictOf(report, "calls")?.detail).toContain("8 of 8 from two events of one object");
  expect(report.faults.map(({ fault }) => fault[0]).join("")).toBe("trrtr");
  expect([...incarnations].filter(Boolean).length).toBeGreaterThan(1);
  expect(report.duration_ms).toBeLessThan(120_000);
  expect(stateOfOthers()).toEqual(before);
  expect([...outside]).toEqual([
    "GET /v1/groups",
    "GET /v1/tokens",
    "GET /v1/deployment/health",
    "GET /v1/groups/_system/backups",
    "GET /v1/groups/_system/kv",
  ]);
  expect(await deployment.leftovers()).toEqual([]);
});

describe("the check fails", () => {
  test("at each step that has a defect, and says what to do", async () => {
    const deployment = new CheckedSystem();
    deployment.proxy = broken.inSeries(broken.defects.map(([, , create]) => create()));
    deployment.system.deployment.object(`${scratchName}/n3`).skewMs = -5000;
    // No trigger backs up this change.
    await deployment.ask("PUT", "/v1/groups/shop", {});
    await deployment.system.pass(26 * hourMs);
    const report = await deployment.check();
    const expected = [...broken.defects.map(([, id]) => id), "clocks", "trigger"];
    expect([report.result, idsWith(report, "failed").toSorted()]).toEqual(["failed", expected.toSorted()]);
    for (const id of idsWith(report, "failed")) expect(verdictOf(report, id)?.advice).toMatch(/\.$/);
    expect(verdictOf(report, "clocks")?.detail).toContain("n3");
    expect(await deployment.leftovers()).toEqual([]);
  });

  test("with lease reads, without a bucket, and if transfers have no effect or a lock is lost", async () => {
    const deployment = new CheckedSystem({ RAFT_BACKUPS: undefined } as unknown as Env, {
      leaseReads: true,
      keepLeader: false,
    });
    deployment.proxy = broken.inSeries([
      broken.hidingDepartures,
      broken.changingRuntime,
      ...broken.otherDefects.map(([, , create]) => create()),
    ]);
    const report = await deployment.check();
    expect(idsWith(report, "failed")).toEqual(["clocks", "faults", "lock"]);
    expect(idsWith(report, "warning")).toEqual(["data_centers", "runtime", "disconnects"]);
  });

  test.each([...broken.defects, ...broken.otherDefects, broken.failingRestart])("if %s", async (_, id, create) => {
    const deployment = new CheckedSystem();
    deployment.proxy = create();
    expect(idsWith(await deployment.check(until(id)), "failed")).toEqual([id]);
    expect(await deployment.leftovers()).toEqual([]);
  });

  test("if a node is down", async () => {
    const deployment = new CheckedSystem();
    deployment.system.deployment.object(`${scratchName}/n3`).isDown = true;
    const { status, evidence } = verdictOf(await deployment.check(until("nodes")), "nodes") ?? {};
    expect([status, evidence]).toEqual(["failed", [expect.stringContaining("n3")]]);
  });

  test("if another group can't serve, though it was last seen idle and well, and warns of one missing node", async () => {
    const deployment = new CheckedSystem();
    await deployment.ask("PUT", "/v1/groups/customer", {});
    await deployment.ask("GET", "/v1/deployment/health");
    await deployment.system.pass(60_000);
    await deployment.ask("GET", "/v1/deployment/health");
    const checkWithout = (node: string, group: string): Promise<CheckReport> => {
      deployment.system.deployment.object(`customer/${node}`).isDown = true;
      return deployment.check({ ...until("health"), group });
    };
    expect(verdictOf(await checkWithout("n1", `${scratchName}-1`), "health")?.status).toBe("warning");
    const report = await checkWithout("n2", `${scratchName}-2`);
    expect([report.result, idsWith(report, "failed")]).toEqual(["failed", ["health"]]);
    expect(verdictOf(report, "health")?.detail).toContain("no_majority");
    expect(JSON.stringify(report)).not.toContain("customer");
  });

  test("if alarms are late", async () => {
    const deployment = new CheckedSystem();
    const onProgress = (text: string): void => {
      for (const [name, object] of deployment.system.deployment.objects) {
        if (name.startsWith(scratchName) && text.startsWith("Clocks")) object.alarmLagMs = 60_000;
      }
    };
    expect(idsWith(await deployment.check({ ...until("alarms"), onProgress }), "failed")).toEqual(["alarms"]);
  });

  test("if a redirect leads to an open deployment", async () => {
    const deployment = new CheckedSystem();
    deployment.proxy = async (url, init, forward) =>
      init.redirect === "manual" && url.startsWith("https://raft.test/")
        ? new Response(null, { status: 308, headers: { location: url.replace("raft.test", "www.raft.test") } })
        : await broken.addingToken(url, init, forward);
    expect(verdictOf(await deployment.check(until("closed")), "closed")?.detail).toMatch(/^12 of 12 .* served/);
  });

  test("within two minutes if the deployment hangs, and names the group that remains", async () => {
    const deployment = new CheckedSystem();
    const hang = (): void => {
      deployment.proxy = (_, { signal }) =>
        new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(new Error("aborted"))));
    };
    const report = await deployment.check({ onVerdict: hang });
    expect([report.result, report.duration_ms < 120_000]).toEqual(["failed", true]);
    expect(verdictOf(report, "cleanup")?.advice).toContain(`raftctl group delete ${scratchName} --yes`);
  });
});

test("an old backup does not prove that the trigger still fires", async () => {
  const deployment = new CheckedSystem();
  await deployment.ask("PUT", "/v1/groups/shop", {});
  await deployment.fireTrigger();
  await deployment.system.pass(26 * hourMs);
  const first = await deployment.check({ ...until("trigger"), group: `${scratchName}-1` });
  await deployment.fireTrigger();
  const second = await deployment.check(until("trigger"));
  expect([first, second].map((report) => verdictOf(report, "trigger")?.status)).toEqual(["warning", "passed"]);
});

test("a soak repeats its rounds, and an open cluster on this machine skips what does not apply", async () => {
  const deployment = new CheckedSystem({ API_TOKEN: "" }, { leaseReads: true, keepLeader: false });
  const report = await deployment.check({ soakMs: 6000 }, { url: "http://localhost", token: "" });
  expect([report.result, idsWith(report, "warning")]).toEqual(["passed", []]);
  expect(idsWith(report, "skipped")).toEqual(["closed", "data_centers", "websockets", "trigger"]);
  expect(report.faults.length).toBeGreaterThan(5);
});

test.each(["Scratch group", ...(isLong ? ["Clients that leave", "Backup", "fault 2", "fault 5"] : [])])(
  "an interruption at %j leaves nothing",
  async (moment) => {
    const deployment = new CheckedSystem();
    const end = new AbortController();
    const onProgress = (text: string) => void (text.includes(moment) && setTimeout(() => end.abort(), 70));
    const report = await deployment.check({ signal: end.signal, onProgress });
    expect([report.result, verdictOf(report, "cleanup")?.status]).toEqual(["interrupted", "passed"]);
    await deployment.system.pass(30_000);
    expect(await deployment.leftovers()).toEqual([]);
  },
);

test("the report has no secret, and the page escapes what the server has sent", async () => {
  const deployment = new CheckedSystem();
  deployment.proxy = broken.refusing("/probe", () =>
    broken.refusal(400, "invalid_body", `<script>${apiToken}</script>`),
  );
  const report = await deployment.check(until("nodes"));
  const page = renderCheckPage(report);
  expect(page).toContain("&#60;script&#62;[secret]");
  expect(page + JSON.stringify(report)).not.toContain(apiToken);
  expect(page).not.toMatch(/<script|src=|href=/);
});

test("only members are probed or restarted, and only scratch groups lose their backups", async () => {
  const deployment = new CheckedSystem();
  const codeOf = async (method: string, path: string, body?: object) =>
    ((await deployment.ask(method, path, body))["error"] as { code: string } | undefined)?.code;
  await deployment.ask("POST", "/v1/backups");
  expect(await codeOf("DELETE", "/v1/scratch-backups")).toBe("invalid_group");
  expect((await deployment.ask("GET", "/v1/backups"))["backups"]).toHaveLength(1);
  expect(await codeOf("POST", "/v1/cluster/members/n9/restart")).toBe("unknown_node");
  expect(await codeOf("POST", "/v1/cluster/members/n1/probe", { node: "n2" })).toBe("invalid_body");
  expect(deployment.system.deployment.objects.has("default/n9")).toBe(false);
  // Crashes in a row would pause the node.
  for (let count = 0; count < 6; count += 1) await deployment.ask("POST", "/v1/cluster/members/n1/restart");
  expect([deployment.system.node("n1")?.stored.incarnation, deployment.system.node("n1")?.isPaused]).toEqual([
    7,
    false,
  ]);
});

test.each([false, true])("without a bucket the backup is skipped, with advice unless free (%s)", async (isFree) => {
  const deployment = new CheckedSystem({ RAFT_BACKUPS: undefined } as unknown as Env);
  const { status, detail, advice } = verdictOf(await deployment.check({ ...until("backup"), isFree }), "backup") ?? {};
  expect([status, detail, advice === undefined]).toEqual(["skipped", expect.stringContaining("no bucket"), isFree]);
});
