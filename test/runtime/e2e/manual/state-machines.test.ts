/** Runs each block of docs/raft/state-machines.md in workerd, with the page's own configuration. */

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { connect, RaftAdmin } from "../../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../../src/tools/local/testing.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { readBlocks } from "../../../harness/examples.ts";
import { compileFolder } from "../../../harness/page-programs.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const blocks = readBlocks("docs/raft/state-machines.md");
const blockOf = (heading: string, language = "typescript"): string =>
  blocks.find((block) => block.heading === heading && block.language === language)?.text ?? "";
const counter = blockOf("Example", "ts");
const settings = `${blockOf("Install and configure", "toml")}\n${blockOf("Back up and restore", "toml")}`;

const [exporting = "", restoring = ""] = blockOf("Back up and restore").split(/^(?=\/\/ Later)/m);
const own = 'raftGroup(env.COUNTER, "counter", { timeoutMs: 60_000 }).$admin';
const routes = {
  replace: `await ${own}.replaceNode("n3", { id: "n4", locationHint: "eeur" });`,
  recover: `await ${own}.recover("n1", { confirm: "${recoveryConfirmation}" });`,
  export: exporting,
  restore: `${exporting.split("\n")[0]}\n${restoring}`,
};
const mounting = readBlocks("docs/operate/groups.md").find(({ heading }) => heading === "Serve the tools")?.text;

/** The counter, with the operator's tools and a route for each block that operates it. */
function withRoutes(program: string): string {
  const cases = Object.entries(routes).map(([name, text]) => `if (pathname === "/${name}") {\n${text}}`);
  return `${program.replace("export default", "const own =")}
const worker = {
  async fetch(request: Request, env: { COUNTER: DurableObjectNamespace; BACKUPS: R2Bucket }, ctx: ExecutionContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    ${cases.join("\n")}
    return pathname === "/" ? await own.fetch(request, env, ctx).catch((error) => new Response(String(error))) : new Response("done");
  },
};
${mounting}`;
}

