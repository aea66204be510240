/** Tests the program of docs/start/mount.md, beside the assets of a single-page application. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { afterAll, beforeAll, expect, test } from "vitest";
import { findBrowser } from "../../../harness/browser.ts";
import { bundleConsole, consoleModule } from "../../../../src/tools/bundles/console.ts";
import { readDeployment } from "../../../harness/deployment.ts";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { readBlocks } from "../../../harness/examples.ts";
import { Raftctl } from "../../../harness/raftctl.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const blocks = readBlocks("docs/start/mount.md");
const blockIn = (wanted: string): string => blocks.find(({ language }) => language === wanted)?.text ?? "";
const executablePath = findBrowser() ?? "";

const bindingRoutes = `
import { connect } from "../../src/client/index.ts";
app.get("/api/connect", async (c) => c.text(await connect(c.env.RAFT).getText("near")));
app.post("/api/txn", async (c) => c.json(await c.env.RAFT.txn({ success: [{ increment: { key: "sold" } }] }).then(() => true)));
app.get("/api/read", async (c) => c.text(await c.env.RAFT.getText("near")));`;

let folder: string;
let config: string;
let cluster: TestCluster;

beforeAll(async () => {
  // Inside the project, so that the bundler finds Hono.
  mkdirSync(join(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(join(projectPath, ".wrangler/mount-"));
  mkdirSync(join(folder, "public"));
  writeFileSync(join(folder, "public/index.html"), "The shop");
  writeFileSync(join(folder, "console.js"), consoleModule(await bundleConsole()));
  const program = blockIn("typescript")
    .replace("durable-raft/console", "./console.js")
    .replaceAll("durable-raft", "../../src/index.ts");
  writeFileSync(join(folder, "worker.ts"), program + bindingRoutes);
  const { compatibilityDate, compatibilityFlags, variables } = readDeployment();
  const { assets } = JSON.parse(`{${blockIn("jsonc")}}`) as { assets: object };
  const settings = {
    name: "shop",
    main: "worker.ts",
    compatibility_date: compatibilityDate,
    compatibility_flags: compatibilityFlags,
    assets: { ...assets, directory: "public" },
    durable_objects: { bindings: [{ name: "RAFT_NODE", class_name: "KeyValueNode" }] },
    migrations: [{ tag: "v1", new_sqlite_classes: ["KeyValueNode"] }],
    services: [{ binding: "RAFT", service: "shop", entrypoint: "Raft" }],
    r2_buckets: [{ binding: "RAFT_BACKUPS", bucket_name: "backups" }],
    vars: { ...variables, RAFT_ACCESS: { createGroupsByUse: false } },
  };
  config = join(folder, "wrangler.json");
  writeFileSync(config, JSON.stringify(settings));
  cluster = await startCluster({ config });
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const textAt = async (path: string, init?: RequestInit): Promise<string> =>
  await (await cluster.fetch(path, init)).text();

test("the application keeps its routes and assets", async () => {
  expect([await textAt("/api/hello"), await textAt("/stores")]).toEqual(["Hello", "The shop"]);
});

test("the assets keep their paths beside the cluster's routes", async () => {
  expect(await textAt("/live/network")).toBe("The shop");
  expect(await textAt("/_durable-raft/cron", { method: "POST" })).toMatch(/has run|no handler scheduled/);
  expect(await textAt("/_durable-raft/regions/mars", { method: "POST" })).toContain("No node is in mars");
});

test("the client of a test finds the store, and watches it", async () => {
  const raft = cluster.connect();
  const { revision } = await raft.put("a//b%", "1");
  for await (const message of raft.watch({ prefix: "a/", from: revision })) {
    if (message.type !== "changes") continue;
    expect(message.changes).toMatchObject([{ entry: { key: "a//b%" } }]);
    break;
  }
});

test("raftctl restores into new groups, from the bucket and from a file", async () => {
  const raftctl = new Raftctl(folder, `${cluster.url}/store`);
  const script = `raftctl put tea green && raftctl backup && raftctl restore --into one </dev/null &&
    raftctl backup - | raftctl restore - --into two`;
  expect(await raftctl.run(script)).toMatchObject({ code: 0 });
  for (const group of ["one", "two"]) expect(await cluster.connect({ group }).getText("tea")).toBe("green");
  expect((await raftctl.run("raftctl get tea --group three")).errors).toContain("`raftctl group put three` creates it");
});

test.skipIf(executablePath === "")("the console works below the path", async () => {
  const raft = cluster.connect();
  await raft.put("coffee", "black");
  await textAt("/store/v1/backups", { method: "POST" });
  const { token } = JSON.parse(await textAt("/store/v1/locks/oven?ttl=10m", { method: "POST" })) as { token: number };
  await using browser = await chromium.launch({ executablePath, args: ["--no-sandbox"] });
  const page = await browser.newPage();
  const requested: string[] = [];
  page.on("request", (request) => requested.push(request.url()));
  await page.goto(`${cluster.url}/store`);
  await page.getByText("A local cluster says little about the cost").waitFor();
  expect(await page.getByRole("link", { name: "laboratory" }).count()).toBe(0);

  await page.goto(`${cluster.url}/store/#/coordination`);
  await page.getByRole("row", { name: new RegExp(`oven .* ${token} [\\d.]+ min`) }).waitFor();

  const { revision } = await raft.list({ prefix: "live/" });
  const index = async (): Promise<number> =>
    Number((await cluster.fetch("/store/v1/kv/coffee")).headers.get("x-raft-index"));
  const before = await index();
  await page.goto(`${cluster.url}/store/#/live?tour=1`);
  await expect.poll(index, patience).toBeGreaterThan(before + 10);
  expect(await raft.list({ prefix: "live/" })).toMatchObject({ revision, entries: [] });

  await page.goto(`${cluster.url}/store/#/backups`);
  await page.getByRole("button", { name: "Restore…" }).first().click();
  // The last choice is for a typed time.
  await page.getByRole("radio").nth(-2).check();
  await page.getByRole("button", { name: "Restore", exact: true }).click();
  await page.waitForURL(/group=default-restored/);
  await page.getByRole("link", { name: "coffee" }).waitFor();
  expect(requested.filter((url) => !url.startsWith(`${cluster.url}/store`))).toEqual([]);
});

test("a transaction over the binding survives the loss of the leader", async () => {
  expect(await textAt("/api/txn", { method: "POST" })).toBe("true");
  await cluster.stopLeader();
  expect(await textAt("/api/txn", { method: "POST" })).toBe("true");
  await cluster.heal();
  expect(await cluster.connect().getText("sold")).toBe("2");
});

test("on the emulated network, each isolate has its own location, and its bindings have the faults", async () => {
  await using far = await startCluster({ config, network: true });
  await far.connect().put("near", "value");
  const from = (region: string): RequestInit => ({ headers: { "x-network-region": region } });
  const stale = await far.fetch("/store/v1/kv/near?consistency=stale", from("enam"));
  expect(stale.headers.get("x-raft-served-by")).toBe("n2");
  const read = (): Promise<boolean[]> =>
    Promise.all(["/api/read", "/api/connect"].map(async (path) => (await far.fetch(path, from("oc"))).ok));
  expect(await read()).toEqual([true, true]);
  await far.fetch("/_durable-raft/network", { method: "PUT", body: '{"refusal":"spendingLimit"}' });
  expect(await read()).toEqual([false, false]);
});
