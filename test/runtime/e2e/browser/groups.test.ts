/** Tests the list of all groups, the page of each kind of group, and signing out. */

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { Locator, Page } from "playwright-core";
import { beforeAll, describe, expect, test, vi } from "vitest";
import { connect, RaftAdmin, type RegisteredGroupPage } from "../../../../src/client/index.ts";
import { patience } from "../patience.ts";
import { type ConsolePages, consolePages, isBrowserMissing } from "./pages.ts";

const worker = {
  entry: "test/runtime/workers/live-groups.ts",
  objects: { DURABLE_RAFT_PLAIN_OBJECT: "PlainObject", USER: "User", CART: "Cart", COUNTER: "Counter" },
  variables: { RAFT_CLASSES: ["USER", "CART", "COUNTER"] },
};
const phone = { viewport: { width: 360, height: 740 } };
const ada = "USER/ada@example.com";
const longName = `USER/${"a-very-long-name@".repeat(12)}`;

const press = (within: Page | Locator, name: string | RegExp): Promise<void> =>
  within.getByRole("button", { name, exact: true }).click();
const link = (within: Page | Locator, name: string): Locator => within.getByRole("link", { name, exact: true });
const rowOf = (page: Page, name: string): Locator => page.getByRole("row").filter({ has: link(page, name) });
const heading = (page: Page, name: string | RegExp): Promise<void> => page.getByRole("heading", { name }).waitFor();

async function expectTabs(page: Page, ...tabs: string[]): Promise<void> {
  await expect.poll(() => page.getByLabel("Views").getByRole("link").allTextContents(), patience).toEqual(tabs);
}