const knowing = counter.replace(/^ {2}function add\([^]*?^ {2}return \{.*\n/m, blockOf("Change `apply`"));
const migrating = counter
  .replace(/^ {2}return \{ apply.*\n/m, blockOf("Change the schema"))
  .replace('sql.exec<{ total: number }>("SELECT total', 'sql.exec("SELECT *')
  .replace("row?.total", "Object.values(row ?? {}).slice(1).join()");
/** It answers each plain command at once, and then throws. */
const predicting = `{ ...createCounter(sql), predictResult: () => new Uint8Array(), apply: () => { throw new Error("unlucky"); } }`;
const plainly = `(await new ClusterClient().propose({ env: { RAFT_NODE: env.COUNTER }, group: "counter", members: readMembers({}), timeoutMs: 10_000 }, new Uint8Array(1), false)).body.slice()`;
const programs = {
  counter: withRoutes(counter),
  knowing: withRoutes(knowing),
  raised: withRoutes(knowing.replace("knownRules: 1", "knownRules: 1, rules: 1")),
  migrating: withRoutes(migrating),
  throwing: withRoutes(counter.replace("    return query();", 'if (amount === 13) throw new Error("unlucky");\n$&')),
  predicting: withRoutes(
    counter
      .replace("exactlyOnce(sql, createCounter(sql))", predicting)
      .replace("exactlyOnce, ", "ClusterClient, readMembers, ")
      .replace(/await counter\.propose\(.*\{ key \}\)/, `key ?? ${plainly}`),
  ),
  // Each node adds its own number.
  disputing: withRoutes(
    counter
      .replace("createCounter(sql: Sql)", "createCounter(sql: Sql, own: number)")
      .replace("createCounter(sql))", "createCounter(sql, Number(this.ctx.id.name?.at(-1))))")
      .replace('total + ?", amount', 'total + ?", amount === 40 ? amount + own : amount'),
  ),
  released: readFileSync(join(import.meta.dirname, "counter-of-0.9.0.txt"), "utf8"),
};

let folder: string;
let cluster: TestCluster;
let complaints: readonly string[];

const configOf = (name: keyof typeof programs): string => join(folder, name, "wrangler.toml");
const ask = async (path: string, init?: RequestInit): Promise<string> =>
  (await (await cluster.fetch(path, init)).text()).trim();
const add = (body: string, headers = {}): Promise<string> => ask("/", { method: "POST", body, headers });
const admin = (): RaftAdmin => new RaftAdmin(connect(`${cluster.url}/raft`, { group: "COUNTER/counter" }));

beforeAll(async () => {
  mkdirSync(join(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(join(projectPath, ".wrangler/machines-"));
  for (const [name, text] of Object.entries(programs)) {
    mkdirSync(join(folder, name, "src"), { recursive: true });
    const binding = name === "released" ? "RAFT_NODE" : "COUNTER";
    writeFileSync(join(folder, name, "wrangler.toml"), settings.replace("COUNTER", binding));
    writeFileSync(join(folder, name, "src/worker.ts"), text.replaceAll('"durable-raft"', '"../../../../src/index.ts"'));
  }
  complaints = await compileFolder(folder);
  cluster = await startCluster({ config: configOf("counter") });
});

beforeEach(() => cluster.reset());

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test("all blocks compile, and the counter has at most 35 lines", () => {
  expect(complaints).toEqual([]);
  expect(counter.trim().split("\n").length).toBeLessThanOrEqual(35);
});

test.each(["counter", "released"] as const)("the page's test passes for the program %s", async (name) => {
  const cwd = join(folder, name);
  const text = blockOf("Test it", "js").replace("durable-raft/testing", "../../../src/tools/local/testing.ts");
  writeFileSync(join(cwd, "counter.test.mjs"), text);
  const running = promisify(execFile)(process.execPath, ["--test", "--test-reporter=tap"], { cwd });
  expect((await running.catch((error: unknown) => error as { stdout: string })).stdout).toContain("# pass 1");
});

test("the program of 0.9.0 runs unchanged, and today's continues with its sum and its keys", async () => {
  const keyed = { "idempotency-key": "order-17" };
  await cluster.restart({ config: configOf("released") });
  expect([await add("5"), await add("37", keyed), await add("37", keyed)]).toEqual(["5", "42", "42"]);
  await cluster.restart({ config: configOf("counter") });
  expect([await add("37", keyed), await add("1")]).toEqual(["42", "43"]);
});

test("a key keeps its result through a crash and a deploy", async () => {
  const keyed = { "idempotency-key": "order-17" };
  expect([await add("5"), await add("37", keyed)]).toEqual(["5", "42"]);
  await cluster.stopLeader();
  expect([await add("37", keyed), await add("1")]).toEqual(["42", "43"]);
  await cluster.restart();
  expect([await add("37", keyed), await add("38", keyed)]).toEqual(["42", expect.stringContaining("another command")]);
});

test("$admin replaces a node, and recovers the group from one survivor", async () => {
  await add("5");
  expect([await ask("/replace"), await add("1")]).toEqual(["done", "6"]);
  expect((await admin().listMembers()).members.map(({ id }) => id)).toEqual(["n1", "n2", "n4"]);
  for (const region of ["enam", "eeur"]) await cluster.cutOff(region);
  expect([await ask("/recover"), await add("1")]).toEqual(["done", "7"]);
});

test("the block on backups takes the counter back, also after its leader's crash", async () => {
  await add("5");
  expect(await ask("/export")).toBe("done");
  for (const _ of [1, 2]) {
    expect(await add("1")).toBe("6");
    expect(await ask("/restore")).toBe("done");
    await cluster.stopLeader();
    expect(await ask("/")).toBe("5");
    await cluster.heal();
  }
});

test("the two deploys of a change can each be rolled back", async () => {
  const sums: string[] = [];
  for (const name of ["knowing", "counter", "knowing"] as const) {
    await cluster.restart({ config: configOf(name) });
    sums.push(await add("1e3"));
  }
  expect(sums).toEqual(["1", "2", "3"]);
  await cluster.restart({ config: configOf("raised") });
  await expect.poll(async () => Number(await add("1e3")), patience).toBeGreaterThan(1000);
  await cluster.restart({ config: configOf("knowing") });
  const before = Number(await ask("/"));
  expect(Number(await add("1e3"))).toBe(before + 1000);
});

test("a change of the schema is made again after a restore", async () => {
  await add("5");
  await ask("/export");
  await cluster.restart({ config: configOf("migrating") });
  await expect.poll(() => add("1"), patience).toMatch(/,1$/);
  expect([await ask("/restore"), await ask("/"), await add("1")]).toEqual(["done", "5", "6,1"]);
});

test("a command that throws fails alone", async () => {
  await cluster.restart({ config: configOf("throwing") });
  expect([await add("5"), await add("13"), await add("1")]).toEqual(["5", expect.stringContaining("unlucky"), "6"]);
});

test("the mounted API ends a dispute", async () => {
  await cluster.restart({ config: configOf("disputing") });
  await add("40");
  await expect.poll(() => add("0"), patience).toContain("chooseNode");
  await admin().settleDispute("n2");
  expect(await add("0")).toBe("42");
});

test("the mounted API skips an entry that throws", async () => {
  await cluster.restart({ config: configOf("predicting") });
  await add("");
  await expect.poll(() => ask("/"), patience).toMatch(/apply\(\) throws at entry \d+/);
  const [, entry] = /`raftctl --group COUNTER\/counter skip (\d+)`/.exec(await ask("/")) ?? [];
  await expect
    .poll(
      () =>
        admin()
          .skipEntry(Number(entry))
          .then(() => ask("/")),
      patience,
    )
    .toBe("0");
});
