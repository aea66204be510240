/** Tests `npm start` as a user runs it in a fresh clone. */

import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { StartProcess } from "../start-process.ts";
import { patience } from "../patience.ts";

let folder: string;
const started: StartProcess[] = [];

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "durable-raft-start-"));
});

afterAll(async () => {
  await Promise.all(started.map((process) => process.kill("SIGKILL")));
  rmSync(folder, { recursive: true });
});

function start(statePath: string, ...words: string[]): StartProcess {
  const process = new StartProcess(["--port", "0", "--state", statePath, ...words]);
  started.push(process);
  return process;
}

describe("--network", () => {
  let process: StartProcess;
  let address: string;

  beforeAll(async () => {
    process = start(join(folder, "network"), "--network", "--nodes", "5");
    address = await process.ready();
  });

  afterAll(() => process.kill("SIGINT"));

  const send = async (method: string, path: string, json: object = {}): Promise<string> =>
    await (await fetch(address + path, { method, body: JSON.stringify(json) })).text();

  test("places the nodes in regions, and prints commands that work", async () => {
    await expect.poll(() => process.output, patience).toContain("sick");
    const commands = process.output.split("\n").filter((line) => line.trim().startsWith("curl "));
    const answers = commands.map((command) => execFileSync("sh", ["-c", `${command} -sS`], { encoding: "utf8" }));
    expect(answers[3]).toBe("hello");
    expect(JSON.parse(answers[5] ?? "")).toMatchObject({
      faults: { regions: { weur: "sick" } },
      objects: { "default/n1": "weur", "default/n5": "apac" },
    });
  });

  test("finds the region of a node that starts without a hint, as by its alarm after a restart", async () => {
    for (const object of ["other/n2", "default/added"]) {
      await send("POST", `/_durable-raft/nodes/${object}`, { fault: "stopped" });
    }
    await send("DELETE", "/_durable-raft/faults");
    await send("PUT", "/_durable-raft/network");
    await send("POST", "/v1/cluster/members", { id: "added", role: "learner", location_hint: "eeur" });
    await expect
      .poll(async () => await (await fetch(`${address}/_durable-raft/network`)).json(), patience)
      .toMatchObject({ objects: { "other/n2": "enam", "default/added": "eeur" } });
  });

  test("applies its faults to the calls of the cron trigger", async () => {
    await send("PUT", "/_durable-raft/network", { refusal: "subrequests" });
    expect(await send("POST", "/_durable-raft/cron")).toContain("subrequests");
  });
});

test("requires the API_TOKEN of .dev.vars before that of wrangler.toml, and prints commands that send it", async () => {
  const clone = join(folder, "clone");
  for (const name of ["scripts", "src", "test/harness", "package.json"]) {
    cpSync(join(projectPath, name), join(clone, name), { recursive: true });
  }
  symlinkSync(join(projectPath, "node_modules"), join(clone, "node_modules"));
  const settings = readFileSync(join(projectPath, "wrangler.toml"), "utf8");
  writeFileSync(join(clone, ".dev.vars"), '# The token.\nAPI_TOKEN="of-this-test"\n');
  writeFileSync(join(clone, "wrangler.toml"), settings.replace(/^\[vars\]$/m, '$&\nAPI_TOKEN = "replaced"'));
  const process = new StartProcess(["--port", "0"], clone);
  started.push(process);
  expect((await fetch(`${await process.ready()}/v1/cluster`)).status).toBe(401);
  const commands = process.output.split("\n").filter((line) => line.trim().startsWith("curl "));
  const run = (command: string): string =>
    execFileSync("sh", ["-c", `API_TOKEN=of-this-test; ${command} -sS`], { encoding: "utf8" });
  expect(commands.map(run)[1]).toBe("hello");
  expect(process.output).not.toContain("of-this-test");
  await process.kill("SIGINT");
});

