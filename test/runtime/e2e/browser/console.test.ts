/** Uses the console in a real browser, as a person would. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Browser, chromium, type Page } from "playwright-core";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { browserHint, findBrowser } from "../../../harness/browser.ts";
import { connect } from "../../../../src/client/index.ts";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { patience } from "../patience.ts";

const browserPath = findBrowser();
if (browserPath === undefined) console.warn(browserHint);
const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

const folder = mkdtempSync(join(tmpdir(), "durable-raft-console-"));
let cluster: LocalCluster;
let browser: Browser;
/** What no page may cause: errors in its console, and requests to elsewhere. */
const complaints: string[] = [];

beforeAll(async () => {
  if (browserPath === undefined) return;
  cluster = await startTestCluster({
    entry: "test/runtime/workers/live-worker.ts",
    objects: { DURABLE_RAFT_PLAIN_OBJECT: "PlainObject" },
    withConsole: true,
  });
  browser = await chromium.launch({ executablePath: browserPath, args: ["--no-sandbox"] });
});

afterAll(async () => {
  await browser?.close();
  await cluster?.stop();
  rmSync(folder, { recursive: true });
});

async function open(hash: string, options: Parameters<Browser["newPage"]>[0] = {}): Promise<Page> {
  const page = await browser.newPage(options);
  page.on("pageerror", ({ message }) => complaints.push(message));
  page.on("console", (message) => {
    // The browser itself reports each response with an error status.
    const isStatus = message.text().startsWith("Failed to load resource");
    if (message.type() === "error" && !isStatus) complaints.push(message.text());
  });
  page.on("request", (request) => {
    const { origin, protocol } = new URL(request.url());
    if (protocol !== "blob:" && origin !== cluster.url.origin) complaints.push(`request to ${request.url()}`);
  });
  await page.goto(`${cluster.url.href}${hash}`);
  return page;
}

async function put(key: string, value: string): Promise<void> {
  const response = await fetch(new URL(`/v1/kv/${key}`, cluster.url), {
    method: "PUT",
    body: value,
    headers: { "content-type": "text/plain" },
  });
  if (!response.ok) throw new Error(`The put of ${key} has failed: ${await response.text()}`);
}

async function get(key: string): Promise<string> {
  return await (await fetch(new URL(`/v1/kv/${key}`, cluster.url))).text();
}

async function leaderOn(page: Page): Promise<string> {
  return (await page.getByRole("heading", { level: 1, name: /leads/ }).textContent())?.split(" ")[0] ?? "";
}