async function expectFinished(page: Page): Promise<void> {
  await page.evaluate(readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"));
  expect(await page.evaluate("axe.run().then(({ violations }) => violations.map(({ id }) => id))")).toEqual([]);
  expect(await page.evaluate("document.documentElement.scrollWidth - innerWidth")).toBeLessThanOrEqual(0);
}

/** Adds `USER/u2` to `USER/u57` to the registry's list, because so many real objects would take long to create. */
async function withManyObjects(page: Page): Promise<void> {
  const well = { name: null, level: "ok", available: true, code: null, work: null };
  const more = Array.from({ length: 56 }, (_, at) => ({ group: `USER/u${at + 2}`, ...well }));
  await page.route(/deployment\/groups\?(?!.*failing)/, async (route) => {
    const listed = await (await fetch(route.request().url())).json<RegisteredGroupPage>();
    await route.fulfill({ json: { ...listed, groups: [...listed.groups, ...more] } });
  });
}

function operatorOf(pages: ConsolePages) {
  const send = (path: string, body?: object): Promise<Response> =>
    fetch(new URL(path, pages.cluster.url), { method: "POST", body: JSON.stringify(body) });
  const store = (group = "default") => connect({ url: pages.cluster.url.origin, group });
  const admin = (group?: string): RaftAdmin => new RaftAdmin(store(group));
  const call = (group: string, method = "note/hello"): Promise<Response> =>
    send(`/app/${group.replace(/(?<=\/).*/, encodeURIComponent)}/${method}`);
  /** On a busy machine, the bucket can miss the time that a new object gives it. That refusal asks for another call. */
  const callFirst = async (group: string, method?: string): Promise<string> => {
    const text = await (await call(group, method)).text();
    return text.includes("the bucket has not responded") ? await callFirst(group, method) : text;
  };
  return {
    store,
    admin,
    call,
    async create(...calls: (readonly [group: string, method?: string])[]): Promise<void> {
      const count = async (): Promise<number> => (await admin().listRegisteredGroups({ limit: 1000 })).groups.length;
      const before = await count();
      await Promise.all(calls.map(async (one) => expect(await callFirst(...one)).toBe("")));
      await vi.waitFor(async () => expect(await count()).toBe(before + calls.length), patience);
    },
    async setFault(group: string, nodes: readonly string[], fault: "stopped" | null): Promise<void> {
      const name = encodeURIComponent(group.split("/").at(-1) ?? "");
      const query = group.includes("/") ? `?binding=${group.split("/")[0]}` : "";
      for (const node of nodes) await send(`/_durable-raft/nodes/${name}/${node}${query}`, { fault });
    },
  };
}

describe.skipIf(isBrowserMissing)("with the store, objects and a state machine", () => {
  const pages = consolePages(worker);
  const { open } = pages;
  const { store, admin, call, create, setFault } = operatorOf(pages);

  beforeAll(async () => {
    await create([ada], [longName], ["USER/u1"], ["USER/u58"], ["COUNTER/visits", "1"]);
    await vi.waitUntil(async () => (await admin().listObjects("USER")).objects.length === 4, patience);
  });

  test("one list finds each kind by its real name, and its page has the tabs that fit", async () => {
    const page = await open("#/groups", { prepare: withManyObjects });
    await rowOf(page, "default").getByText("store").waitFor();
    await rowOf(page, "COUNTER/visits").getByText("state machine").waitFor();
    await rowOf(page, ada).getByText("healthy").waitFor();
    expect(await page.getByText("sha256").count()).toBe(0);
    const tallest = await page.evaluate<number>(`Math.max(...[...document.querySelectorAll("td")].map((cell) => {
      const text = document.createRange();
      text.selectNodeContents(cell);
      return text.getBoundingClientRect().height;
    }))`);
    expect(tallest, "a long name leaves each other cell one line").toBeLessThan(40);
    await expectFinished(page);
    await page.getByRole("button", { name: "Next" }).press("Enter");
    await link(page, "USER/u58").waitFor();
    await page.keyboard.press("Tab");
    expect(await page.locator(":focus").textContent()).toBe(await page.getByRole("rowheader").first().textContent());
    await page.getByRole("searchbox").fill("EXAMPLE.com");
    await link(page, ada).click();
    await expectTabs(page, "Overview", "Cluster", "Tables", "Pending work", "Backups");
    await link(page, "Tables").click();
    await link(page, "notes").click();
    await link(page, "All tables").waitFor();
    await link(page, "Groups").click();
    await link(page, "COUNTER/visits").click();
    await expectTabs(page, "Overview", "Cluster", "Tables", "Backups");
    await page.getByRole("combobox").selectOption("default");
    await expectTabs(page, "Overview", "Cluster", "Data", "Locks", "Backups", "Live");
  });

  test("an outage shows beyond the first 50 groups and in the overview, and its finding goes at Refresh", async () => {
    await setFault("USER/u58", ["n1", "n2"], "stopped");
    await call("USER/u58", "note/lost?timeoutMs=500");
    await expect
      .poll(async () => (await admin().listRegisteredGroups({ failing: true })).groups, patience)
      .toHaveLength(1);
    const page = await open("#/overview", { ...phone, prepare: withManyObjects });
    await page.getByRole("link", { name: /^All groups 1 finding/ }).click();
    await page.getByText("USER/u58 is unavailable.").waitFor();
    await page.getByLabel("Only those that need attention").check();
    await link(rowOf(page, "USER/u58"), "no majority").waitFor();
    expect(await page.getByRole("rowheader").count()).toBe(1);
    await expectFinished(page);
    await setFault("USER/u58", ["n1", "n2"], null);
    await expect.poll(async () => (await admin("USER/u58").status()).health.level, patience).toBe("ok");
    await press(page, "Refresh groups");
    await page.getByText("No group matches.").waitFor();
  });

  test("a group of the store that the filter finds beyond the first page has its health", async () => {
    await admin().putGroup("zebra");
    await setFault("zebra", ["n1", "n2"], "stopped");
    const fillers = Array.from({ length: 50 }, (_, at) => ({ group: `filler-${at}` }));
    const json = { groups: [...fillers, { group: "zebra" }], cursor: null };
    const page = await open("#/groups", {
      prepare: async (opened) => {
        await opened.route(/\/v1\/groups\?(?!.*deleted)/, (route) => route.fulfill({ json }));
        await opened.route(/filler/, (route) => route.abort());
      },
    });
    await page.getByRole("searchbox").fill("zeb");
    expect(await link(rowOf(page, "zebra"), "no majority").getAttribute("href")).toBe("#/cluster?group=zebra");
    await setFault("zebra", ["n1", "n2"], null);
  });

  test("a finding leads to the pending work, which can be retried and cancelled", async () => {
    await call(ada, "plan");
    const page = await open(`#/overview?group=${ada}`, phone);
    await expect.poll(async () => (await admin(ada).status()).health.level, patience).toBe("warning");
    await press(page, "Refresh");
    await link(page, "See its pending work").click();
    await page.getByText("The card is declined").waitFor();
    await expect.poll(() => page.getByRole("rowheader").count(), patience).toBe(3);
    await expectFinished(page);
    await press(page, "Details of object USER/bank");
    await page.getByRole("dialog").getByText("12 cents").waitFor();
    await press(page, "Close");
    await call("switch/solvent", "");
    await page.getByRole("button", { name: "Retry object USER/bank" }).press("Enter");
    await expect.poll(() => page.getByRole("rowheader").count(), patience).toBe(2);
    expect((await admin("USER/bank").listRows("notes")).rows).toEqual([[1, "12 cents"]]);
    await expect.poll(() => page.locator("main :focus").count(), patience).toBe(1);
    await press(page, "Cancel… alarm");
    await press(page, "Cancel the alarm");
    await page.getByText("Cancelled 1 item.").waitFor();
    expect((await admin(ada).listWork()).items.map(({ kind }) => kind)).toEqual(["schedule"]);
  });

  test("an idle object whose migration throws shows the exception at the first look", async () => {
    await create(["CART/c1", "add/book"]);
    await expect.poll(async () => (await admin("CART/c1").status()).quiescent, patience).toBe(true);
    await setFault("CART/c1", ["n1", "n2", "n3"], "stopped");
    await call("switch/deployed", "");
    await setFault("CART/c1", ["n1", "n2", "n3"], null);
    expect((await admin().getObject("CART", "c1")).health?.summary).toContain("The column note is missing");
    await setFault("CART/c1", ["n1", "n2", "n3"], "stopped");
    await setFault("CART/c1", ["n1", "n2", "n3"], null);
    const page = await open("#/cluster?group=CART/c1");
    expect(await page.locator(".notice.bad").first().textContent()).toContain("The column note is missing");
  });

  test("a group that is quiescent between its requests is not called idle", async () => {
    await store("busy").put("key", "1");
    await expect.poll(async () => (await admin("busy").status()).quiescent, patience).toBe(true);
    await store("busy").get("key", { consistency: "stale" });
    const page = await open("#/cluster?group=busy", { prepare: (opened) => opened.clock.install() });
    expect(await page.locator(".freshness").textContent()).toMatch(/^Updated/);
    expect(await page.getByText(/is idle|no requests/).count()).toBe(0);
    await setFault("busy", ["n1", "n2"], "stopped");
    await page.clock.fastForward(2000);
    await heading(page, "This group is unavailable");
    await setFault("busy", ["n1", "n2"], null);
  });

  test("no view and no look through the API creates a group", async () => {
    const page = await open("#/tokens");
    for (const view of ["overview", "cluster", "data", "coordination", "backups", "live", "tables", "work"]) {
      await page.evaluate(`location.hash = "#/${view}?group=typo-${view}"`);
      await heading(page, `There is no group typo-${view}`);
    }
    const looker = admin("typo-work");
    expect(await looker.listBackups()).toEqual({ backups: [] });
    for (const look of ["status", "listMembers", "metrics"] as const) {
      await expect(looker[look]()).rejects.toMatchObject({ code: "group_not_found" });
    }
    expect((await admin().listGroups()).groups.filter(({ group }) => group.startsWith("typo"))).toEqual([]);
    await press(page, "Create typo-work");
    await heading(page, "Overview");
  });

  test("the list has the deleted groups with backups, and leads to those", async () => {
    for (const group of ["saved", "unsaved"]) await store(group).put("key", "1");
    await admin("saved").createBackup();
    for (const group of ["saved", "unsaved"]) await admin().deleteGroup(group);
    const page = await open("#/groups");
    await rowOf(page, "saved").getByText("deleted").waitFor();
    expect(await link(page, "unsaved").count()).toBe(0);
    await link(page, "saved").click();
    await heading(page, "Backups");
    await expectTabs(page, "Backups");
    await page.evaluate('location.hash = "#/data?group=saved"');
    await link(page, "its backups").waitFor();
  });

  test("a state machine is backed up and restored on a phone", async () => {
    const page = await open("#/backups?group=COUNTER/visits", phone);
    await page.getByRole("button", { name: "Back up now" }).press("Enter");
    await page.getByText("On request").waitFor();
    await expect.poll(() => page.locator(":focus").textContent(), patience).toBe("Back up now");
    await call("COUNTER/visits", "22");
    await press(page, /^Restore…/);
    await press(page, "Replace its data");
    await page.getByText("Restored to").waitFor();
    expect((await admin("COUNTER/visits").listRows("commands")).rows).toHaveLength(1);
  });

  test("Filter reads the rows again, and a refusal names the page's own choice", async () => {
    const page = await open("#/tables?group=USER/u1&table=notes&column=text&operator=%3D&value=hello");
    await page.getByText(/^1 row of/).waitFor();
    await call("USER/u1");
    await press(page, "Filter");
    await page.getByText(/^2 rows of/).waitFor();
    await call("USER/u1", "keep");
    await page.evaluate('location.hash = "#/tables?group=USER/u1&table=replicated_values&column=value&value=x"');
    expect(await page.getByRole("alert").textContent()).toContain("Choose “contains” for stored values");
  });

  test("an expired token gets a secret that works, and a refusal names the field by its label", async () => {
    const old = await admin().createToken({ name: "lapsed", role: "reader", ttl: "1s" });
    const page = await open("#/tokens", { prepare: (opened) => opened.clock.setFixedTime(Date.now() + 1000) });
    await press(page, "New token");
    await page.getByRole("textbox", { name: "Name" }).fill("wrong");
    await page.getByRole("textbox", { name: "Groups" }).fill("good, b a d");
    await press(page, "Create");
    await page.getByText("Entry 2 of “Groups”").waitFor();
    await press(page, "Cancel");
    await press(page, "New secret… for lapsed");
    await page.getByLabel("Expires after").fill("1h");
    await press(page, "New secret");
    const whoIs = (token: string) => new RaftAdmin(connect({ url: pages.cluster.url.origin, token })).whoAmI();
    const { expires_at: expiry } = await whoIs((await page.locator(".secret").textContent()) ?? "");
    expect(Date.parse(expiry ?? "")).toBeGreaterThan(Date.now() + 3_000_000);
    await expect(whoIs(old.token)).rejects.toMatchObject({ code: "unauthorized" });
  });

  test("Locks does not deny the leases that it lists", async () => {
    await store().grantLease(3_600_000);
    const page = await open("#/coordination");
    await page.getByRole("button", { name: /^Revoke…/ }).waitFor();
    expect(await page.getByText("are not shown").count()).toBe(0);
  });
});

describe.skipIf(isBrowserMissing)("without a store and without a bucket", () => {
  const pages = consolePages({ ...worker, without: ["RAFT_NODE", "RAFT_BACKUPS"] });
  const { admin, call, create, setFault } = operatorOf(pages);

  test("the list has real names and health, and each of its links works", async () => {
    await create([ada], ["COUNTER/visits", "1"]);
    const page = await pages.open("", phone);
    await link(page, "COUNTER/visits").waitFor();
    await link(page, ada).click();
    await page.getByRole("link", { name: /^Size/ }).click();
    await link(page, "notes").waitFor();
    await link(page, "Pending work").click();
    await page.getByText("has no pending effect").waitFor();
    await link(page, "Backups").click();
    await page.getByText("RAFT_BACKUPS").waitFor();
    await setFault(ada, ["n1", "n2"], "stopped");
    await call(ada, "note/lost?timeoutMs=500");
    await expect
      .poll(async () => (await admin().listRegisteredGroups({ failing: true })).groups, patience)
      .toHaveLength(1);
    await link(page, "Groups").click();
    await page.getByText(`${ada} is unavailable.`).waitFor();
    await link(page, "See what to do").click();
    await heading(page, "This group is unavailable");
    await setFault(ada, ["n3"], "stopped");
    await page.reload();
    await link(page, "Backups").waitFor();
  });
});

describe.skipIf(isBrowserMissing)("signing out", () => {
  const root = "token-of-the-deployment-0123456789";
  const pages = consolePages({ variables: { API_TOKEN: root } });
  const store = () => connect({ url: pages.cluster.url.origin, token: root });
  const signIn = async (page: Page, token = root): Promise<void> => {
    await page.getByLabel("Token", { exact: true }).fill(token);
    await press(page, "Sign in");
  };
  const edit = async (page: Page): Promise<void> => {
    await press(page, "Edit");
    await page.getByRole("textbox", { name: "Value" }).fill("unsaved");
  };
  const openTab = async (first: Page, hash: string): Promise<Page> => {
    const [tab] = await Promise.all([first.waitForEvent("popup"), first.evaluate(`void open("${hash}")`)]);
    return tab;
  };

  test("asks about an edit, and reaches all tabs, of which one with an edit keeps it", async () => {
    await store().put("note", "saved");
    const page = await pages.open("#/data?key=note");
    await signIn(page);
    await edit(page);
    const [idle, away, editing] = [
      await openTab(page, "?#/groups"),
      await openTab(page, "healthz"),
      await openTab(page, "?#/data?key=note"),
    ];
    await heading(idle, "Groups");
    await edit(editing);
    page.once("dialog", (question) => void question.dismiss());
    await press(page, "Sign out");
    expect(await page.getByRole("textbox", { name: "Value" }).inputValue()).toBe("unsaved");
    page.once("dialog", (question) => void question.accept());
    await press(page, "Sign out");
    await away.goto(pages.cluster.url.href);
    for (const tab of [page, idle, away]) await tab.getByRole("button", { name: "Sign in", exact: true }).waitFor();
    await idle.reload();
    await signIn(idle);
    await heading(idle, "Groups");
    await idle.reload();
    await heading(idle, "Groups");
    await press(editing, "Sign in again…");
    await signIn(editing);
    await press(editing, "Save");
    await expect.poll(async () => (await store().get("note"))?.text(), patience).toBe("unsaved");
  });

  test("by revocation offers a new sign-in, and keeps the edit", async () => {
    const admin = new RaftAdmin(store());
    const { id, token } = await admin.createToken({ name: "leaver", role: "writer" });
    await store().put("revoked", "saved");
    const page = await pages.open("#/data?key=revoked");
    await signIn(page, token);
    await edit(page);
    await admin.revokeToken(id);
    await press(page, "Save");
    await page.getByRole("button", { name: "Sign in again…" }).first().click();
    await signIn(page);
    await press(page, "Save");
    await expect.poll(async () => (await store().get("revoked"))?.text(), patience).toBe("unsaved");
  });
});
