/** Tests in a real browser that each write of a key rests on the version that the user has seen. */

import { readFileSync } from "node:fs";
import * as fc from "fast-check";
import type { Page } from "playwright-core";
import { describe, expect, test } from "vitest";
import { connect } from "../../../../src/client/index.ts";
import { patience } from "../patience.ts";
import { consolePages, isBrowserMissing } from "./pages.ts";

const pages = consolePages();
const { open, put, get } = pages;

/** All that a key has. */
interface Stored {
  readonly value: string;
  readonly type: string;
  readonly metadata: string | null;
  readonly hasTtl: boolean;
}

const plain: Stored = { value: "", type: "text/plain", metadata: null, hasTtl: false };
/** A parser would change its spaces, its digits and its order. */
const metadata = '{ "2": 1.10, "1": 1234567890123456789, "by": "ada" }';

function urlOf(path: string): URL {
  return new URL(`/v1/${path}`, pages.cluster.url);
}

/** Writes as another client, and returns the revision. */
async function write(key: string, given: Partial<Stored> | null): Promise<number> {
  const stored = { ...plain, ...given };
  const headers = {
    "content-type": stored.type,
    ...(stored.metadata !== null && { "x-raft-metadata": stored.metadata }),
  };
  const request = given === null ? { method: "DELETE" } : { method: "PUT", body: stored.value, headers };
  const response = await fetch(urlOf(`kv/${key}${stored.hasTtl ? "?ttl=1h" : ""}`), request);
  expect(response.ok).toBe(true);
  return (await response.json<{ readonly revision: number }>()).revision;
}

async function read(key: string): Promise<Stored | null> {
  const response = await fetch(urlOf(`kv/${key}`));
  // `text()` would drop a byte order mark.
  const value = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(await response.arrayBuffer());
  const { headers } = response;
  if (response.status === 404) return null;
  const type = headers.get("content-type") ?? "";
  return { value, type, metadata: headers.get("x-raft-metadata"), hasTtl: headers.has("x-raft-lease") };
}

function click(page: Page, name: string): Promise<void> {
  return page.getByRole("button", { name, exact: true }).click();
}

function shows(page: Page, text: string): Promise<void> {
  return page.getByText(text).first().waitFor();
}

function fieldOf(page: Page): ReturnType<Page["getByRole"]> {
  return page.getByRole("textbox", { name: "Value" });
}

async function edit(page: Page, text: string): Promise<void> {
  await click(page, "Edit");
  await fieldOf(page).fill(text);
}

async function saved(page: Page): Promise<void> {
  await fieldOf(page).waitFor({ state: "detached" });
}

/** Opens a key, and lets the minute pass after which the page stops watching it. */
async function openUnwatched(key: string): Promise<Page> {
  const page = await open(`#/data?prefix=${key}&key=${key}`, { prepare: (blank) => blank.clock.install() });
  await page.getByRole("button", { name: "Edit" }).waitFor();
  await expect
    .poll(async () => {
      await page.clock.fastForward(61_000);
      return await page.getByText("does not follow the key any more").count();
    }, patience)
    .toBe(1);
  return page;
}