/** Each test continues where the one before has stopped. */
describe("a cluster", () => {
  let statePath: string;
  let process: StartProcess;
  let address: string;

  beforeAll(() => {
    statePath = join(folder, "cluster");
  });

  async function run(...words: string[]): Promise<void> {
    process = start(statePath, ...words);
    address = await process.ready();
  }

  /** Ends the cluster and returns its exit code. No process may stay behind. */
  async function end(signal: NodeJS.Signals): Promise<number | null> {
    const exitCode = await process.kill(signal);
    expect(await process.survivors()).toEqual([]);
    return exitCode;
  }

  test("serves, and prints three commands that work", async () => {
    await run();
    expect(process.output).toContain("3 nodes on");
    expect(process.output).not.toContain("Warning");
    const commands = process.output.split("\n").filter((line) => line.trim().startsWith("curl "));
    const answers = commands.map((command) => execFileSync("sh", ["-c", `${command} -sS`], { encoding: "utf8" }));
    expect(answers).toHaveLength(3);
    expect(JSON.parse(answers[0] ?? "")).toMatchObject({ key: "greeting", version: 1 });
    expect(answers[1]).toBe("hello");
    expect(JSON.parse(answers[2] ?? "")).toMatchObject({ nodes: [{ id: "n1" }, { id: "n2" }, { id: "n3" }] });
  });

  test.skipIf(findBrowser() === undefined)(
    "prints the address of the laboratory, which runs when the console's link is followed",
    async () => {
      const [, printed] = /step by step: (\S+)/.exec(process.output) ?? [];
      await using browser = await launchBrowser();
      const page = await browser.newPage();
      const violations: string[] = [];
      page.on(
        "console",
        (message) => /Content.Security.Policy/.test(message.text()) && violations.push(message.text()),
      );
      for (const view of ["overview", "live"]) {
        await page.goto(`${address}/#/${view}`);
        await page.getByRole("link", { name: "The laboratory" }).click();
        await page.waitForURL(({ origin, pathname }) => origin + pathname === printed);
        await page.locator(".ring .node").waitFor();
      }
      expect(violations).toEqual([]);
    },
  );

  test("refuses requests to another host name", () => {
    const words = ["-s", "-o", "/dev/null", "-w", "%{http_code}", "-H", "Host: example.com", `${address}/v1/kv/key`];
    expect(execFileSync("curl", words, { encoding: "utf8" })).toBe("403");
  });

  test("keeps its state and its port to itself", async () => {
    const second = start(statePath, "--fresh");
    const { port } = new URL(address);
    const third = start(join(folder, "other"), "--port", port);
    expect([await second.exit(), await third.exit()]).toEqual([1, 1]);
    expect(second.output).toBe(`npm start: another process uses the state in ${statePath}\n`);
    expect(third.output).toBe(`npm start: port ${port} is taken: choose another with --port\n`);
    expect([await second.survivors(), await third.survivors()]).toEqual([[], []]);
  });

  test("ends with Ctrl-C, and has its data and its nodes when started again", async () => {
    expect(await end("SIGINT")).toBe(0);
    const other = start(statePath, "--nodes", "1");
    expect(await other.exit()).toBe(2);
    expect(other.output).toBe("npm start: the stored cluster has 3 nodes: add --fresh to forget it and start 1\n");
    await run();
    expect(process.output).toContain("3 nodes on");
    expect(await (await fetch(`${address}/v1/kv/greeting`)).text()).toBe("hello");
    expect(await end("SIGTERM")).toBe(0);
  });

  test("that has lost its majority describes its nodes, and can be recovered", async () => {
    const objects = join(statePath, "do", "durable-raft-KeyValueNode");
    // The record of members is an object too.
    const ofNode = readdirSync(objects).find((name) => readFileSync(join(objects, name)).includes("greeting")) ?? "";
    const survivor = ofNode.slice(0, 64);
    for (const name of readdirSync(objects)) {
      if (!name.startsWith(survivor) && !name.startsWith("metadata")) rmSync(join(objects, name));
    }
    process = start(statePath);
    await expect.poll(() => process.output, patience).toContain("Lose a majority");
    expect(process.output.match(/n\d is fenced: /g)).toHaveLength(2);
    const [, node] = /(n\d) responds, but finds no majority/.exec(process.output) ?? [];
    const [url = ""] = /http:\S+\d/.exec(process.output) ?? [];
    const body = JSON.stringify({ node, confirm: recoveryConfirmation });
    // The request first looks for a majority, for half of its time.
    const { status } = await fetch(`${url}/v1/cluster/recover?timeout=4s`, { method: "POST", body });
    expect(status).toBe(200);
    address = await process.ready();
    expect(await (await fetch(`${address}/v1/kv/greeting`)).text()).toBe("hello");
    expect(await end("SIGHUP")).toBe(0);
  });

  test("deletes its data with --fresh, warns of an even number of nodes, and leaves no process after SIGKILL", async () => {
    await run("--fresh", "--nodes", "2");
    expect(process.output).toContain("2 nodes on");
    // The warning follows the line that `run` waits for.
    await expect
      .poll(() => process.output, patience)
      .toContain("Warning: 2 voters tolerate no failure, the same as 1.");
    expect((await fetch(`${address}/v1/kv/greeting`)).status).toBe(404);
    expect(await end("SIGKILL")).toBe(null);
  });
});

describe("says in one line what is wrong", () => {
  test.concurrent.each([
    [["--nodes", "10"], '--nodes takes a whole number from 1 to 9, not "10"'],
    [["--nodes", "two"], '--nodes takes a whole number from 1 to 9, not "two"'],
    [["--port", "70000"], '--port takes a whole number from 0 to 65535, not "70000"'],
    [["--frsh"], "Unknown option '--frsh'"],
  ])("with %j", async (words, message) => {
    const process = start(join(folder, "unused"), ...words);
    expect(await process.exit()).toBe(2);
    expect(process.output).toBe(`npm start: ${message}\n`);
  });

  test.concurrent.each([[], ["--fresh"]])("with a folder of other files, and keeps them: %j", async (...words) => {
    const statePath = mkdtempSync(join(folder, "foreign-"));
    writeFileSync(join(statePath, "precious"), "keep me");
    const process = start(statePath, ...words);
    expect(await process.exit()).toBe(1);
    const message = `${statePath} is not empty, and not the state of a cluster: nothing was changed there`;
    expect(process.output).toBe(`npm start: ${message}\n`);
    expect(readdirSync(statePath)).toEqual(["precious"]);
  });

  test.concurrent.each(["/proc/nowhere/state", join(import.meta.dirname, "start.test.ts")])(
    "with the state in %s",
    async (path) => {
      const process = start(path);
      expect(await process.exit()).toBe(1);
      expect(process.output).toMatch(/^npm start: no state can be kept in [^\n]+\n$/);
    },
  );
});