describe.skipIf(browserPath === undefined)("the console", () => {
  test("finds a key in three clicks, and saves it over nobody else's change", async () => {
    await put("shop/apples/price", "10");
    const page = await open("#/data");
    await page.getByRole("link", { name: "shop/" }).click();
    await page.getByRole("link", { name: "apples/" }).click();
    await page.getByRole("link", { name: "price" }).click();
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByRole("textbox", { name: "Value" }).fill("12");
    await put("shop/apples/price", "11");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("Someone else has changed this key").waitFor();
    expect(await page.getByLabel("Difference").textContent()).toBe("- 11\n+ 12\n");
    expect(await get("shop/apples/price")).toBe("11");
    await page.getByRole("button", { name: "Keep editing" }).press("Enter");
    await expect.poll(() => page.locator(":focus").getAttribute("aria-label"), patience).toBe("Value");
    await put("shop/apples/price", "11");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("button", { name: "Replace theirs with mine" }).click();
    await page.getByRole("button", { name: "Edit" }).waitFor();
    expect(await get("shop/apples/price")).toBe("12");
    await page.close();
  });

  test("lists the beginning of each value as text, without loading large values, also in the past", async () => {
    const raft = connect({ url: cluster.url.origin });
    await raft.put("seen/bytes", Uint8Array.of(0, 255, 16));
    await raft.put("seen/large", "€".repeat(300_000));
    const { revision } = await raft.put("seen/markup", "<b>one</b>\n  two");
    const page = await open("#/data?prefix=seen/");
    const previews = (): Promise<string[]> => page.locator(".preview").allTextContents();
    const expected = ["00 ff 10", `${"€".repeat(200)}…`, "<b>one</b> two"];
    await expect.poll(previews, patience).toEqual(expected);
    const sizes = await page.evaluate<number[]>(
      'performance.getEntriesByType("resource").filter((one) => one.name.includes("/kv/")).map((one) => one.decodedBodySize)',
    );
    expect(sizes).toHaveLength(1);
    expect(sizes[0]).toBeLessThan(5000);
    await raft.deleteMany({ prefix: "seen/" });
    await page.goto(`${cluster.url.href}#/data?prefix=seen/&revision=${revision}`);
    await page.getByRole("button", { name: "Put all back" }).waitFor();
    await expect.poll(previews, patience).toEqual(expected);
    await page.close();
  });

  test("lists limits and results of once by their names", async () => {
    const raft = connect({ url: cluster.url.origin });
    await raft.limit("login/ada", { max: 5, windowMs: 86_400_000, cost: 2 });
    await raft.limit("mail/100%2F", { max: 5, windowMs: 86_400_000, cost: 3, sliding: true });
    await raft.once("webhook/e1", {}, () => ({ paid: true }));
    const page = await open("#/data");
    await page.getByRole("link", { name: "limits and results of once" }).click();
    await expect
      .poll(() => page.locator(".keys :is(.name, .preview)").allTextContents(), patience)
      .toEqual([
        "login/ada limit per 1 d",
        "2 used",
        "mail/100%2F sliding limit per 1 d",
        "3 used",
        "webhook/e1 once",
        'returned {"paid":true}',
      ]);
    await raft.deleteMany({ prefix: "_raft/" });
    await page.close();
  });

  test("keeps the keyboard's place while keys are opened, edited and closed", async () => {
    await put("draft/one", "1");
    const page = await open("#/data?prefix=draft/");
    const focused = page.locator(":focus");
    await page.getByRole("link", { name: "one" }).press("Enter");
    await page.getByRole("button", { name: "Edit" }).press("Enter");
    await expect.poll(() => focused.getAttribute("aria-label"), patience).toBe("Value");
    await page.getByRole("button", { name: "Cancel" }).press("Enter");
    await expect.poll(() => focused.textContent(), patience).toBe("Edit");
    await page.getByRole("button", { name: "Close this key" }).press("Enter");
    await expect.poll(() => focused.textContent(), patience).toMatch(/^one/);
    await page.getByRole("button", { name: "New key" }).press("Enter");
    await page.getByRole("button", { name: "Cancel" }).press("Enter");
    await expect.poll(() => focused.textContent(), patience).toBe("New key");
    await page.close();
  });

  test("shows the change of an open key, and what users stored as text", async () => {
    await put("note", "one");
    const page = await open("#/data?key=note");
    await page.locator(".entry").getByText("one", { exact: true }).waitFor();
    await put("note", "<img src=x onerror=alert(1)>");
    await expect.poll(() => page.locator(".entry").getByText("<img src=x onerror=alert(1)>").count(), patience).toBe(1);
    await page.close();
  });

  test("lists a long folder from its end, and shows new keys without losing a page or a selection", async () => {
    const raft = connect({ url: cluster.url.origin });
    for (let first = 1000; first < 1600; first += 100) {
      const keys = Array.from({ length: 100 }, (_, at) => `orders/${first + at}`);
      await raft.txn({ success: keys.map((key) => ({ put: { key, value: "open" } })) });
    }
    const page = await open("#/data?prefix=orders/");
    const names = (): Promise<string[]> => page.locator(".keys .name").allTextContents();
    await page.getByRole("link", { name: "List from the end" }).click();
    await expect.poll(async () => (await names())[0], patience).toBe("1599");
    await page.getByRole("checkbox", { name: "Select orders/1598" }).check();
    await page.getByRole("button", { name: "Show more" }).click();
    await expect.poll(async () => (await names()).at(-1), patience).toBe("1200");
    await raft.put("orders/1600", "new");
    await expect.poll(names, patience).toEqual(Array.from({ length: 400 }, (_, at) => String(1600 - at)));
    expect(await page.getByRole("checkbox", { name: "Select orders/1598" }).isChecked()).toBe(true);
    await page.getByText("601 keys in all").scrollIntoViewIfNeeded();
    await raft.put("orders/1600", "paid");
    await expect.poll(() => page.locator(".preview").first().textContent(), patience).toBe("paid");
    await page.close();
  });

  test("shows the first key of a folder that was opened while it was empty", async () => {
    const page = await open("#/data?prefix=empty/");
    await page.getByText("No key begins with this.").waitFor();
    await put("empty/first", "1");
    await expect.poll(() => page.locator(".keys .name").allTextContents(), patience).toEqual(["first"]);
    await page.close();
  });

  test("renames a folder with more keys than fit into one step", async () => {
    const keys = Array.from({ length: 260 }, (_, at) => `old/${at}`);
    // On a slow machine, a node refuses some of so many requests at once.
    for (const part of Map.groupBy(keys, (_, at) => at % 4).values()) {
      await Promise.all(part.map((key) => put(key, `value of ${key}`)));
    }
    const page = await open("#/data?prefix=old/");
    await page.getByRole("button", { name: "Rename all…" }).click();
    await page.getByRole("textbox", { name: "New prefix" }).fill("new/ü/");
    await page.getByRole("button", { name: "Rename", exact: true }).click();
    await page.getByRole("navigation", { name: "Folder" }).getByRole("link", { name: "ü/" }).waitFor();
    const left = await fetch(new URL("/v1/kv?prefix=old/", cluster.url));
    expect(await left.json()).toMatchObject({ items: [] });
    expect(await get(encodeURIComponent("new/ü/129"))).toBe("value of old/129");
    await page.close();
  });

  test("keeps type, exact metadata and lifetime through an edit, a renaming and an undone deletion", async () => {
    const metadata = '{ "id": 1234567890123456789, "share": 1.10 }';
    const headers = { "content-type": "application/json", "x-raft-metadata": metadata };
    await fetch(new URL("/v1/kv/trip/a?ttl=1h", cluster.url), { method: "PUT", body: "{}", headers });
    const page = await open("#/data?prefix=trip/&key=trip/a");
    const click = (name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();
    await page.locator(".entry").getByText("1234567890123456789").waitFor();
    await click("Edit");
    await page.getByRole("textbox", { name: "Value" }).fill('{"currency":"EUR",');
    await page.getByText("This is not valid JSON").waitFor();
    await click("Save anyway");
    await click("Rename…");
    await page.getByRole("textbox", { name: "New name" }).fill("trip/b");
    await click("Rename");
    await page.getByRole("heading", { name: "trip/b" }).waitFor();
    await click("Delete all…");
    await click("Delete");
    await click("Put them back");
    await page.getByText("Put back 1 key.").waitFor();
    const stored = await fetch(new URL("/v1/kv/trip/b", cluster.url));
    expect(Object.fromEntries(stored.headers)).toMatchObject({
      ...headers,
      "x-raft-lease": expect.any(String) as string,
    });
    expect(await stored.text()).toBe('{"currency":"EUR",');
    await page.close();
  });

  test("puts back a folder of an earlier revision, and keeps what was written since", async () => {
    for (const key of ["past/a", "past/b"]) await put(key, "then");
    const deletion = await fetch(new URL("/v1/kv?prefix=past/", cluster.url), { method: "DELETE" });
    const { revision } = await deletion.json<{ readonly revision: number }>();
    await put("past/b", "now");
    const page = await open(`#/data?prefix=past/&revision=${revision - 1}`);
    await page.getByRole("button", { name: "Put all back…" }).click();
    await page.getByRole("button", { name: "Put back", exact: true }).click();
    await page.getByText("Put back 1 key. Kept the current value of 1 key.").waitFor();
    expect([await get("past/a"), await get("past/b")]).toEqual(["then", "now"]);
    await page.close();
  });

  test.each([".", ".."])("creates, changes and deletes the key %s, whose path a browser resolves", async (key) => {
    const page = await open("#/data");
    await page.getByRole("button", { name: "New key" }).click();
    await page.getByRole("textbox", { name: "Key" }).fill(key);
    await page.getByRole("textbox", { name: "Value" }).fill("one");
    await page.getByRole("button", { name: "Create" }).click();
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByRole("textbox", { name: "Value" }).fill("two");
    await page.getByRole("button", { name: "Save" }).click();
    await page.locator(".entry").getByText("two", { exact: true }).waitFor();
    const read = async (): Promise<unknown> => {
      const body = JSON.stringify({ keys: [key] });
      return await (await fetch(new URL("/v1/get", cluster.url), { method: "POST", body })).json();
    };
    expect(await read()).toMatchObject({ items: [{ key, value: "two" }] });
    await page.getByRole("button", { name: "Delete…" }).click();
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await expect.poll(read, patience).toMatchObject({ items: [null] });
    await page.close();
  });

  test("replaces a value by a file", async () => {
    await put("logo", "old");
    const page = await open("#/data?key=logo");
    await page.getByRole("button", { name: "Upload…" }).click();
    const file = join(folder, "new.txt");
    writeFileSync(file, "new");
    await page.getByLabel("File", { exact: true }).setInputFiles(file);
    await page.getByRole("button", { name: "Replace" }).click();
    await page.locator(".entry").getByText("new", { exact: true }).waitFor();
    expect(await get("logo")).toBe("new");
    await page.close();
  });

  test("neither deletes, replaces nor reverts a version that came while a dialog was open", async () => {
    for (const value of ["old", "seen"]) await put("contested", value);
    const page = await open("#/data?key=contested");
    const click = (name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();
    const refuses = async (action: string): Promise<void> => {
      await put("contested", `before ${action}`);
      await page.locator(".entry").getByText(`before ${action}`, { exact: true }).waitFor();
      await click(action);
      await page.getByText("This key has changed in the meantime").waitFor();
      expect(await get("contested")).toBe(`before ${action}`);
      await click("Cancel");
    };
    await click("Delete…");
    await refuses("Delete");
    await click("Upload…");
    const file = join(folder, "mine.txt");
    writeFileSync(file, "mine");
    await page.getByLabel("File", { exact: true }).setInputFiles(file);
    await refuses("Replace");
    await click("History");
    await page.getByRole("button", { name: "Compare" }).last().click();
    await page.getByLabel("Difference").waitFor();
    await refuses("Put it back");
    await page.getByRole("button", { name: "Compare" }).last().click();
    await click("Put it back");
    await expect.poll(() => get("contested"), patience).toBe("old");
    await page.close();
  });

  test("warns before it restores into a group with keys", async () => {
    const [source, target] = [
      new URL("/v1/groups/shelf/", cluster.url),
      new URL("/v1/groups/shelf-restored/kv/a", cluster.url),
    ];
    await fetch(new URL("kv/a", source), { method: "PUT", body: "saved" });
    await fetch(new URL("backups", source), { method: "POST" });
    await fetch(target, { method: "PUT", body: "live" });
    const page = await open("#/backups?group=shelf");
    await page.getByRole("button", { name: "Restore…" }).click();
    expect(await page.getByText("This group is not in RAFT_BACKUP_PLAN").count()).toBe(0);
    // A suggestion that arrives during `fill` would stay in the field.
    await expect.poll(() => page.getByLabel("Into the group").inputValue(), patience).toBe("shelf-restored-2");
    await page.getByLabel("Into the group").fill("shelf-restored");
    await page.getByRole("button", { name: "Restore", exact: true }).click();
    await page.getByText("shelf-restored has keys already").waitFor();
    expect(await (await fetch(target)).text()).toBe("live");
    await page.getByRole("button", { name: "Restore", exact: true }).click();
    await page.waitForURL(/group=shelf-restored/);
    expect(await (await fetch(target)).text()).toBe("saved");
    await page.close();
  });

  test("shows and changes the limits of a group", async () => {
    const path = new URL("/v1/groups/small", cluster.url);
    await fetch(path, { method: "PUT", body: JSON.stringify({ max_bytes: 5_000_000, keep_revisions: 10 }) });
    const page = await open("#/groups");
    await page.getByRole("button", { name: "Limits… of small" }).click();
    expect(await page.getByLabel("Megabytes per node").inputValue()).toBe("5");
    await page.getByLabel("Megabytes per node").fill("7.5");
    await page.getByLabel("Revisions in the history").fill("");
    await page.getByRole("button", { name: "Save" }).click();
    await expect.poll(() => page.getByRole("dialog").count(), patience).toBe(0);
    expect(await (await fetch(path)).json()).toMatchObject({ max_bytes: 7_500_000, keep_revisions: null });
    await page.close();
  });

  test("makes a token with limits, changes them, and shows what it uses", async () => {
    const page = await open("#/tokens");
    await page.getByRole("button", { name: "New token" }).click();
    await page.getByRole("textbox", { name: "Name" }).fill("trial");
    await page.getByRole("textbox", { name: "Keys that begin with" }).fill("trial/");
    await page.getByText("Limits", { exact: true }).last().click();
    await page.getByRole("textbox", { name: "Keys", exact: true }).fill("10");
    await page.getByRole("button", { name: "Create" }).click();
    const secret = (await page.locator(".secret").textContent()) ?? "";
    await fetch(new URL("/v1/kv/trial/one", cluster.url), {
      method: "PUT",
      body: "1",
      headers: { authorization: `Bearer ${secret}` },
    });
    await page.getByRole("button", { name: "Limits… of trial" }).click();
    await page.getByRole("textbox", { name: "Keys", exact: true }).fill("20");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("20 keys").waitFor();
    await page.getByRole("button", { name: "Usage of trial" }).click();
    await expect.poll(() => page.getByText("1 of 20").count(), patience).toBe(1);
    await page.close();
  });

  test("asks for a token, and offers what that one may do", async () => {
    await put("shop/pears", "3");
    const create = await fetch(new URL("/v1/tokens", cluster.url), {
      method: "POST",
      body: JSON.stringify({ name: "guest", role: "reader", prefixes: ["shop/"] }),
    });
    const { token } = await create.json<{ readonly token: string }>();
    const page = await open("openapi.json");
    // A deployment lets nobody in without a token, as opposed to this cluster.
    await page.route("**/v1/token", (route) =>
      route.request().headers()["authorization"] === `Bearer ${token}`
        ? route.continue()
        : route.fulfill({
            status: 401,
            json: { error: { code: "unauthorized", message: "Unknown.", ambiguous: false } },
          }),
    );
    await page.goto(`${cluster.url.href}#/data`);
    await page.getByLabel("Token").fill("wrong");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByText("No such token.").waitFor();
    await page.getByLabel("Token").fill(token);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("link", { name: "shop/" }).click();
    await page.getByRole("link", { name: "pears" }).click();
    await page.locator(".entry").getByText("3", { exact: true }).waitFor();
    expect(await page.getByRole("button", { name: /Edit|New key|Delete/ }).count()).toBe(0);
    await page.getByRole("link", { name: "Overview" }).click();
    await page.getByRole("img", { name: /n1 \w+, n2 \w+, n3/ }).waitFor();
    expect(await page.getByRole("link", { name: "tour" }).count()).toBe(0);
    await page.evaluate(`location.hash = "#/cluster"`);
    await page.getByRole("heading", { name: "Nodes" }).waitFor();
    await page.evaluate(`location.hash = "#/tokens"`);
    await page.getByText("Your token may read the keys that begin with shop/ in default.").waitFor();
    expect(await page.getByRole("alert").count()).toBe(0);
    await page.close();
  });

  test("shows who holds a lock and who waits for it, and releases it", async () => {
    const take = (query: string, client: string): Promise<Response> =>
      fetch(new URL(`/v1/locks/team%2Fdeploy?${query}`, cluster.url), { method: "POST", body: client });
    const { token } = await (await take("ttl=60s", "ada")).json<{ readonly token: number }>();
    const waiting = take("ttl=60s&wait=60s", "grace");
    const page = await open("#/coordination");
    const row = page.getByRole("row", { name: /^team\/deploy/ });
    await expect
      .poll(async () => {
        await page.getByRole("button", { name: "Refresh locks" }).click();
        return await row.getByRole("link").allTextContents();
      }, patience)
      .toEqual(["ada", "grace"]);
    await page.getByRole("button", { name: "Release… team/deploy" }).click();
    await page.getByRole("button", { name: "Release", exact: true }).click();
    const next = await (await waiting).json<{ readonly token: number }>();
    expect(next.token).toBeGreaterThan(token);
    await page.close();
  });

  test("edits JSON in lines, sets the properties of its key, and deletes a selection", async () => {
    const address = new URL("/v1/kv/set/a", cluster.url);
    await Promise.all([put("set/a", '{"n":1.10,"s":"<b>"}'), put("set/b", "")]);
    const page = await open("#/data?contains=SET/&key=set/a");
    const click = (name: string): Promise<void> => page.getByRole("button", { name, exact: true }).click();
    await click("Edit");
    const field = page.getByRole("textbox", { name: "Value" });
    expect(await field.inputValue()).toBe('{\n  "n": 1.10,\n  "s": "<b>"\n}');
    await field.fill('{\n  "n": 1.20\n}');
    await click("Save");
    await page.getByText("2 versions").waitFor();
    await click("Properties…");
    await page.getByLabel("Type").fill("application/json");
    await page.getByLabel("Expires after").fill("2h");
    await page.getByLabel("Metadata").fill('{"by": "ä"}');
    await click("Save");
    await page.getByText("left of 2 h").waitFor();
    const stored = await fetch(address);
    expect(Object.fromEntries(stored.headers)).toMatchObject({
      "content-type": "application/json",
      "x-raft-metadata": String.raw`{"by": "\u00e4"}`,
    });
    expect(await stored.text()).toBe('{"n":1.20}');
    for (const key of ["set/a", "set/b"]) await page.getByLabel(`Select ${key}`).check();
    await click("Delete selected…");
    await click("Delete");
    await page.getByText(/^0 matches/).waitFor();
    await page.close();
  });

  test("reads stale keys without a majority, and replaces a node that stays away", async () => {
    const post = (path: string, json: object): Promise<Response> =>
      fetch(new URL(path, cluster.url), { method: "POST", body: JSON.stringify(json) });
    await fetch(new URL("/v1/groups/frail/kv/kept", cluster.url), { method: "PUT", body: "[7]" });
    await fetch(new URL("/v1/groups/frail/kv/kept?node=n1", cluster.url));
    for (const node of ["n2", "n3"]) await post(`/_durable-raft/nodes/frail/${node}`, { fault: "stopped" });
    const page = await open("#/data?group=frail");
    await page.getByText("The group is unavailable.").waitFor();
    await page.getByRole("link", { name: "kept" }).click();
    await page.getByLabel("Value").getByText("7").waitFor();
    expect(await page.getByRole("button", { name: /Edit|New key|Delete/ }).count()).toBe(0);
    await post("/_durable-raft/nodes/frail/n2", { fault: null });
    await page.getByRole("button", { name: "Edit" }).waitFor();
    await page.getByRole("link", { name: "Overview" }).click();
    await page.getByRole("button", { name: "Replace n3…" }).click();
    await page.getByRole("button", { name: "Replace", exact: true }).click();
    await page.getByText("3 of 3 nodes up").waitFor();
    await page.getByRole("link", { name: /^Keys 1 / }).waitFor();
    expect(await (await fetch(new URL("/v1/groups/frail/cluster/members", cluster.url))).json()).toMatchObject({
      members: ["n1", "n2", "n3.2-eeur"].map((id) => ({ id, role: "voter" })),
    });
    await page.close();
  });

  test("marks a group without a majority, explains it on a phone's first screen, and calls its nodes down in each view", async () => {
    await fetch(new URL("/v1/groups/broken/kv/key", cluster.url), { method: "PUT", body: "1" });
    for (const node of ["n2", "n3"]) {
      const body = JSON.stringify({ fault: "stopped" });
      await fetch(new URL(`/_durable-raft/nodes/broken/${node}`, cluster.url), { method: "POST", body });
    }
    const page = await open("#/groups", { viewport: { width: 390, height: 844 } });
    const cellsOf = (name: string): Promise<string[]> =>
      page
        .getByRole("row")
        .filter({ has: page.getByRole("link", { name, exact: true }) })
        .getByRole("cell")
        .allTextContents();
    await expect
      .poll(async () => (await cellsOf("broken")).slice(0, 2), patience)
      .toEqual(["no majority", "unavailable"]);
    await expect.poll(async () => (await cellsOf("default"))[0], patience).toBe("healthy");
    for (const view of ["groups", "overview", "cluster", "live"]) {
      await page.evaluate(`location.hash = "#/${view}?group=broken"`);
      if (view === "cluster") await page.getByRole("row", { name: /^Node n2.*down/ }).waitFor();
      else if (view !== "groups") await page.getByRole("img", { name: /n2 down, n3 down/ }).waitFor();
      const box = await page.locator("p", { hasText: "so there is no majority" }).boundingBox();
      expect((box?.y ?? Infinity) + (box?.height ?? 0)).toBeLessThan(844);
    }
    await page.close();
  });

  test.each([
    { quiescent: true, stopped: ["n3"], heading: "This group needs attention" },
    { quiescent: false, stopped: ["n3"], heading: "This group needs attention" },
    { quiescent: true, stopped: ["n2", "n3"], heading: "This group is unavailable" },
  ])("opens Cluster with the problem if $stopped are down and idle is $quiescent", async (given) => {
    const { quiescent, stopped, heading } = given;
    const group = `troubled-${stopped.length}-${quiescent}`;
    await fetch(new URL(`/v1/groups/${group}/kv/key`, cluster.url), { method: "PUT", body: "1" });
    for (const node of stopped) {
      const body = JSON.stringify({ fault: "stopped" });
      await fetch(new URL(`/_durable-raft/nodes/${group}/${node}`, cluster.url), { method: "POST", body });
    }
    const state = await (await fetch(new URL(`/v1/groups/${group}/cluster`, cluster.url))).json<object>();
    const page = await open("#/groups");
    await page.route(/\/v1\/.*cluster(\?|$)/, (route) =>
      route.fulfill({ json: { ...state, last_request_ms: undefined, quiescent } }),
    );
    await page.evaluate(`location.hash = "#/cluster?group=${group}"`);
    const parts = page.locator(".situation > section:first-child > *");
    await expect
      .poll(async () => (await parts.allInnerTexts()).slice(0, 2), patience)
      .toEqual([heading, expect.stringContaining("n3")]);
    expect(await page.getByRole("button", { name: "Wake it" }).count()).toBe(quiescent && stopped.length < 2 ? 1 : 0);
    await page.close();
  });

  test.each(["light", "dark"] as const)("gives votes and entries the laboratory's %s colours", async (colorScheme) => {
    const live = await open("#/live", { colorScheme });
    await live.locator(".legend").waitFor();
    // A message is on the page for half a second, so this adds one of each kind that stays.
    const colours = await live.evaluate(`["vote", "granted", "entries"].map((kind) => {
      const dot = document.createElementNS("http://www.w3.org/2000/svg", "circle");
      dot.setAttribute("class", "message " + kind);
      return getComputedStyle(document.querySelector("svg.scene").appendChild(dot)).fill;
    })`);
    const legend = await live.evaluate(`[".vote", ".entries"].map((kind) =>
      getComputedStyle(document.querySelector(".legend " + kind), "::before").backgroundColor)`);
    await live.close();
    const lab = await open("console/lab/#story=election", { colorScheme });
    await lab.locator(".legend").waitFor();
    const [votes, entries] = await lab.evaluate<string[]>(
      '[".of-vote", ".of-log"].map((kind) => getComputedStyle(document.querySelector(".legend " + kind)).color)',
    );
    expect({ colours, legend }).toEqual({ colours: [votes, votes, entries], legend: [votes, entries] });
    await lab.close();
  });

  test("keeps the buttons of a node on one line, and shows no round trip until it is known", async () => {
    const state = await (await fetch(new URL("/v1/cluster", cluster.url))).json<{ nodes: object[] }>();
    const nodes = state.nodes.map((node) => ({ ...node, version: "0.1.0+667384c9", round_trip_ms: 0 }));
    const page = await open("#/groups", { viewport: { width: 1024, height: 740 } });
    await page.route(/\/v1\/.*cluster(\?|$)/, (route) => route.fulfill({ json: { ...state, nodes } }));
    await page.evaluate('location.hash = "#/cluster"');
    await page.getByText("0.1.0+667384c9").first().waitFor();
    expect.soft(await page.locator('[data-label="Round trip"]').allTextContents()).toEqual(nodes.map(() => "–"));
    const tops = await page.evaluate<number[]>(
      '[...document.querySelectorAll("td button")].map((button) => button.getBoundingClientRect().top)',
    );
    expect(new Set(tops).size).toBe(nodes.length);
    await page.close();
  });

  test("loads the library of its charts, and draws them for a group that is awake", async () => {
    const state = await (await fetch(new URL("/v1/cluster", cluster.url))).json<object>();
    const page = await open("#/groups");
    await page.route(/\/v1\/.*cluster(\?|$)/, (route) => route.fulfill({ json: { ...state, quiescent: false } }));
    await page.evaluate('location.hash = "#/cluster"');
    await expect.poll(() => page.locator(".plot canvas").count(), patience).toBe(3);
    await page.close();
  });

  test("shows the nodes, the leader and the way to the tour on the first screen of a laptop, and the cost below", async () => {
    await put("note", "one");
    const page = await open("", { viewport: { width: 1366, height: 768 } });
    for (const part of [
      page.getByRole("img", { name: /^n\d leads: n1 \w+, n2 \w+, n3 \w+$/ }),
      page.getByRole("heading", { name: /^n\d leads/ }),
      page.getByRole("link", { name: "Take the tour" }),
      page.getByRole("link", { name: "The laboratory" }),
    ]) {
      const { y = Infinity, height = 0 } = (await part.boundingBox()) ?? {};
      expect(y + height).toBeLessThan(768);
    }
    expect((await page.locator("#cost table").boundingBox())?.y).toBeGreaterThan(700);
    await page.getByRole("link", { name: "Take the tour" }).click();
    await page.getByText("1 of 6").waitFor();
    await page.close();
  });

  test("draws an idle group without further requests, and offers no tour where Live is missing", async () => {
    const state = await (await fetch(new URL("/v1/cluster", cluster.url))).json<object>();
    const page = await open("openapi.json");
    await page.clock.install();
    await page.route("**/_durable-raft/**", (route) => route.fulfill({ status: 404 }));
    await page.route(/\/v1\/.*cluster(\?|$)/, (route) =>
      route.fulfill({ json: { ...state, last_request_ms: undefined, quiescent: true, leader: null } }),
    );
    await page.goto(cluster.url.href, { waitUntil: "networkidle" });
    await page.getByRole("heading", { name: "This group is idle" }).waitFor();
    await page.getByRole("img", { name: "n1 idle, n2 idle, n3 idle" }).waitFor();
    await page.getByRole("link", { name: /^Keys \d/ }).waitFor();
    const requested: string[] = [];
    page.on("request", (request) => requested.push(request.url()));
    await page.clock.runFor(60_000);
    expect(await page.getByRole("link", { name: "tour" }).count()).toBe(0);
    expect(requested).toEqual([]);
    await page.close();
  });

  test("draws the entry that a cut-off leader could not commit beside that of its successor, and then replaces it", async () => {
    const write = (): Promise<Response> =>
      fetch(new URL("/v1/groups/forked/kv/a", cluster.url), { method: "PUT", body: "1" });
    await write();
    const page = await open("#/live?group=forked");
    await page.getByRole("button", { name: "Pause" }).click();
    const leader = await leaderOn(page);
    const other = leader === "n1" ? "n2" : "n1";
    const titles = (node: string): Promise<string[]> =>
      page.evaluate(`[...document.querySelectorAll('[data-node="${node}"] .log-entry')].map(({ title }) => title)`);
    const fault = JSON.stringify({ fault: "cut" });
    await fetch(new URL(`/_durable-raft/nodes/forked/${leader}`, cluster.url), { method: "POST", body: fault });
    await write();
    await expect.poll(async () => (await titles(leader)).at(-1), patience).toMatch(/uncommitted$/);
    const [, index, term] = /^Index (\d+), term (\d+)/.exec((await titles(leader)).at(-1) ?? "") ?? [];
    const successor = new RegExp(`^Index ${index}, term (?!${term},)\\d+, committed$`);
    await expect.poll(() => titles(other), patience).toContainEqual(expect.stringMatching(successor));
    await page.getByRole("button", { name: `Reconnect ${leader}` }).click();
    await expect.poll(() => titles(leader), patience).toContainEqual(expect.stringMatching(successor));
    await page.close();
  });

  test("shows how far a node is behind that was stopped before the page was opened", async () => {
    const raft = connect({ url: cluster.url.origin, group: "lagging" });
    await raft.put("a", "1");
    await fetch(new URL("/v1/groups/lagging/kv/a?node=n3", cluster.url));
    const fault = JSON.stringify({ fault: "stopped" });
    await fetch(new URL("/_durable-raft/nodes/lagging/n3", cluster.url), { method: "POST", body: fault });
    const page = await open("#/live?group=lagging");
    const row = page.locator('[data-node="n3"]');
    await row.getByText(/^ends at \d in term \d+, \d\d+ entries behind$/).waitFor();
    await page.getByRole("button", { name: "One write a second" }).click();
    await page.getByRole("button", { name: "Start n3" }).click();
    await expect.poll(() => row.locator(".log-entry").count(), patience).toBe(12);
    await page.close();
  });

  test("guides a newcomer who stops a follower back to the leader", async () => {
    const page = await open("#/live?tour=1");
    await page.getByRole("button", { name: "Next" }).click();
    await page.getByRole("button", { name: "Next" }).click();
    const leader = await leaderOn(page);
    const follower = cluster.members.find(({ id }) => id !== leader)?.id ?? "";
    await page.getByRole("button", { name: `Stop ${follower}` }).click();
    await page.getByText(`${follower} is down. It did not lead`).waitFor();
    await page.getByRole("button", { name: `Start ${follower}` }).click();
    await expect.poll(() => page.getByText(/^Now stop n\d/).count(), patience).toBe(1);
    await page.close();
  });

  test("shows a leader that is stopped and replaced, by keyboard alone", async () => {
    const page = await open("#/live");
    const leader = await leaderOn(page);
    const digit = cluster.members.findIndex(({ id }) => id === leader) + 1;
    await page.keyboard.press(String(digit));
    await page.getByRole("heading", { name: new RegExp(`^(?!${leader})n\\d leads`) }).waitFor();
    await page.getByRole("img", { name: new RegExp(`${leader} down`) }).waitFor();
    await page.keyboard.press(String(digit));
    await expect
      .poll(() => page.getByRole("img", { name: new RegExp(`${leader} follower`) }).count(), patience)
      .toBe(1);
    await page.close();
  });

  test("has no findings of an accessibility checker, light and dark, and fits a phone", async () => {
    await put("note", "one");
    const page = await open("", { viewport: { width: 360, height: 740 } });
    await page.evaluate(axe);
    const findings: string[] = [];
    for (const view of [
      "overview",
      "cluster",
      "data",
      "data?key=note",
      "coordination",
      "backups",
      "groups",
      "tokens",
      "live",
    ]) {
      await page.evaluate(`location.hash = "#/${view}"`);
      await page.getByRole("heading", { level: 1 }).waitFor();
      await expect.poll(() => page.locator(".waiting").count(), patience).toBe(0);
      for (const colorScheme of ["light", "dark"] as const) {
        await page.emulateMedia({ colorScheme });
        const found = await page.evaluate<string[]>(
          "axe.run().then(({ violations }) => violations.map(({ id, nodes }) => id + ': ' + nodes[0].html))",
        );
        findings.push(...found.map((finding) => `${view} ${colorScheme} ${finding}`));
      }
      const width = await page.evaluate<number>("document.documentElement.scrollWidth");
      if (width > 360) findings.push(`${view} is too wide`);
    }
    expect(findings).toEqual([]);
    await page.close();
  });

  test("caused no error in the browser, and no request to elsewhere", () => {
    expect(complaints).toEqual([]);
  });
});
