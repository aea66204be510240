/** Tests in a browser that the console's dialogs stop when they are cancelled, and leave no dead end. */

import type { Page, Route } from "playwright-core";
import { describe, expect, test } from "vitest";
import { connect, RaftAdmin, type RaftClient } from "../../../../src/client/index.ts";
import { consolePages, isBrowserMissing } from "./pages.ts";

describe.skipIf(isBrowserMissing)("dialogs", () => {
  const pages = consolePages({
    entry: "test/runtime/workers/tables-worker.ts",
    objects: { SHOP: "Shop", WRAPPED: "WrappedShop" },
  });
  const { open } = pages;
  const patience = { timeout: 15_000 };
  const clientOf = (group: string): RaftClient => connect({ url: pages.cluster.url.origin, group });
  const adminOf = (group: string): RaftAdmin => new RaftAdmin(clientOf(group));
  const click = (page: Page, name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();
  const says = (page: Page, text: string | RegExp): Promise<void> => page.getByRole("dialog").getByText(text).waitFor();
  const groups = async (): Promise<string[]> =>
    (await adminOf("default").listGroups()).groups.map(({ group }) => group);

  async function fill(group: string, values: Readonly<Record<string, string>>): Promise<void> {
    const puts = Object.entries(values).map(([key, value]) => ({ put: { key, value } }));
    for (let at = 0; at < puts.length; at += 100) await clientOf(group).txn({ success: puts.slice(at, at + 100) });
  }

  async function valuesOf(group: string, prefix = ""): Promise<Record<string, string>> {
    const { entries } = await clientOf(group).list({ ...(prefix !== "" && { prefix }), limit: 1000 });
    return Object.fromEntries(entries.map(({ key, value }) => [key, new TextDecoder().decode(value ?? undefined)]));
  }

  const count = async (group: string, prefix: string): Promise<number> =>
    Object.keys(await valuesOf(group, prefix)).length;
  const many = (prefix: string, length: number): Record<string, string> =>
    Object.fromEntries(Array.from({ length }, (_, at) => [prefix + String(at).padStart(3, "0"), "v"]));

  /** Holds the next POST to a matching URL. `held` resolves when the page has sent it. */
  async function hold(page: Page, url: RegExp): Promise<{ held: Promise<Route> }> {
    const { promise, resolve } = Promise.withResolvers<Route>();
    let isFirst = true;
    await page.route(url, async (route) => {
      if (!isFirst || route.request().method() !== "POST") return await route.fallback();
      isFirst = false;
      resolve(route);
    });
    return { held: promise };
  }

  async function openRestore(group: string, options: Parameters<typeof open>[1] = {}): Promise<Page> {
    const page = await open(`#/backups?group=${group}`, options);
    await page.getByRole("button", { name: "Restore…" }).click();
    return page;
  }

  test("Cancel stops a folder's renaming, says how far it got, and Rename finishes it", async () => {
    await fill("default", many("big/", 260));
    const page = await open("#/data?prefix=big/");
    const { held } = await hold(page, /\/move/);
    await click(page, "Rename all…");
    await page.getByLabel("New prefix").fill("large/");
    await click(page, "Rename");
    const route = await held;
    await click(page, "Cancel");
    await route.continue();
    await says(page, "Stopped. Renamed 250 keys so far. To finish, press Rename again");
    expect([await count("default", "big/"), await count("default", "large/")]).toEqual([10, 250]);
    await click(page, "Rename");
    await page.waitForURL(/prefix=large/);
    expect([await count("default", "big/"), await count("default", "large/")]).toEqual([0, 260]);
  });

  test("a folder stays a folder, can't move into itself, and a late Cancel says that it was late", async () => {
    await fill("slash", { "f2/a": "1", "f2/sub/b": "2" });
    const page = await open("#/data?group=slash&prefix=f2/");
    await click(page, "Rename all…");
    await page.getByLabel("New prefix").fill("f2/old/");
    await click(page, "Rename");
    await says(page, "Enter a prefix that does not begin with f2/.");
    const { held } = await hold(page, /\/move/);
    await page.getByLabel("New prefix").fill("archive");
    await click(page, "Rename");
    const route = await held;
    await page.keyboard.press("Escape");
    await route.continue();
    await says(page, "complete before it could be stopped");
    await click(page, "Close");
    await page.waitForURL(/prefix=archive%2F/);
    expect(await valuesOf("slash")).toEqual({ "archive/a": "1", "archive/sub/b": "2" });
  });

  test("a copy that would meet a taken name writes nothing, and offers to keep that key", async () => {
    await fill("taken", { ...many("a/", 260), "b/259": "mine", "b/other": "mine" });
    const page = await open("#/data?group=taken&prefix=a/");
    await click(page, "Copy all…");
    await page.getByLabel("New prefix").fill("b/");
    await click(page, "Copy");
    await says(page, "The name b/259 is taken.");
    expect(await count("taken", "b/")).toBe(2);
    await page.getByLabel("Keep the key that has it").check();
    await click(page, "Copy");
    await page.waitForURL(/prefix=b%2F/);
    expect(await valuesOf("taken", "b/")).toEqual({ ...many("b/", 259), "b/259": "mine", "b/other": "mine" });
  });

  test("a renaming names the keys that stayed, and a deletion asks again if its folder has grown", async () => {
    await fill("stayed", { "m/b": "1", "n/b": "2" });
    const page = await open("#/data?group=stayed&prefix=m/");
    await click(page, "Rename all…");
    await page.getByLabel("New prefix").fill("n/");
    await click(page, "Rename");
    await page.getByLabel("Keep the key that has it").check();
    await click(page, "Rename");
    await page.getByText("1 key with a taken name stayed in m/.").waitFor();
    await page.waitForURL(/prefix=n%2F/);

    await click(page, "Delete all…");
    await says(page, "1 key that begins with");
    await fill("stayed", { "n/c": "3" });
    await click(page, "Delete");
    await says(page, "2 keys that begin with");
    expect(await count("stayed", "n/")).toBe(2);
    await click(page, "Delete");
    await expect.poll(() => valuesOf("stayed"), patience).toEqual({ "m/b": "1" });
  });

  test("a refused restore leaves the backup's former end among the states", async () => {
    await fill("ends", { a: "old" });
    await adminOf("ends").createBackup();
    await fill("ends", { a: "good" });
    await adminOf("ends").createBackup();
    await fill("ends", { a: "spoiled", b: "spoiled" });
    const page = await openRestore("ends");
    await page.getByLabel("Another time or revision").check();
    await page.getByLabel("As of").fill("99999");
    await click(page, "Restore");
    await says(page, "This backup does not have that state.");
    await page.keyboard.press("Escape");
    await page.getByRole("cell", { name: "2", exact: true }).waitFor();
    await page.getByRole("button", { name: "Restore…" }).click();
    await page.getByLabel("The last state before your first attempt").check();
    await click(page, "Restore");
    await page.waitForURL(/data\?group=ends-restored/);
    expect(await valuesOf("ends-restored")).toEqual({ a: "good" });
  });

  test("a deletion says that it can't be stopped, stays open, and asks before the page is left", async () => {
    await fill("default", { "gone/a": "1", "gone/b": "2" });
    const page = await open("#/data?prefix=gone/");
    await page.getByLabel("Select gone/a").check();
    await click(page, "Delete selected…");
    await says(page, "Once begun, this can't be stopped.");
    const { held } = await hold(page, /\/txn/);
    await click(page, "Delete");
    const route = await held;
    for (let presses = 0; presses < 3; presses += 1) await page.keyboard.press("Escape");
    await expect.poll(() => page.getByRole("button", { name: "Cancel" }).isDisabled()).toBe(true);
    const asked: string[] = [];
    page.on("dialog", (dialog) => void dialog.dismiss().then(() => asked.push(dialog.type())));
    await page.evaluate("location.hash = '#/cluster'");
    await expect.poll(() => asked, patience).toEqual(["confirm"]);
    await page.evaluate("location.reload()");
    await expect.poll(() => asked, patience).toEqual(["confirm", "beforeunload"]);
    expect(page.url()).toContain("prefix=gone/");
    await route.continue();
    await page.getByRole("dialog").waitFor({ state: "hidden" });
    expect(await valuesOf("default", "gone/")).toEqual({ "gone/b": "2" });
  });

  test("Cancel stops a rollback, which names what it changes and notices a change of the group", async () => {
    await fill("roll", { a: "saved" });
    const { revision } = await adminOf("roll").createBackup();
    await fill("roll", { a: "later", newer: "1" });
    const page = await openRestore("roll");
    await expect.poll(() => page.getByLabel("Into the group").inputValue(), patience).not.toBe("");
    await page.getByLabel("Into the group").fill("roll");
    await page.getByLabel("Roll back").check();
    await click(page, "Restore");
    await says(page, `(revision ${revision}) adds 0 keys, overwrites up to 1 key and deletes 1 key.`);
    await fill("roll", { newest: "1" });
    await click(page, "Restore");
    await says(page, /roll has changed since the last summary.*deletes 2 keys/);
    const { held } = await hold(page, /\/restore\?(?!.*dry_run)/);
    await click(page, "Restore");
    await held;
    const ended = page.waitForEvent("requestfailed");
    await click(page, "Cancel");
    expect((await ended).url()).toContain("/restore?");
    await says(page, "Stopped. No key has changed. To finish, press Restore again");
    expect(await valuesOf("roll")).toEqual({ a: "later", newer: "1", newest: "1" });
    await click(page, "Restore");
    await page.waitForURL(/data\?group=roll/);
    expect(await valuesOf("roll")).toEqual({ a: "saved" });
  });

  test("a second restore of one backup asks for the state, and does not take the damage", async () => {
    await fill("twice", { "x/1": "good", "y/1": "good" });
    const { revision } = await adminOf("twice").createBackup();
    await fill("twice", { "x/1": "spoiled", "y/1": "spoiled" });
    const page = await openRestore("twice");
    const restore = async (only: string): Promise<void> => {
      await expect.poll(() => page.getByLabel("Into the group").inputValue(), patience).not.toBe("");
      await page.getByLabel("Into the group").fill("twice");
      await page.getByLabel("Only keys that begin with").fill(only);
      await click(page, "Restore");
      await says(page, `(revision ${revision}) adds`);
      await click(page, "Restore");
      await page.waitForURL(/data\?group=twice/);
    };
    await restore("x/");
    await page.getByRole("link", { name: "Backups" }).click();
    await page.getByRole("button", { name: "Restore…" }).click();
    await says(page, "The last state");
    expect(await page.getByRole("radio", { checked: true }).count()).toBe(0);
    await page.getByRole("radio", { name: "The copy of" }).check();
    await restore("");
    expect(await valuesOf("twice")).toEqual({ "x/1": "good", "y/1": "good" });
  });

  test("a refused restore creates no group, the earliest local time is accepted, and a deleted name is not suggested", async () => {
    await fill("drill", { a: "1" });
    await adminOf("drill").createBackup();
    await adminOf("drill").putGroup("drill-restored");
    await adminOf("drill").deleteGroup("drill-restored");
    const page = await openRestore("drill", { timezoneId: "Asia/Tokyo" });
    await expect.poll(() => page.getByLabel("Into the group").inputValue(), patience).toBe("drill-restored-2");
    await page.getByLabel("Roll back").check();
    await page.getByLabel("Only keys that begin with").fill("typo/");
    await click(page, "Restore");
    await says(page, "has no key that begins with typo/. Choose another prefix or state.");
    await page.getByLabel("Only keys that begin with").fill("");
    await page.getByLabel("Another time or revision").check();
    await page.getByLabel("As of").fill("2020-01-01 00:00");
    await click(page, "Restore");
    await says(page, "This backup does not have that state.");
    expect(await groups()).not.toContain("drill-restored-2");
    const hint = await page.locator("small", { hasText: "(Asia/Tokyo)" }).textContent();
    await page.getByLabel("As of").fill(/a time from (.+?) to /.exec(hint ?? "")?.[1] ?? "");
    await click(page, "Restore");
    await page.waitForURL(/group=drill-restored-2/);
    expect(await valuesOf("drill-restored-2")).toEqual({ a: "1" });
  });

  test("Cancel stops a replacement, and the table shows the node that has joined", async () => {
    await fill("crew", { a: "1" });
    const page = await open("#/cluster?group=crew");
    const { held } = await hold(page, /cluster\/members/);
    await click(page, "Replace n3");
    await click(page, "Replace");
    const route = await held;
    await click(page, "Cancel");
    await route.continue();
    await says(page, /Stopped\. n3\.2\S* has joined as a learner, and n3 is still a member\. To finish/);
    await click(page, "Close");
    await page.getByRole("button", { name: /^Promote n3\.2/ }).waitFor();
    expect((await adminOf("crew").listMembers()).members.map(({ role }) => role)).toEqual([
      "voter",
      "voter",
      "voter",
      "learner",
    ]);
  });

  test("errors and advice name what the page offers", async () => {
    await fill("words", { a: "1", b: "2" });
    const finding = { code: "region_shared", level: "warning", text: "n1 and n2 are in weur.", nodes: [] };
    const page = await open("#/data?group=words&key=a");
    await click(page, "Rename…");
    await page.getByLabel("New name").fill("b");
    await click(page, "Rename");
    await says(page, "The name b is taken. Choose another name.");
    const error = { code: "store_full", message: "Raise the group's max_bytes.", ambiguous: false };
    await page.route(/\/move/, (route) => route.fulfill({ status: 507, json: { error } }));
    await click(page, "Rename");
    await says(page, "choose “Limits…” in Groups");
    await click(page, "Cancel");
    await page.route(/\/words\/cluster(\?|$)/, async (route) => {
      const state = (await (await route.fetch()).json()) as { health: object };
      const findings = [{ ...finding, advice: "`raftctl members replace ID --region REGION` moves a voter." }];
      await route.fulfill({ json: { ...state, health: { ...state.health, findings } } });
    });
    await page.getByRole("link", { name: "Cluster" }).click();
    await page.getByText("“Replace” in Cluster moves a voter").waitFor();
    await click(page, "Demote n3");
    await click(page, "Demote");
    await says(page, "check “Allow two voters”");
    await page.getByLabel("Allow two voters").check();
    await click(page, "Demote");
    await page.getByRole("button", { name: "Promote n3" }).waitFor();
    expect(await valuesOf("words")).toEqual({ a: "1", b: "2" });
    await page.unrouteAll({ behavior: "ignoreErrors" });
  });

  test("the restore of an object says that it can't be stopped, and notices another restore", async () => {
    const run = (statement: string): Promise<Response> =>
      fetch(new URL("/run/SHOP/acme", pages.cluster.url), { method: "POST", body: JSON.stringify([statement]) });
    const admin = adminOf("default");
    await run("put first");
    await admin.backUpObject("SHOP", "acme");
    await run("put second");
    const page = await open("#/backups?group=SHOP/acme");
    await page.getByRole("button", { name: "Restore…" }).click();
    await says(page, "Once begun, this can't be stopped.");
    await admin.restoreObject("SHOP", "acme");
    await click(page, "Replace its data");
    await says(page, "Another restore has changed this object");
    expect(await page.getByText("Restored to").count()).toBe(0);
    await click(page, "Replace its data");
    await page.getByText("Restored to").waitFor();
  });
});
