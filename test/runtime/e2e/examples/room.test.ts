/** Uses the chat room of the examples in a real browser. */

import { join } from "node:path";
import { chromium, type Page } from "playwright-core";
import { expect, onTestFinished, test } from "vitest";
import { findBrowser } from "../../../harness/browser.ts";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const executablePath = findBrowser() ?? "";
const linesOf = (page: Page): Promise<string[]> => page.locator("#lines p").allTextContents();

test.skipIf(executablePath === "")("two pages lose no line when the leader's region is cut off", async () => {
  const cluster = await startCluster({ config: join(projectPath, "docs/examples/room/wrangler.toml") });
  onTestFinished(() => cluster.stop());
  const browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
  onTestFinished(() => browser.close());
  const pages = { Ada: await browser.newPage(), Bob: await browser.newPage() };
  for (const [name, page] of Object.entries(pages)) await page.goto(`${cluster.url}/?name=${name}`);
  const said: string[] = [];
  const talk = async (text: string): Promise<void> => {
    for (const [name, page] of Object.entries(pages)) {
      await page.getByLabel("Message").fill(text);
      await page.keyboard.press("Enter");
      said.push(`${name}: ${text}`);
    }
  };

  await talk("before");
  await expect.poll(() => linesOf(pages.Ada), patience).toHaveLength(2);
  const { region } = await cluster.leader({ group: "lobby" });
  await Promise.all([talk("during"), cluster.cutOff(region ?? "")]);
  await talk("after");
  await expect.poll(async () => (await linesOf(pages.Ada)).toSorted(), patience).toEqual(said.toSorted());
  const confirmed = await linesOf(pages.Ada);
  await expect.poll(() => linesOf(pages.Bob), patience).toEqual(confirmed);
  await pages.Bob.reload();
  await expect.poll(() => linesOf(pages.Bob), patience).toEqual(confirmed);
  expect((await cluster.leader({ group: "lobby" })).region).not.toBe(region);
});
