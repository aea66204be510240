/** Tests that each view of the console notices an outage, a healing and a stopped server, or says since when it has not looked. */

import type { Locator, Page, Request } from "playwright-core";
import { describe, expect, test } from "vitest";
import { connect, type GroupState, RaftAdmin, type RaftClient } from "../../../../src/client/index.ts";
import { calmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { patience } from "../patience.ts";
import { consolePages, isBrowserMissing } from "./pages.ts";

const pages = consolePages({
  entry: "test/runtime/workers/live-worker.ts",
  objects: { DURABLE_RAFT_PLAIN_OBJECT: "PlainObject" },
  // A group that becomes idle by itself would make the tests depend on the speed of the machine.
  variables: { RAFT_TIMINGS: { laptop: { ...calmTiming, idleAfterMs: 600_000 } } },
});
const { open } = pages;

const statusPath = /\/v1\/.*cluster(\?|$)/;
const recovery = "restarts the group from a survivor";

async function start(group: string): Promise<{ raft: RaftClient; admin: RaftAdmin }> {
  const raft = connect({ url: pages.cluster.url.origin, group });
  await raft.put("key", "1");
  return { raft, admin: new RaftAdmin(raft) };
}

async function setFault(group: string, nodes: readonly string[], fault: string | null): Promise<void> {
  for (const node of nodes) {
    const address = new URL(`/_durable-raft/nodes/${group}/${node}`, pages.cluster.url);
    await fetch(address, { method: "POST", body: JSON.stringify({ fault }) });
  }
}

async function takeLock(group: string, name: string, query = ""): Promise<number> {
  const address = new URL(`/v1/groups/${group}/locks/${name}?ttl=1h${query}`, pages.cluster.url);
  const response = await fetch(address, { method: "POST", body: "ada" });
  return (await response.json<{ token: number }>()).token;
}

/** Controls the page's time, and reports the group as idle. */
async function asIdle(page: Page): Promise<void> {
  await page.clock.install();
  await page.route(statusPath, async (route) => {
    const response = await fetch(route.request().url());
    await route.fulfill({
      json: { ...(await response.json<GroupState>()), quiescent: true, last_request_ms: undefined },
    });
  });
}

async function stopServer(page: Page): Promise<() => Promise<void>> {
  const all = /\/(v1|_durable-raft)\//;
  await page.route(all, (route) => route.abort("connectionrefused"));
  return () => page.unroute(all);
}

/** Skips the page's pauses until the element appears, or the condition holds. Requests in flight get their real time. */
async function skipUntil(page: Page, goal: Locator | (() => boolean)): Promise<void> {
  const inFlight = new Set<Request>();
  page.on("request", (request) => inFlight.add(request));
  page.on("requestfinished", (request) => inFlight.delete(request));
  page.on("requestfailed", (request) => inFlight.delete(request));
  const isReached = async (): Promise<boolean> => {
    if (inFlight.size === 0) await page.clock.fastForward(3000);
    return typeof goal === "function" ? goal() : (await goal.count()) > 0;
  };
  await expect.poll(isReached, patience).toBe(true);
}

function recordRequests(page: Page): string[] {
  const paths: string[] = [];
  page.on("request", (request) => paths.push(new URL(request.url()).pathname));
  return paths;
}

const heading = (page: Page, name: string | RegExp): Locator => page.getByRole("heading", { name });

describe.skipIf(isBrowserMissing)("the freshness of the console", () => {
  test.each(["cluster", "overview"])("%s stops looking at an idle group, and says since when", async (view) => {
    await start(`idle-${view}`);
    const page = await open(`#/${view}?group=idle-${view}`, { prepare: asIdle });
    await page.getByText(/Not updated since .*\d:\d\d:\d\d.* stopped looking/).waitFor();
    await page.waitForLoadState("networkidle");
    const requests = recordRequests(page);
    await setFault(`idle-${view}`, ["n2", "n3"], "stopped");
    await page.clock.fastForward(600_000);
    await heading(page, "This group was idle at the last reading").waitFor();
    expect(requests).toEqual([]);
    await page.getByRole("button", { name: "Refresh" }).click();
    await heading(page, "This group is unavailable").waitFor();
    expect(await page.getByText(/is idle|idle until/).count()).toBe(0);
  });

  test.each(["cluster", "overview"])("%s advises a recovery only while it sees the outage", async (view) => {
    const group = `healing-${view}`;
    await start(group);
    await setFault(group, ["n2", "n3"], "stopped");
    const page = await open(`#/${view}?group=${group}`, { prepare: asIdle });
    await page.getByText(recovery).waitFor();
    const restart = await stopServer(page);
    await skipUntil(page, page.getByRole("alert"));
    await page.getByText("No new reading since").waitFor();
    expect(await page.getByText(recovery).count()).toBe(0);
    await setFault(group, ["n2", "n3"], null);
    await restart();
    await skipUntil(page, page.getByText("stopped looking"));
    expect(await page.getByText("no majority").count()).toBe(0);
  });

  test("Cluster withdraws its advice while the server hangs", async () => {
    await start("hanging");
    await setFault("hanging", ["n2", "n3"], "stopped");
    const page = await open("#/cluster?group=hanging", { prepare: (one) => one.clock.install() });
    await page.getByText(recovery).waitFor();
    await page.route(statusPath, () => undefined);
    const unknown = heading(page, "The state of this group is unknown");
    await expect.poll(() => page.clock.fastForward(3000).then(() => unknown.count()), patience).toBe(1);
    expect(await page.getByText(recovery).count()).toBe(0);
  });

  test("Cluster shows why it could not wake a group", async () => {
    await start("asleep");
    const page = await open("#/cluster?group=asleep", { prepare: asIdle });
    await page.route(/readyz/, (route) => route.abort("connectionrefused"));
    await page.getByRole("button", { name: "Wake it" }).click();
    expect(await page.getByRole("alert").textContent()).toMatch(/reach|respond/);
  });

  test("Cluster names the nodes that are cut off, and invents no term if all are down", async () => {
    await start("apart");
    await setFault("apart", ["n2", "n3"], "cut");
    const page = await open("#/cluster?group=apart");
    await page.getByText(/too few votes from the others: .*n2, n3/).waitFor();
    await setFault("apart", ["n1", "n2", "n3"], "stopped");
    await page.getByText("No node responds.").waitFor();
    expect(await page.getByText("term 0").count()).toBe(0);
  });

  test("Remove counts a node that has failed since the page last looked", async () => {
    await start("frail");
    const page = await open("#/cluster?group=frail", { prepare: asIdle });
    await heading(page, "This group is idle").waitFor();
    await setFault("frail", ["n3"], "stopped");
    await page.getByRole("button", { name: "Remove n2" }).click();
    await page
      .getByText("1 of them down, the group has no majority and can't write. It currently tolerates no")
      .waitFor();
    await page.getByRole("button", { name: "Cancel" }).click();
    await page.getByRole("button", { name: "Remove n3" }).click();
    expect(await page.getByRole("dialog").textContent()).toContain(
      "2 voters the group tolerates no failure, as before.",
    );
  });

  test("Live notices a stopped server and its return", async () => {
    await start("served");
    const page = await open("#/live?group=served");
    await page.getByText("All 3 nodes respond").waitFor();
    const restart = await stopServer(page);
    await heading(page, "The state of this group is unknown").waitFor();
    expect(await page.getByText("All 3 nodes respond").count()).toBe(0);
    await page.getByRole("button", { name: "Stop n1" }).click();
    await page.locator(".controls").getByRole("alert").waitFor();
    await restart();
    await page.getByText("All 3 nodes respond").waitFor();
  });

  test("Live measures an outage that began before it was opened, and Pause keeps the timeline", async () => {
    await start("gap");
    await setFault("gap", ["n2", "n3"], "stopped");
    const page = await open("#/live?group=gap");
    await page.getByRole("img", { name: /^To the group: no response for/ }).waitFor();
    await setFault("gap", ["n2", "n3"], null);
    const lane = page.getByRole("img", { name: /^To the group: longest gap [\d.]+ (s|min)/ });
    await lane.waitFor();
    await page.getByRole("button", { name: "Pause" }).click();
    await page.getByRole("button", { name: "Write", exact: true }).waitFor();
    const hasMarks =
      await page.evaluate(`new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(() => {
      const canvas = document.querySelector(".timeline");
      resolve(canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height).data.some((byte) => byte > 0));
    })))`);
    expect({ hasMarks, lanes: await lane.count() }).toEqual({ hasMarks: true, lanes: 1 });
  });

  test("the tour ignores a stopped node that has left the group", async () => {
    const { admin } = await start("toured");
    const { leader } = await admin.status();
    const gone = leader === "n3" ? "n2" : "n3";
    await setFault("toured", [gone], "stopped");
    await admin.removeMember(gone, { force: true });
    const page = await open("#/live?group=toured&tour=1");
    await page.getByRole("button", { name: "Next" }).click();
    await page.getByRole("button", { name: "Next" }).click();
    await expect.poll(() => page.locator(".tour").textContent(), patience).toMatch(/Now stop n\d/);
  });

  test("Locks drops a holder that has ended, and reads no key while nothing is committed", async () => {
    const { admin } = await start("held");
    const token = await takeLock("held", "job");
    const page = await open("#/coordination?group=held", { prepare: asIdle });
    await page.getByRole("row", { name: /^job ada/ }).waitFor();
    const requests = recordRequests(page);
    await skipUntil(page, () => requests.length > 2);
    expect(new Set(requests)).toEqual(new Set(["/v1/groups/held/cluster"]));
    await admin.request("locks/job", { method: "DELETE", query: { token } });
    await skipUntil(page, page.getByText("No lock is held."));
    await page.getByText("stopped looking").waitFor();
  });

  test("Locks notices an outage and its end", async () => {
    await start("locked");
    const page = await open("#/coordination?group=locked", { prepare: (one) => one.clock.install() });
    await page.getByText("No lock is held.").waitFor();
    await setFault("locked", ["n2", "n3"], "stopped");
    await skipUntil(page, page.getByRole("alert").filter({ hasText: "The group is unavailable." }));
    await setFault("locked", ["n2", "n3"], null);
    await takeLock("locked", "job", "&wait=60s");
    await skipUntil(page, page.getByRole("row", { name: /^job ada/ }));
    expect(await page.getByText("The group is unavailable.").count()).toBe(0);
  });

  test("Locks says that its list is cut, and shows the rest", async () => {
    await start("many");
    await Promise.all(Array.from({ length: 52 }, (_, at) => takeLock("many", `job-${at}`)));
    const page = await open("#/coordination?group=many");
    await page.getByText("The list is cut after 50 locks.").waitFor();
    await page.getByRole("button", { name: "Show more locks" }).click();
    await expect.poll(() => page.getByRole("rowheader").count(), patience).toBe(52);
    expect(await page.getByText("The list is cut").count()).toBe(0);
  });

  test("Locks shows no ordinary key as a lock, and names one that blocks a lock", async () => {
    const { raft } = await start("plain");
    await raft.put("locks/front-door/state", "open");
    await raft.put("locks/back-door/state", "open", { ttlMs: 3_600_000 });
    await raft.put("locks/100%/note", "full");
    await takeLock("plain", "50%25%2Foff");
    const { id } = await raft.grantLease(3_600_000);
    await raft.put(`locks/front-door/${BigInt(id).toString(16)}`, "grace", { lease: id });
    const page = await open("#/coordination?group=plain");
    await page.getByText("also has ordinary keys").waitFor();
    await page.getByRole("row", { name: /^front-door none, blocked by .*front-door\/state.* grace/ }).waitFor();
    expect(await page.getByRole("rowheader").allTextContents()).toEqual(["50%/off", "front-door", id]);
    expect(await page.getByRole("button", { name: /^Release/ }).allTextContents()).toEqual(["Release… 50%/off"]);
    await raft.put("leased", "1", { lease: id });
    await page.getByRole("button", { name: /^Revoke…/ }).click();
    await page.getByText("It has 2 keys.").waitFor();
  });
});
