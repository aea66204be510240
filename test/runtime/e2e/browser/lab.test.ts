/** Uses the laboratory in a real browser, opened from a disk. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { browserHint, findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { bundleLab, readStoryFiles } from "../../../../src/tools/bundles/lab.ts";
import { damages, stepOf, stories } from "../../../tools/lab/stories.ts";
import { patience } from "../patience.ts";

const hasBrowser = findBrowser() !== undefined;
if (!hasBrowser) console.warn(browserHint);

const folder = mkdtempSync(join(tmpdir(), "durable-raft-lab-"));
const address = pathToFileURL(join(folder, "lab.html")).href;
const html = await bundleLab();
writeFileSync(join(folder, "lab.html"), html);
/** What the page may not cause: errors, and requests for anything but itself. */
const complaints: string[] = [];
let browser: Browser;

beforeAll(async () => {
  if (hasBrowser) browser = await launchBrowser();
});

afterAll(async () => {
  await browser?.close();
  rmSync(folder, { recursive: true });
});

async function open(link = address, options: Parameters<Browser["newPage"]>[0] = {}): Promise<Page> {
  const page = await browser.newPage(options);
  page.on("pageerror", ({ message }) => complaints.push(message));
  page.on("console", (message) => complaints.push(message.text()));
  page.on("request", (request) => {
    if (!request.url().startsWith(address)) complaints.push(`request to ${request.url()}`);
  });
  await page.goto(link);
  await page.locator(".sentence").waitFor();
  return page;
}

const textOf = (page: Page, selector: string) => page.locator(selector).innerText();
const press = (page: Page, name: string) => page.getByRole("button", { name, exact: true }).first().click();

const phone = { viewport: { width: 390, height: 844 }, reducedMotion: "reduce" } as const;

/** Presses a key for each caption, and expects that caption, Next, all logs and the first violation on the screen. */
async function stepThrough(page: Page, key: string, captions: readonly string[]): Promise<void> {
  const look = `({
    caption: document.querySelector(".sentence").textContent,
    outside: [...document.querySelectorAll(".sentence, .transport, .logs tbody tr, .verdict p:first-child b")]
      .filter((part) => {
        const { top, bottom, right } = part.getBoundingClientRect();
        return top < 0 || bottom > innerHeight || right > innerWidth;
      })
      .map((part) => part.textContent),
  })`;
  for (const caption of captions) {
    await page.keyboard.press(key);
    await expect
      .poll(() => page.evaluate(look), patience)
      .toEqual({ caption: caption.replaceAll("*", ""), outside: [] });
  }
}

/** The logs on the page, in the form of a story's file: `S1 1 (2)`. */
function logsOf(page: Page): Promise<string[]> {
  return page.evaluate(`[...document.querySelectorAll(".logs tbody tr")].map((row) => [
    row.dataset.node,
    ...[...row.querySelectorAll(".log-entry")].map((cell) => {
      const term = cell.querySelector("b")?.textContent ?? "=";
      return cell.classList.contains("uncommitted") ? "(" + term + ")" : term;
    }),
  ].join(" "))`);
}

test("the page has at most 100 kB when compressed", () => {
  expect(gzipSync(html).length).toBeLessThanOrEqual(100_000);
});