describe.skipIf(isBrowserMissing)("the editor", () => {
  test("keeps the other client's type after Take theirs, also when the watch has stopped", async () => {
    await put("typed", "one");
    const page = await openUnwatched("typed");
    await edit(page, "mine");
    await write("typed", { value: "theirs", type: "text/csv" });
    await click(page, "Save");
    await click(page, "Take theirs");
    await click(page, "Save");
    await saved(page);
    expect(await read("typed")).toEqual({ ...plain, value: "theirs", type: "text/csv" });
  });

  test("closes when the user takes a binary value", async () => {
    await put("binary", "one");
    const page = await open("#/data?prefix=binary&key=binary");
    await edit(page, "mine");
    await write("binary", { value: "\u0000\u0001", type: "application/x-blob" });
    await click(page, "Save");
    await shows(page, "application/x-blob → text/plain");
    await click(page, "Take theirs");
    await saved(page);
    await shows(page, "00 01");
    expect(await get("binary")).toBe("\u0000\u0001");
  });

  test("shows the other change after Keep editing, and asks again at the next Save", async () => {
    await put("kept", "one");
    const page = await open("#/data?prefix=kept&key=kept");
    await edit(page, "mine");
    await put("kept", "theirs");
    await click(page, "Save");
    await click(page, "Keep editing");
    await expect.poll(() => page.getByLabel("Difference").textContent(), patience).toBe("- one\n+ theirs\n");
    await click(page, "Save");
    await shows(page, "Someone else has changed this key");
    expect(await get("kept")).toBe("theirs");
  });

  test("creates a deleted key again with its TTL and its exact metadata", async () => {
    await write("gone", { value: "one", metadata, hasTtl: true });
    const page = await open("#/data?prefix=gone&key=gone");
    await edit(page, "mine");
    await write("gone", null);
    await click(page, "Save");
    await expect
      .poll(() => page.locator(".changes dd").allTextContents(), patience)
      .toEqual(["text/plain", "1 h", metadata]);
    await click(page, "Create it again");
    await saved(page);
    expect(await read("gone")).toEqual({ ...plain, value: "mine", metadata, hasTtl: true });
  });

  test("can save again if the read after a conflict has failed", async () => {
    await put("unread", "one");
    const page = await open("#/data?prefix=unread&key=unread");
    await edit(page, "mine");
    await page.route(/\?format=json/, (route) =>
      route.fulfill({ status: 400, json: { error: { code: "invalid_parameter", message: "No.", ambiguous: false } } }),
    );
    await put("unread", "theirs");
    await click(page, "Save");
    await shows(page, "Nothing was saved");
    await page.unrouteAll();
    await click(page, "Save");
    await shows(page, "Someone else has changed this key");
    expect(await get("unread")).toBe("theirs");
  });

  test("asks before Escape, a link or a reload discards an edit", async () => {
    await put("unsaved", "one");
    const page = await open("#/data?prefix=unsaved&key=unsaved");
    const asked: string[] = [];
    page.on("dialog", (dialog) => {
      asked.push(dialog.type());
      void (asked.length > 4 ? dialog.accept() : dialog.dismiss());
    });
    await click(page, "New key");
    await page.getByRole("dialog").getByRole("textbox", { name: "Value" }).fill("new");
    await page.keyboard.press("Escape");
    await expect.poll(() => asked, patience).toHaveLength(1);
    await page.getByRole("dialog").getByRole("textbox", { name: "Value" }).fill("");
    await click(page, "Cancel");
    await edit(page, "mine");
    await page.keyboard.press("Escape");
    await click(page, "Close this key");
    await expect.poll(() => asked, patience).toHaveLength(3);
    await page.evaluate("setTimeout(() => location.reload())");
    await expect.poll(() => asked, patience).toEqual(["confirm", "confirm", "confirm", "beforeunload"]);
    expect(await fieldOf(page).inputValue()).toBe("mine");
    await fieldOf(page).press("Escape");
    await saved(page);
  });

  test("keeps an edit through an outage", async () => {
    await put("stormy", "one");
    let hasOutage = false;
    const status = await (await fetch(urlOf("cluster"))).json<{ readonly health: object }>();
    const error = { code: "no_leader", message: "No leader.", ambiguous: false };
    const prepare = async (blank: Page): Promise<void> => {
      const down = { ...status, health: { ...status.health, available: false } };
      await blank.route(/\/cluster(\?|$)/, (route) => (hasOutage ? route.fulfill({ json: down }) : route.continue()));
      await blank.route(/\/kv\?(?!.*stale)/, (route) =>
        hasOutage ? route.fulfill({ status: 503, json: { error } }) : route.continue(),
      );
    };
    const page = await open("#/data?prefix=stormy&key=stormy", { prepare });
    page.on("dialog", (dialog) => void dialog.accept());
    await edit(page, "mine");
    hasOutage = true;
    // The view looks for an outage when its address changes.
    await page.getByRole("link", { name: "List from the end" }).click();
    await shows(page, "The group is unavailable.");
    hasOutage = false;
    await page.getByText("The group is unavailable.").waitFor({ state: "detached" });
    await click(page, "Save");
    await saved(page);
    expect(await get("stormy")).toBe("mine");
  });

  test("changes only what was edited in the metadata, and announces the type of an upload", async () => {
    await write("described", { value: "one", metadata });
    const page = await open("#/data?prefix=described&key=described");
    await click(page, "Properties…");
    const field = page.getByLabel("Metadata");
    await field.fill((await field.inputValue()).replace("ada", "grace"));
    await click(page, "Save");
    await shows(page, "2 versions");
    await click(page, "Upload…");
    const file = `${import.meta.dirname}/../../../../src/tools/console/index.html`;
    await page.getByLabel("File", { exact: true }).setInputFiles(file);
    await shows(page, "The type changes from text/plain to text/html.");
    await page.getByLabel("Keep the type").check();
    await click(page, "Replace");
    await shows(page, "3 versions");
    expect(await read("described")).toEqual({
      ...plain,
      value: readFileSync(file, "utf8"),
      metadata: metadata.replace("ada", "grace"),
    });
  });

  test("keeps what was not edited, and loses no change of another client without asking", async () => {
    const layouts = ["\uFEFFa\r\n%\nb\r", '{"2": 9007199254740993,"1" : "%", "0":1.10}\n', "%"];
    const version = fc.record({
      value: fc.constantFrom(...layouts),
      type: fc.constantFrom("text/plain", "text/x-other"),
      metadata: fc.constantFrom(null, metadata),
      hasTtl: fc.boolean(),
    });
    const step = fc.record({
      theirs: fc.oneof({ arbitrary: version, weight: 3 }, fc.constant(null), fc.constant(undefined)),
      answer: fc.constantFrom("replace", "take", "keep"),
    });
    // The model: what the store has, and what the open edit is based on. Each value has one word, which is edited.
    let stored: Stored | null = { ...plain, value: "\uFEFFa\r\nword0\nb\r", metadata, hasTtl: true };
    let base = stored;
    await write("law", stored);
    const page = await open("#/data?prefix=law&key=law");
    await click(page, "Edit");
    const steps = [
      { theirs: undefined, answer: "replace" } as const,
      ...(await fc.sample(step, { numRuns: 11, seed: 7 })),
    ];
    for (const [at, { theirs, answer }] of steps.entries()) {
      const retype = (text: string): string => text.replace(/word\d+/, `word${2 * at + 1}`);
      await fieldOf(page).fill(retype(await fieldOf(page).inputValue()));
      if (theirs !== undefined && (theirs ?? stored) !== null) {
        stored = theirs && { ...theirs, value: theirs.value.replace("%", `word${2 * at + 2}`) };
        await write("law", stored);
      }
      const hasConflict = stored !== base;
      // A deleted key can't be edited, so the test goes on editing in place of taking the deletion.
      const choice = !hasConflict ? "replace" : answer === "take" && stored === null ? "keep" : answer;
      await click(page, "Save");
      if (hasConflict) {
        const replace = stored === null ? "Create it again" : "Replace theirs with mine";
        await page.getByRole("button", { name: replace }).waitFor();
        await click(page, { replace, take: "Take theirs", keep: "Keep editing" }[choice]);
      }
      if (choice === "replace") {
        stored = { ...(stored ?? base), value: retype(base.value) };
        await saved(page);
        await page
          .locator(".entry .value")
          .getByText(`word${2 * at + 1}`)
          .waitFor();
        await click(page, "Edit");
      }
      if (choice !== "keep") base = stored ?? base;
      expect(await read("law"), `after step ${at}`).toEqual(stored);
    }
  });
});

