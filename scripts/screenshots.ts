/** `node scripts/screenshots.ts`: takes the documentation's pictures of the console and the laboratory, from a cluster of its own. */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Page } from "playwright-core";
import { labPath } from "../src/deployment/admin-routes/console.ts";
import { launchBrowser } from "../test/harness/browser.ts";
import { projectPath } from "../test/harness/deployment.ts";
import { startLocalCluster } from "../test/harness/local-cluster.ts";

const pictures = resolve(projectPath, "docs/images");
const folder = mkdtempSync(join(tmpdir(), "durable-raft-screenshots-"));

const browser = await launchBrowser();
const cluster = await startLocalCluster({
  entry: "test/runtime/workers/live-worker.ts",
  objects: { DURABLE_RAFT_PLAIN_OBJECT: "PlainObject" },
  withConsole: true,
  statePath: join(folder, "state"),
});
try {
  await cluster.untilReady(20_000);
  await fill();
  await fetch(new URL("/v1/backups", cluster.url), { method: "POST" });
  mkdirSync(pictures, { recursive: true });
  await take("console-overview", "/overview", "light", () => sleep(1500));
  await take("console-cluster", "/cluster", "light", async (page) => {
    // A group without requests rests.
    for (let round = 0; round < 8; round += 1) {
      await fill();
      // The page stops polling a group that it has found idle.
      if (round === 0) await page.reload();
      await sleep(500);
    }
  });
  await take("console-live", "/live", "dark", async (page) => {
    await sleep(9000);
    // With few writes, the end of the stopped leader's log stays in view.
    await page.getByRole("button", { name: "One write a second" }).click();
    await sleep(1000);
    await page.keyboard.press("1");
    await sleep(4000);
  });
  await take("console-data", "/data?prefix=shop%2F&key=shop%2Fprices.json", "light", async (page) => {
    await page.getByRole("button", { name: "History" }).click();
    await sleep(1000);
  });
  await takeGroups();
  const lab = new URL(labPath, cluster.url).href;
  await take("laboratory", "story=figure-8-d&scene=27&broken=1", "light", () => sleep(200), lab);
} finally {
  await browser.close();
  await cluster.stop();
  rmSync(folder, { recursive: true });
}

async function take(
  name: string,
  view: string,
  colorScheme: "light" | "dark",
  prepare: (page: Page) => Promise<void>,
  address = cluster.url.href,
): Promise<void> {
  const page = await browser.newPage({ viewport: { width: 1120, height: 760 }, colorScheme });
  await page.goto(`${address}#${view}`);
  await page.getByRole("main").waitFor();
  await prepare(page);
  await page.screenshot({ path: join(pictures, `${name}.png`) });
  await page.close();
}

async function takeGroups(): Promise<void> {
  const other = await startLocalCluster({
    entry: "test/runtime/workers/live-groups.ts",
    objects: { DURABLE_RAFT_PLAIN_OBJECT: "PlainObject", USER: "User", COUNTER: "Counter" },
    withConsole: true,
    statePath: join(folder, "groups"),
  });
  const post = (path: string): Promise<Response> => fetch(new URL(path, other.url), { method: "POST" });
  try {
    await other.untilReady(20_000);
    await fetch(new URL("/v1/groups/orders/kv/first", other.url), { method: "PUT", body: "1" });
    for (const call of ["USER/ada@example.com/plan", "USER/grace@example.com/note/hello", "COUNTER/visits/1"]) {
      await post(`/app/${call}`);
    }
    for (const path of ["groups/orders/backups", "objects/USER/backups?name=grace@example.com"]) {
      await post(`/v1/${path}`);
    }
    await sleep(2000);
    await take("console-groups", "/groups", "light", () => sleep(2500), other.url.href);
    await take("console-work", "/work?group=USER/ada@example.com", "light", () => sleep(1500), other.url.href);
  } finally {
    await other.stop();
  }
}

async function fill(): Promise<void> {
  const put = async (key: string, value: string, type = "text/plain"): Promise<void> => {
    const address = new URL(`/v1/kv/${key}`, cluster.url);
    await fetch(address, { method: "PUT", body: value, headers: { "content-type": type } });
  };
  for (const key of ["config/theme", "users/ada", "users/grace"]) await put(key, "one");
  const stock = { apples: "120 in stock", pears: "8 in stock", plums: "sold out" };
  for (const [fruit, value] of Object.entries(stock)) await put(`shop/${fruit}`, value);
  for (const apples of [2.4, 2.6, 2.5]) {
    await put("shop/prices.json", JSON.stringify({ currency: "EUR", apples, pears: 3.1 }), "application/json");
  }
}
