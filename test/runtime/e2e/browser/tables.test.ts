/** Looks at the data of replicated objects with raftctl and in a real browser. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { chromium } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { findBrowser } from "../../../harness/browser.ts";
import { contentOf, drawDatabase } from "../../../harness/drawn-tables.ts";
import { Raftctl } from "../../../harness/raftctl.ts";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";

const browserPath = findBrowser();
const folder = mkdtempSync(join(tmpdir(), "durable-raft-tables-"));
const hostile = "<img src=x onerror=alert(1)>";
let cluster: LocalCluster;
let raftctl: Raftctl;

async function run(group: string, ...statements: string[]): Promise<unknown[][]> {
  const response = await fetch(new URL(`/run/${group}`, cluster.url), {
    method: "POST",
    body: JSON.stringify(statements),
  });
  if (!response.ok) throw new Error(await response.text());
  return await response.json<unknown[][]>();
}

beforeAll(async () => {
  const objects = { SHOP: "Shop", WRAPPED: "WrappedShop" };
  cluster = await startTestCluster({ entry: "test/runtime/workers/tables-worker.ts", objects, withConsole: true });
  raftctl = new Raftctl(folder, cluster.url.origin);
  await run(
    "SHOP/acme",
    "WITH RECURSIVE k (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM k WHERE i < 5100) INSERT INTO orders SELECT i, 'u' || i, i FROM k",
    `INSERT INTO orders VALUES (1, '${hostile}' || char(27) || '[2J', 9007199254740993)`,
    "put hello",
  );
});

afterAll(async () => {
  raftctl?.stop();
  await cluster?.stop();
  rmSync(folder, { recursive: true });
});

test.each(["SHOP", "WRAPPED"])(
  "the dumps of an object of %s, its backup and its export load as their source",
  async (binding) => {
    const group = `${binding}/drawn`;
    const drawn = drawDatabase(1, 30).filter((one) => binding === "WRAPPED" || !one.startsWith("CREATE"));
    await run(group, ...drawn, "put it's\n.print x");
    const source = await contentOf((statement) => run(group, statement));
    writeFileSync(join(folder, "export"), await (await fetch(new URL(`/run/${group}`, cluster.url))).bytes());
    const live = await raftctl.run(`raftctl --group ${group} dump && raftctl objects backup ${binding} drawn >&2`);
    await run(group, "DELETE FROM audit");
    const later = [`raftctl --group ${group} dump --backup last`, "raftctl dump export"].map((line) =>
      raftctl.run(line),
    );
    for (const { code, output, errors } of [live, ...(await Promise.all(later))]) {
      expect({ code, errors }).toMatchObject({ code: 0 });
      const database = new DatabaseSync(":memory:");
      database.exec(output);
      const select = (statement: string): unknown[][] => database.prepare(statement).all().map(Object.values);
      expect(await contentOf(select)).toEqual(source);
      expect(select("SELECT key, json ->> 'text' FROM replicated_values")).toEqual([["note", "it's\n.print x"]]);
      expect(select("SELECT rowid FROM search('bob')")).toEqual([[2]]);
      database.exec("PRAGMA foreign_keys = ON; INSERT INTO orders (owner) VALUES (1); DELETE FROM owners WHERE id = 2");
      expect(select("SELECT count(*) FROM audit UNION ALL SELECT count(*) FROM orders")).toEqual([[3], [2]]);
    }
    const cut = await raftctl.run("head -c -9 export > cut; raftctl dump cut");
    expect([cut.code, cut.output]).toEqual([2, ""]);
  },
);

test("raftctl prints tables and pages, and says where a page ends", async () => {
  const print = (words: string) => raftctl.run(`raftctl --group SHOP/acme ${words}`);
  const [tables, first, bounded, all, mistyped, store] = await Promise.all([
    print("tables"),
    print("rows orders --limit 1"),
    print("rows orders --where owner=u5050"),
    print("rows orders --where owner=u5050 --all --json"),
    print("rows orders --where ownr=u1"),
    raftctl.run("raftctl tables"),
  ]);
  expect((await print("rows orders --where 'id>0 AND owner=u1'")).errors).toContain("A page has one filter");
  expect(tables.output).toMatch(/^orders +over 1,000 +id, owner, amount$/m);
  expect(first.output).toContain(`1   ${hostile}\\x1b[2J  9007199254740993\n`);
  expect(bounded.errors).toMatch(/^This page has examined 5,000 rows\. .* --after=\S+\n$/);
  expect((await print(`rows orders --where owner=u5050 ${/--after=\S+/.exec(bounded.errors)?.[0]}`)).output).toContain(
    "u5050",
  );
  expect(all.output).toBe('{"id":5050,"owner":"u5050","amount":5050}\n');
  expect([mistyped.code, mistyped.errors]).toEqual([1, expect.stringContaining("Its columns are: id, owner, amount.")]);
  expect([store.code, store.errors]).toEqual([1, expect.stringContaining("has keys, not tables")]);
});

test.skipIf(browserPath === undefined)(
  "the console pages through rows, filters them, and shows text as text",
  async () => {
    await using browser = await chromium.launch({ executablePath: browserPath!, args: ["--no-sandbox"] });
    const page = await browser.newPage();
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    await page.goto(`${cluster.url.href}#/tables?group=SHOP/acme`);
    await page.getByRole("link", { name: "orders" }).waitFor();
    await page.getByRole("link", { name: "orders" }).click();
    await page.getByRole("cell", { name: `${hostile}\\u{1b}[2J` }).waitFor();
    expect(await page.locator("main img").count()).toBe(0);
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"));
    expect(await page.evaluate("axe.run().then(({ violations }) => violations.map(({ id }) => id))")).toEqual([]);
    await page.getByRole("button", { name: "Next" }).click();
    await page.getByRole("cell", { name: "u51", exact: true }).waitFor();
    await page.getByLabel("Column").selectOption("owner");
    await page.getByLabel("Value").fill("u5050");
    await page.getByLabel("Value").press("Enter");
    await page.getByText("among 5,000 rows examined. The table continues.").waitFor();
    await page.getByRole("button", { name: "Next" }).click();
    await page.getByRole("cell", { name: "u5050" }).waitFor();
    await page.getByText("Not updated since").waitFor();
    await page.route("**/v1/**", (route) => route.abort("connectionrefused"));
    await page.getByRole("button", { name: "Refresh" }).click();
    await page.getByText("No new reading since").waitFor();
    await page.unroute("**/v1/**");
    await page.getByLabel("Node").selectOption("n2");
    await page.getByText("0 rows of n2").waitFor();
    await page.setViewportSize({ width: 360, height: 700 });
    await page.getByRole("link", { name: "All tables" }).click();
    await page.getByRole("link", { name: "replicated_values" }).click();
    await page.getByText('{"text":"hello"}').waitFor();
    expect([await page.evaluate("document.documentElement.scrollWidth"), errors]).toEqual([360, []]);
  },
);