describe.skipIf(isBrowserMissing)("an open key", () => {
  test("loses its value and its buttons when another client deletes it", async () => {
    await put("doomed", "one");
    const page = await open("#/data?prefix=doomed&key=doomed");
    await page.getByRole("button", { name: "Edit" }).waitFor();
    await write("doomed", null);
    await shows(page, "There is no such key");
    expect(await page.locator(".entry").getByRole("button").allTextContents()).toEqual(["Close this key", "History"]);
    expect(await page.locator(".entry .value").count()).toBe(0);
  });

  test("says since when it was not updated, and catches up when the user returns to the tab", async () => {
    await put("resting", "one");
    const page = await openUnwatched("resting");
    await page.locator(".entry").getByText("Not updated since").waitFor();
    await put("resting", "two");
    await page.evaluate('dispatchEvent(new Event("focus"))');
    await page.locator(".entry").getByText("two", { exact: true }).waitFor();
    expect(await page.locator(".entry").getByText("Not updated since").count()).toBe(0);
  });

  test("notices an outage, a stopped server and their end while it follows the key", async () => {
    await put("unheard", "one");
    const status = await (await fetch(urlOf("cluster"))).json<{ readonly health: object }>();
    const page = await open("#/data?prefix=unheard&key=unheard", { prepare: (blank) => blank.clock.install() });
    await page.getByRole("button", { name: "Edit" }).waitFor();
    const notices = async (): Promise<string[]> => {
      // A change keeps the page following, however long this takes.
      await put("unheard", "one");
      await page.clock.fastForward(5000);
      return await page.locator(".entry .freshness").allTextContents();
    };
    const down = { ...status, health: { ...status.health, available: false } };
    await page.route(/\/cluster(\?|$)/, (route) => route.fulfill({ json: down }));
    await expect.poll(notices, patience).toEqual([expect.stringMatching(/Not updated since .* can't serve requests/)]);
    await page.route(/\/cluster(\?|$)/, (route) => route.abort());
    await expect.poll(notices, patience).toEqual([expect.stringContaining("The server does not respond.")]);
    await page.unrouteAll();
    await expect.poll(notices, patience).toEqual([]);
  });
});

describe.skipIf(isBrowserMissing)("putting back", () => {
  test("shows the TTL, type and metadata that a revert brings, and can leave out the TTL", async () => {
    const earlier = { value: "old", type: "text/csv", metadata, hasTtl: true };
    await write("reverted", earlier);
    await put("reverted", "new");
    const page = await open("#/data?prefix=reverted&key=reverted");
    await click(page, "History");
    await page.getByRole("button", { name: "Compare" }).click();
    await expect
      .poll(() => page.locator(".changes dd").allTextContents(), patience)
      .toEqual(["text/plain → text/csv", "none → 1 h", `none → ${metadata}`]);
    await shows(page, "The key will expire.");
    await page.getByLabel("Without a TTL").check();
    await click(page, "Put it back");
    await expect.poll(() => read("reverted"), patience).toEqual({ ...earlier, hasTtl: false });
  });

  test("reverts a key from a past view, over the version that the comparison shows", async () => {
    const revision = await write("past", { value: "old" });
    await put("past", "new");
    const page = await open(`#/data?prefix=past&key=past&revision=${revision}`);
    const difference = (): Promise<string | null> => page.getByLabel("Difference").textContent();
    await click(page, "Put this key back…");
    expect(await difference()).toBe("- new\n+ old\n");
    await put("past", "newer");
    await click(page, "Put it back");
    await shows(page, "This key has changed in the meantime");
    await expect.poll(difference, patience).toBe("- newer\n+ old\n");
    expect(await get("past")).toBe("newer");
    await click(page, "Put it back");
    await page.getByRole("button", { name: "Edit" }).waitFor();
    expect(await get("past")).toBe("old");
  });

  test("steps back from the latest revision, also the second time", async () => {
    await put("shop/price", "10");
    const page = await open("#/data?prefix=shop/");
    for (const price of ["10", "20"]) {
      await put("shop/price", price);
      await click(page, "Delete all…");
      await click(page, "Delete");
      await shows(page, "were deleted");
      await page.getByRole("button", { name: "Go back in time" }).click();
      await page.getByRole("slider").press("ArrowLeft");
      await click(page, "Put all back…");
      await click(page, "Put back");
      await shows(page, "Put back 1 key.");
      await page.getByRole("button", { name: "New key" }).waitFor();
      expect(await get("shop/price")).toBe(price);
    }
  });

  test("lists the keys of a folder that change, and replaces none that has changed since", async () => {
    for (const key of ["a", "b", "same"]) await put(`folder/${key}`, "then");
    const revision = await write("folder/lost", { value: "then", hasTtl: true });
    await write("folder/lost", null);
    for (const key of ["a", "b"]) await write(`folder/${key}`, { value: "now", type: "text/csv" });
    const page = await open(`#/data?prefix=folder/&revision=${revision}`);
    await click(page, "Put all back…");
    await shows(page, "1 deleted key will return. 1 had a TTL");
    await page.getByLabel("Also replace").check();
    await page.getByRole("dialog").getByText("folder/a").click();
    await shows(page, "text/csv → text/plain");
    await put("folder/a", "before the run");
    await click(page, "Put back");
    await shows(page, "folder/a has changed in the meantime");
    expect([await get("folder/a"), await read("folder/lost")]).toEqual(["before the run", null]);
    const interfere: Parameters<Page["route"]>[1] = (route) =>
      put("folder/b", "during the run").then(() => route.continue());
    await page.route(/%62\?revert=/, interfere, { times: 1 });
    await click(page, "Put back");
    await shows(page, "folder/b has changed in the meantime");
    expect([await get("folder/a"), await get("folder/b")]).toEqual(["then", "during the run"]);
    await click(page, "Put back");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    expect([await get("folder/b"), await get("folder/lost")]).toEqual(["then", "then"]);
  });

  test("stops at Cancel, continues, and warns before it replaces many keys", async () => {
    const keys = Array.from({ length: 300 }, (_, at) => ({ put: { key: `long/${at}`, value: "1" } }));
    const raft = connect({ url: pages.cluster.url.origin });
    for (let from = 0; from < keys.length; from += 100) await raft.txn({ success: keys.slice(from, from + 100) });
    const { revision } = await raft.deleteMany({ prefix: "long/" });
    const page = await open(`#/data?prefix=long/&revision=${revision - 1}`);
    await page.route(/\/copy/, (route) => click(page, "Cancel").then(() => route.continue()), { times: 1 });
    await click(page, "Put all back…");
    await click(page, "Put back");
    await shows(page, "Stopped. Put back 250 keys.");
    await shows(page, "50 deleted keys will return");
    await click(page, "Put back");
    await shows(page, "Put back 50 keys.");
    await put("long/7", "2");
    await page.goto(`${pages.cluster.url.href}#/data?prefix=long/&revision=${revision - 1}`);
    await click(page, "Put all back…");
    await page.getByLabel("Also replace").check();
    await shows(page, "A change that is made during that time may be replaced.");
    await click(page, "Put back");
    await shows(page, "Put back 300 keys.");
    expect(await get("long/7")).toBe("1");
  });
});
