/** Types into the shared editor of the examples, in two real browsers. */

import { execSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parse } from "smol-toml";
import { expect, onTestFinished, test } from "vitest";
import { findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const folder = join(projectPath, "docs/examples/editor");
const config = join(folder, "wrangler.toml");

async function openEditor(url: string) {
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(url);
  await page.getByText("Connected").waitFor();
  const area = page.getByLabel("Shared notes");
  return { page, area, type: (text: string) => page.keyboard.type(text, { delay: 30 }) };
}

test.skipIf(findBrowser() === undefined)("two people who type while the leader stops lose no character", async () => {
  const { command } = parse(readFileSync(config, "utf8"))["build"] as { command: string };
  execSync(command, { cwd: folder, stdio: "pipe" });
  onTestFinished(() => rmSync(join(folder, "public/dist"), { recursive: true }));
  const cluster = await startCluster({ config, onLog: (line) => console.log(line) });
  onTestFinished(() => cluster.stop());
  const [ada, bob] = await Promise.all([openEditor(cluster.url), openEditor(cluster.url)]);
  await ada.area.fill("One: 😀\nTwo:");
  await ada.area.fill("One: 😁\nTwo:");
  await expect.poll(() => bob.area.inputValue(), patience).toBe("One: 😁\nTwo:");
  await bob.area.press("End");

  // Bob is at the end of the first line, so each of his characters moves Ada's caret.
  const typeInBoth = (text: string) => Promise.all([ada.type(text), bob.type(text.toUpperCase())]);
  await typeInBoth(" before,");
  const [stopped] = await Promise.all([cluster.stopLeader({ group: "notes" }), typeInBoth(" while the leader stops,")]);
  await typeInBoth(" and after");
  const typed = " before, while the leader stops, and after";
  const whole = `One: 😁${typed.toUpperCase()}\nTwo:${typed}`;
  for (const { area } of [ada, bob]) await expect.poll(() => area.inputValue(), patience).toBe(whole);
  await ada.page.close();
  await bob.page.reload();
  await expect.poll(() => bob.area.inputValue(), patience).toBe(whole);
  expect((await cluster.leader({ group: "notes" })).id).not.toBe(stopped.id);
});