describe.skipIf(!hasBrowser)("the laboratory", () => {
  afterEach(async () => {
    for (const context of browser.contexts()) await context.close();
    const found = complaints.splice(0);
    if (found.length > 0) throw new Error(found.join("\n"));
  });

  test("plays the lesson and each story by the arrow keys to the logs of its file, and back, within a phone's screen", async () => {
    const page = await open(address, phone);
    const files = Object.values(readStoryFiles());
    for (const [at, { id, steps }] of stories.entries()) {
      await page.getByRole("combobox", { name: "Story" }).focus();
      if (at > 0) await page.getByRole("combobox", { name: "Story" }).selectOption(id);
      const captions = steps.map(({ caption }) => caption);
      await expect.poll(() => textOf(page, ".sentence"), patience).toBe(captions[0]!.replaceAll("*", ""));
      const first = await logsOf(page);
      await stepThrough(page, "ArrowRight", captions.slice(1));
      const rows = files[at]!.split("----\n").at(-1)!.trimEnd().split("\n").slice(1);
      const recorded = rows.map((row) => row.split(/ +/).toSpliced(1, 2).join(" "));
      expect(await logsOf(page)).toEqual(expect.arrayContaining(recorded));
      expect(await textOf(page, ".verdict")).toContain("All safety properties hold");
      await stepThrough(page, "ArrowLeft", captions.slice(0, -1).reverse());
      expect(await logsOf(page)).toEqual(first);
    }
  });

  test.each(damages)("shows the harm and the violated properties in $id", async ({ id, harm, properties }) => {
    const { rule, steps } = stories.find((story) => story.id === id)!;
    const captions = steps.map(({ caption, brokenCaption }) => brokenCaption ?? caption);
    const page = await open(address, phone);
    await page.getByRole("combobox", { name: "Break a rule" }).selectOption(rule);
    await expect.poll(() => textOf(page, ".sentence"), patience).toBe(captions[0]);
    await stepThrough(page, "ArrowRight", captions.slice(1));
    expect(await textOf(page, ".requests :is(.lost, .stale)")).toContain(harm);
    expect(await page.locator(".verdict b").allInnerTexts()).toEqual(properties.map((name) => `Violated: ${name}`));
  });

  test("moves the messages of a step, and shows the votes, the leader's indexes and the values that they bring", async () => {
    const page = await open(`${address}#story=lesson&scene=${stepOf("lesson", "are a *majority*")}`);
    const count = (selector: string) => page.locator(selector).count();
    const speed = page.getByRole("combobox", { name: "Speed" });
    await speed.selectOption("0.1");
    await press(page, "Next");
    const position = () => page.locator(".ring .message").first().getAttribute("transform");
    await expect.poll(position, patience).not.toBe(await position());
    expect([await count(".ring .candidate"), await count(".ballot.granted"), await count(".ballot")]).toEqual([
      1, 1, 3,
    ]);
    await speed.selectOption("5");
    await expect.poll(() => count(".ring .leader .ballot.granted"), patience).toBe(2);
    await press(page, "Back");
    await expect.poll(() => count(".ring .candidate"), patience).toBe(1);
    await page.goto(`${address}#story=lesson&scene=${stepOf("lesson", "A second client") + 1}`);
    const texts = (selector: string) => page.locator(selector).allTextContents();
    await expect.poll(() => texts(".ring .value"), patience).toEqual(["value 9", "value 5", "value 9"]);
    expect(await texts(".ring .client text")).toEqual(["client", "write 7: no ok", "client 2", "write 9: ok"]);
    await page.goto(`${address}#story=figure-7&scene=${stepOf("figure-7", "*next index*") + 1}`);
    await expect.poll(() => texts("[data-node=a] .progress"), patience).toEqual(["0", "11"]);
  });

  test("opens the fields of a message and of a node on a click, and acts at that node", async () => {
    const page = await open(`${address}#story=lesson&scene=${stepOf("lesson", "The client writes 5, and") + 1}`, phone);
    const fields = async (name: string) =>
      (await page.getByRole("dialog", { name }).locator("dl").innerText()).replaceAll(/\s+/g, " ");
    await page.locator(".ring .message").first().click();
    expect(await fields("AppendEntries")).toBe(
      "from S1 to S2 term 1 prevLogIndex 1 prevLogTerm 1 entries 5 (term 1) leaderCommit 1",
    );
    await press(page, "Close");
    await page.locator(".ring .leader").click();
    expect(await fields("S1")).toContain("currentTerm 1 votedFor S1 lastLogIndex 2 commitIndex 1");
    await page.getByRole("dialog").getByRole("button", { name: "Crash" }).click();
    await expect.poll(() => textOf(page, ".sentence"), patience).toContain("S1 crashes");
  });

  test.each([0, 12_000])("splits the vote after %i ms of free play, so that its term gets no leader", async (atMs) => {
    const page = await open(`${address}#story=free-5&at=${atMs}`);
    expect(await page.locator(".ring .leader").count()).toBe(atMs === 0 ? 0 : 1);
    await press(page, "Split the vote");
    await expect.poll(() => page.locator(".ring .candidate").count(), patience).toBe(5);
    const later = await open(page.url().replace(`at=${atMs}`, `at=${atMs + 2000}`));
    expect([await later.locator(".ring .leader").count(), await later.locator(".flights li code").count()]).toEqual([
      0, 0,
    ]);
  });

  test("removes a member", async () => {
    const page = await open(`${address}#story=read`);
    await page.getByRole("group", { name: "Node", exact: true }).getByRole("button", { name: "S3" }).click();
    await press(page, "Remove S3");
    await page.getByRole("combobox", { name: "Speed" }).selectOption("5");
    await press(page, "Play");
    await expect.poll(() => textOf(page, ".members"), patience).toBe("Members: voters S1 S2");
  });

  test("replays a run from its address, after actions and free play", async () => {
    const page = await open(`${address}#story=election&scene=11`);
    await press(page, "Delay");
    await press(page, "Drop");
    for (const name of ["Write", "Read", "Add a member", "Cut S1 from S2", "Heal all links"]) await press(page, name);
    await page.getByRole("checkbox", { name: "Check-quorum" }).uncheck();
    await page.getByRole("combobox", { name: "Speed" }).selectOption("5");
    await press(page, "Play");
    await expect.poll(() => textOf(page, ".logs [data-node=S4] th"), patience).toContain("follower");
    await press(page, "Crash");
    await expect.poll(() => page.locator(".ring .leader").count(), patience).toBe(1);
    await press(page, "Pause");
    await page.getByRole("button", { name: "Play" }).waitFor();
    expect(await textOf(page, ".requests")).toMatch(/Write w1 committed at index 3\s+Read at S1 returns/);
    const picture = (shown: Page) =>
      Promise.all([".ring", ".logs", ".flights", ".sentence"].map((part) => shown.locator(part).innerHTML()));
    const seconds = parseFloat(await textOf(page, ".position"));
    expect((Number(new URLSearchParams(page.url()).get("at")) / 1000).toFixed(1)).toBe(seconds.toFixed(1));
    expect(await picture(await open(page.url()))).toEqual(await picture(page));
  });

  test("offers no cut to a single server", async () => {
    const page = await open(`${address}#story=lesson&scene=2&at=0`);
    const all = page.getByRole("button", { name: "All", exact: true });
    expect(await all.getAttribute("aria-disabled")).toBe("true");
    await all.dispatchEvent("click");
    expect(await (await open(page.url())).getByRole("alert").count()).toBe(0);
  });

  test("says in words why a joint configuration refuses a change", async () => {
    const scene = stepOf("joint-change", "Now S2 has both majorities") + 1;
    const page = await open(`${address}#story=joint-change&scene=${scene}&at=0&do=0+add-member+S2+S5`);
    expect(await textOf(page, ".sentence")).toContain("because the group must first leave its joint configuration");
  });

  test("says why a link can't be replayed, and if another release has made it", async () => {
    const page = await open(`${address}#story=election&at=0&do=5+<b>x</b>`);
    expect(await page.getByRole("alert").innerText()).toBe(
      `This link can't be replayed: "5 <b>x</b>" is not an action.`,
    );
    await page.goto(`${address}#v=0.1.0&story=partition`);
    await expect.poll(() => page.getByRole("alert").innerText(), patience).toContain("made with release 0.1.0");
  });

  test("can be used by keyboard alone, and keeps the focus when a message goes", async () => {
    const page = await open(`${address}#story=election&scene=10`);
    const focused = () => page.evaluate<string>("document.activeElement.textContent");
    const use = async (name: string): Promise<void> => {
      for (let count = 0; count < 80 && (await focused()) !== name; count += 1) await page.keyboard.press("Tab");
      await page.keyboard.press("Enter");
    };
    await use("Next");
    await expect.poll(() => page.locator(".flights code").count(), patience).toBe(2);
    await use("Crash");
    await expect.poll(() => textOf(page, ".sentence"), patience).toContain("S1 crashes");
    await use("Drop");
    await expect.poll(() => page.locator(".flights code").count(), patience).toBe(1);
    expect(await focused()).toContain("S1 -> S3");
  });

  test.each(["light", "dark"] as const)("fits 400 pixels and passes axe in the %s theme", async (colorScheme) => {
    const axe = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
    for (const link of ["story=lesson", "story=figure-7&scene=9", "story=figure-8-d&scene=27&broken=1"]) {
      const page = await open(`${address}#${link}`, { colorScheme, viewport: { width: 400, height: 800 } });
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(400);
      await page.evaluate(axe);
      const found = "axe.run().then(({ violations }) => violations.map(({ id, nodes }) => [id, nodes[0].html]))";
      expect(await page.evaluate(found)).toEqual([]);
    }
  });
});
