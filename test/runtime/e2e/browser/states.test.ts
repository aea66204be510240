/** Tests in a browser that a state can be chosen by its meaning, that stopped work can be finished, and how values look. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Page } from "playwright-core";
import { afterEach, describe, expect, test } from "vitest";
import { connect, RaftAdmin, type RaftClient } from "../../../../src/client/index.ts";
import { consolePages, isBrowserMissing } from "./pages.ts";

describe.skipIf(isBrowserMissing)("states and values", () => {
  const pages = consolePages({ entry: "test/runtime/workers/states-worker.ts", objects: { SAMPLES: "Samples" } });
  const { open } = pages;
  const patience = { timeout: 15_000 };
  const phone = { viewport: { width: 360, height: 740 } };
  const clientOf = (group: string): RaftClient => connect({ url: pages.cluster.url.origin, group });
  const adminOf = (group: string): RaftAdmin => new RaftAdmin(clientOf(group));
  const button = (page: Page, name: string | RegExp) => page.getByRole("button", { name, exact: true });
  const click = (page: Page, name: string | RegExp): Promise<void> => button(page, name).last().click();
  const shows = (page: Page, text: string | RegExp): Promise<void> => page.getByText(text).last().waitFor();
  const call = (path: string): Promise<Response> => fetch(new URL(path, pages.cluster.url));
  const many = (prefix: string, length: number, value: string): Record<string, string> =>
    Object.fromEntries(Array.from({ length }, (_, at) => [prefix + String(at).padStart(3, "0"), value]));
  const focused = (page: Page) =>
    expect.poll(
      () => page.evaluate("document.activeElement.ariaLabel ?? document.activeElement.textContent"),
      patience,
    );

  async function fill(group: string, values: Readonly<Record<string, string>>): Promise<number> {
    const puts = Object.entries(values).map(([key, value]) => ({ put: { key, value } }));
    let revision = 0;
    for (let at = 0; at < puts.length; at += 100) {
      ({ revision } = await clientOf(group).txn({ success: puts.slice(at, at + 100) }));
    }
    return revision;
  }

  async function valuesOf(group: string, prefix = ""): Promise<Record<string, string>> {
    const { entries } = await clientOf(group).list({ ...(prefix !== "" && { prefix }), limit: 1000 });
    return Object.fromEntries(entries.map(({ key, value }) => [key, new TextDecoder().decode(value ?? undefined)]));
  }

  async function openRestore(group: string, options: Parameters<typeof open>[1] = {}): Promise<Page> {
    const page = await open(`#/backups?group=${group}`, options);
    await click(page, /^Restore…/);
    await expect.poll(() => page.getByLabel("Into the group").inputValue(), patience).not.toBe("");
    return page;
  }

  /** Makes a backup with a copy of 30 keys, and with 10 more among its changes. */
  async function backUp(group: string): Promise<{ revision: number; saved: Record<string, string> }> {
    await fill(group, many("a", 30, "good"));
    await adminOf(group).createBackup();
    const revision = await fill(group, many("b", 10, "good"));
    await adminOf(group).createBackup();
    return { revision, saved: await valuesOf(group) };
  }

  afterEach(() => call("/hold"));

  test("a phone reaches the state just before a folder was deleted, and another state says what it lacks", async () => {
    await fill("trip", { "trip/a": "old" });
    await fill("trip", { "trip/a": "new" });
    const whole = await fill("trip", { "trip/b": "b" });
    await clientOf("trip").deleteMany({ prefix: "trip/" });
    await fill("trip", { other: "1" });
    const page = await open("#/data?group=trip&prefix=trip/", phone);
    await click(page, /Go back in time/);
    await click(page, /^Just before this folder was deleted/);
    await shows(page, `Revision ${whole} of`);
    await click(page, "Earlier revision");
    await shows(page, `Revision ${whole - 1} of`);
    await click(page, "Put all back…");
    await shows(
      page,
      `This state lacks later changes of 1 key. The last state before the next deletion is revision ${whole}.`,
    );
    await click(page, "Cancel");
    await click(page, "Later revision");
    await page.getByRole("link", { name: /^b/ }).waitFor();
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(phone.viewport.width);
    await click(page, "Put all back…");
    await click(page, "Put back");
    await focused(page).toMatch(/^Put back 2 keys/);
    expect(await valuesOf("trip", "trip/")).toEqual({ "trip/a": "new", "trip/b": "b" });
  });

  test("a local time that the page has printed selects its revision, and a key returns with the TTL that it had", async () => {
    const client = clientOf("quiet");
    await fill("quiet", { first: "1" });
    await client.put("ttl/a", "1", { ttlMs: 60_000 });
    const { revision } = await client.put("ttl/b", "1", { ttlMs: 60_000 });
    await sleep(2100);
    await client.deleteMany({ prefix: "ttl/" });
    const page = await open(`#/data?group=quiet&prefix=ttl/&revision=${revision}`, {
      locale: "de-DE",
      timezoneId: "Asia/Tokyo",
    });
    await click(page, "Put all back…");
    await click(page, "Put back");
    await shows(page, "Put back 2 keys.");
    const { lease } = (await client.get("ttl/a"))!;
    expect((await adminOf("quiet").getLease(lease!)).granted_ttl_ms).toBeLessThan(59_000);

    await page.goBack();
    const printed = await page.locator(".time strong", { hasText: /\d/ }).textContent();
    await click(page, "Later revision");
    await shows(page, `Revision ${revision + 1} of`);
    await page.getByLabel("Go to a revision or a time").fill(printed!);
    await click(page, "Go");
    await shows(page, `Revision ${revision} of`);
  });

  test("a rollback counts its writes while it runs and after Cancel, and is finished after a reload", async () => {
    const { revision, saved } = await backUp("roll");
    await fill("roll", { ...many("a", 12, "bad"), ...many("b", 10, "bad") });
    const page = await openRestore("roll", { timezoneId: "Asia/Tokyo" });
    await page.getByLabel("Into the group").fill("roll");
    await page.getByLabel("The last state").check();
    await page.getByLabel("Roll back").check();
    await click(page, "Restore");
    await shows(page, "roll has keys already");
    await call("/hold?on");
    await click(page, "Restore");
    await shows(page, "Wrote 12 keys. 30 of 40 keys are done.");
    await click(page, "Cancel");
    await shows(page, "Stopped. It has written 12 keys to roll.");
    await call("/hold");
    await page.reload();
    await shows(
      page,
      `(revision ${revision}) from roll, and deletes the keys that this state does not have. 12 keys were written`,
    );
    await click(page, /^Restore…/);
    await page.getByLabel(new RegExp(`The state of the unfinished restore.*revision ${revision}\\)`)).waitFor();
    await click(page, "Cancel");
    await click(page, /^Finish…/);
    await click(page, "Finish");
    await shows(page, "Press Finish again");
    await click(page, "Finish");
    await focused(page).toMatch(new RegExp(`^Restored from the state of .*revision ${revision}\\)\\. Done`));
    expect(await valuesOf("roll")).toEqual(saved);
    expect(await adminOf("roll").listUnfinishedRestores()).toEqual({ restores: [] });
  });

  test("a stopped restore does not claim the writes of other clients", async () => {
    await backUp("busy");
    await fill("busy", many("a", 12, "bad"));
    const page = await openRestore("busy");
    await page.getByLabel("Into the group").fill("busy");
    await page.getByLabel("The last state").check();
    await click(page, "Restore");
    await shows(page, "busy has keys already");
    await call("/hold?on");
    await click(page, "Restore");
    await shows(page, "Wrote 12 keys.");
    await fill("busy", many("other", 5, "1"));
    await click(page, "Cancel");
    const all = "17 keys were written since it began, by it or by other clients.";
    await expect
      .poll(() => page.getByRole("dialog").getByRole("status").textContent(), patience)
      .toContain(`Stopped. It has written at least 12 keys to busy. ${all}`);
    await page.reload();
    await shows(page, all);
  });

  test("a restore offers the states after the last backup, unless the group was deleted", async () => {
    await fill("late", { a: "old" });
    await adminOf("late").createBackup();
    const revision = await fill("late", { a: "good" });
    await fill("late", { a: "bad" });
    const hintOf = async (page: Page): Promise<string | null> => {
      await page.getByLabel("Another time or revision").check();
      return await page.getByText(/^Enter a revision from/).textContent();
    };
    const page = await openRestore("late");
    expect(await hintOf(page)).toContain("You can also enter a later state");
    await page.getByLabel("As of").fill(String(revision));
    await click(page, "Restore");
    await page.waitForURL(/data\?group=late-restored/);
    expect(await valuesOf("late-restored")).toEqual({ a: "good" });
    await adminOf("late").deleteGroup("late");
    expect(await hintOf(await openRestore("late"))).not.toContain("later");
  });

  test("a half-filled new group names its source, and any browser can finish it", async () => {
    const { saved } = await backUp("half");
    const page = await openRestore("half");
    await page.getByLabel("The last state").check();
    await call("/hold?on");
    await click(page, "Restore");
    await expect
      .poll(async () => (await call("/v1/groups/half-restored/cluster")).text(), patience)
      .toContain("restore_unfinished");
    await shows(page, "Wrote 30 keys.");
    page.on("dialog", (dialog) => void dialog.accept());
    await page.reload();
    await shows(page, "A restore into half-restored has not finished.");
    await call("/hold");
    const other = await open("#/backups?group=half-restored", phone);
    await shows(other, "from half. 30 keys were written");
    await click(other, /^Finish…/);
    await click(other, "Finish");
    await other.waitForURL(/data\?group=half-restored/);
    expect(await valuesOf("half-restored")).toEqual(saved);
  });

  test.each(["deleted", "recreated"])("the backup of a %s group brings it back", async (group) => {
    await fill(group, { a: "saved" });
    await adminOf(group).createBackup();
    await adminOf(group).deleteGroup(group);
    if (group === "recreated") await adminOf(group).putGroup(group, {}, { recreate: true });
    const page = await openRestore(group);
    await page.getByLabel("Into the group").fill(group);
    await click(page, "Restore");
    await page.getByRole("link", { name: /saved/ }).waitFor();
    expect(await valuesOf(group)).toEqual({ a: "saved" });
    await focused(page).toMatch(/^Restored from the state of/);
    await page.evaluate('location.hash = "#/data"');
    await page.getByText("Restored from the state of").waitFor({ state: "detached" });
  });

  test("a restore takes the revision as it prints it, gives it one time, and forgets a finished attempt", async () => {
    await fill("seed", many("a", 100, "1"));
    await adminOf("seed").createBackup();
    // A restore raises the revisions of its target above a thousand.
    await adminOf("seed").restore({ into: "high" });
    await adminOf("high").createBackup();
    const revision = await fill("high", { a: "2" });
    await sleep(1100);
    await adminOf("high").createBackup();
    await fill("high", { a: "3" });
    const page = await open("#/backups?group=high");
    await button(page, /^Restore…/)
      .first()
      .click();
    const [, state] = /The last state, of (.*?\(revision [\d,]*\d)/.exec(
      (await page.getByRole("dialog").textContent())!,
    )!;
    expect(state).toContain(`revision ${revision.toLocaleString("en")}`);
    await page.getByLabel("Into the group").fill("high");
    await page.getByLabel("Another time or revision").check();
    await page.getByLabel("As of").fill(revision.toLocaleString("en"));
    await click(page, "Restore");
    await shows(page, `The state of ${state}) adds`);
    await click(page, "Restore");
    await page.getByRole("link", { name: /^a000/ }).waitFor();
    await page.goBack();
    await button(page, /^Restore…/)
      .first()
      .click();
    await shows(page, "The state that you restored before");
    expect(await page.getByText("before your first attempt").count()).toBe(0);
  });

  test("the admin of one group is offered that group, and learns which names it may use", async () => {
    await fill("own", { a: "1" });
    await adminOf("own").createBackup();
    const { token } = await adminOf("default").createToken({ name: "own", role: "admin", groups: ["own"] });
    const prepare = (page: Page) => page.addInitScript(`sessionStorage.setItem("durable-raft-token", "${token}")`);
    const page = await openRestore("own", { prepare });
    expect(await page.getByLabel("Into the group").inputValue()).toBe("own");
    await page.getByLabel("Into the group").fill("other");
    await click(page, "Restore");
    await shows(page, "Your token may administer all keys in own. Enter the name of such a group.");
  });

  test("a stopped copy is finished after a reload, and a copy says how many keys it has skipped", async () => {
    await fill("twins", many("a/", 260, "v"));
    const page = await open("#/data?group=twins&prefix=a/");
    const copyTo = async (prefix: string): Promise<void> => {
      await click(page, "Copy all…");
      await page.getByLabel("New prefix").fill(prefix);
      await click(page, "Copy");
    };
    let requests = 0;
    await page.route(/\/copy(\?|$)/, async (route) => {
      if ((requests += 1) === 1) await click(page, "Cancel");
      await route.continue();
    });
    await copyTo("b/");
    await shows(page, "Stopped. Copied 250 keys so far.");
    await page.reload();
    await click(page, /^Finish…/);
    await click(page, "Finish");
    await focused(page).toBe("Copied 260 keys. Done");
    expect([await valuesOf("twins", "b/"), await button(page, /^Finish…/).count()]).toEqual([many("b/", 260, "v"), 0]);

    // The other 258 names have equal keys, as after a copy that another browser has stopped.
    await fill("twins", many("a/", 2, "w"));
    await clientOf("twins").delete("a/259");
    await copyTo("a/");
    await shows(page, "The name a/000 is taken, like 1 other.");
    await page.getByLabel("Keep the key that has it").check();
    await click(page, "Copy");
    await shows(page, "Copied 1 key. Skipped 259 keys with a taken name.");
  });

  test("different values of an object look different, and can be read whole", async () => {
    await call("/samples");
    const page = await open("#/tables?group=SAMPLES%2Fone&table=replicated_values");
    await shows(page, "8 rows of");
    expect(await page.getByRole("cell").allTextContents()).toEqual([
      "9007199254740993n",
      '"9007199254740993"',
      "NaN",
      '"NaN"',
      "Uint8Array(x'00ff')",
      '"00ff"',
      'Date("1970-01-01T00:00:00.000Z")',
      expect.stringMatching(/^"long long .*… \(100 kB\)/),
    ]);
    await click(page, /^Show all/);
    expect(await page.getByRole("dialog").getByLabel("Value", { exact: true }).textContent()).toBe(
      `"${"long ".repeat(20_000)}end"`,
    );
  });

  test("a line break differs from its escape, and a long text does not squeeze a table or hide a label", async () => {
    await call("/samples");
    const page = await open("#/tables?group=SAMPLES%2Fone&table=notes", { viewport: { width: 800, height: 700 } });
    await shows(page, "3 rows of");
    const linesOf = (text: string): Promise<number> =>
      page.evaluate(`{
        const texts = document.createTreeWalker(document.querySelector("tbody"), NodeFilter.SHOW_TEXT);
        while (!texts.nextNode().data.endsWith("${text}"));
        const range = new Range();
        range.selectNodeContents(texts.currentNode);
        range.setStart(texts.currentNode, range.endOffset - ${text.length});
        range.getClientRects().length;
      }`);
    expect([await linesOf("1234567890"), await linesOf("customers/europe/")]).toEqual([1, 1]);
    expect((await page.locator("td[data-label=name]").allTextContents()).slice(0, 2)).toEqual([
      "a\\u{a}b",
      "a\\u{5c}u{a}b",
    ]);
    await click(page, /^Show all/);
    await shows(page, /^x{3000}end$/);
    await click(page, "Close");
    await page.getByRole("link", { name: "All tables" }).click();
    await page.getByRole("cell", { name: "identifier" }).waitFor();
    expect(await linesOf("identifier")).toBe(1);
    await page.setViewportSize(phone.viewport);
    expect(await page.evaluate("getComputedStyle(document.querySelector('tbody th'), '::before').content")).toBe(
      '"Table"',
    );
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(phone.viewport.width);
  });

  test("the focus follows a search, an opened key, a revert and the deletion of a folder", async () => {
    await fill("default", { "keys/a": "1", "keys/b": "1" });
    await fill("default", { "keys/a": "2" });
    const page = await open("#/data");
    await page.getByLabel("Keys that begin with").fill("keys/");
    await page.keyboard.press("Enter");
    await page.getByRole("link", { name: /^b/ }).waitFor();
    await focused(page).toBe("Keys that begin with");
    await page.getByRole("link", { name: /^a/ }).press("Enter");
    await focused(page).toBe("keys/a");
    await button(page, "History").press("Enter");
    await button(page, /^Compare/).press("Enter");
    await button(page, "Put it back").press("Enter");
    await expect.poll(() => button(page, /^Compare/).count(), patience).toBe(2);
    await expect.poll(() => page.locator(".entry :focus, .entry:focus").count(), patience).toBe(1);
    await button(page, "Delete all…").press("Enter");
    await button(page, "Delete").press("Enter");
    await focused(page).toMatch(/were deleted/);
    await page.keyboard.press("Tab");
    await page.keyboard.press("Enter");
    await focused(page).toMatch(/^Put back 2 keys/);
  });

  test("a layout that is typed into JSON of one line is stored", async () => {
    await pages.put("layout", '{"a":[1,2]}');
    const page = await open("#/data?key=layout");
    await click(page, "Edit");
    await page.getByRole("textbox", { name: "Value" }).fill('{\n  "a": [1, 2]\n}');
    await click(page, "Save");
    await expect.poll(() => pages.get("layout"), patience).toBe('{\n  "a": [1, 2]\n}');
  });
});
