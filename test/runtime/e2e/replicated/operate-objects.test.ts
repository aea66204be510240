/** Operates replicated objects with raftctl and the console, in a Worker that has no key-value store. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { findBrowser, launchBrowser } from "../../../harness/browser.ts";
import { startRooms, visitRoom } from "../../../harness/rooms.ts";
import { complete } from "../../../../src/tools/cli/completion.ts";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";
import { prepareWords } from "../../../../src/tools/cli/words.ts";
import { type ObjectState, RaftAdmin } from "../../../../src/client/index.ts";
import { finding } from "../../../../src/deployment/health/findings.ts";
import type { LocalCluster } from "../../../harness/test-cluster.ts";
import { patience } from "../patience.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-objects-"));
const token = "token-of-the-deployment-0123456789";
const markup = `<b>a/b?c&d#é ${"x".repeat(60)}`;
const names = ["room-1", "room-2", "..", markup];
let cluster: LocalCluster;

beforeAll(async () => {
  const variables = { API_TOKEN: token };
  cluster = await startRooms({ statePath: join(folder, "state"), isCalm: true, variables });
  for (const name of names) await visitRoom(cluster, name, "first");
});

afterAll(async () => {
  await cluster?.stop();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

/** Returns standard output and the notes. */
async function raftctl(...words: string[]): Promise<string> {
  vi.stubEnv("XDG_CONFIG_HOME", folder).stubEnv("RAFT_URL", `${cluster.url.href}raft`).stubEnv("RAFT_TOKEN", token);
  using write = vi.spyOn(Output.prototype, "write").mockResolvedValue();
  using note = vi.spyOn(Output.prototype, "note").mockReturnValue();
  const program = createProgram();
  await program.parseAsync(prepareWords(program, words), { from: "user" });
  return [...write.mock.calls, ...note.mock.calls].map(([text]) => String(text)).join("");
}

test("raftctl lists objects by prefix and in pages, and completes their names", async () => {
  const listed = async (): Promise<unknown[]> =>
    (await raftctl("objects", "list", "ROOM", "--json"))
      .split("\n")
      .filter(Boolean)
      .map((line) => (JSON.parse(line) as ObjectState).name);
  await expect.poll(listed, patience).toEqual(expect.arrayContaining(names));
  const first = await raftctl("objects", "list", "ROOM", "--prefix=room-", "--limit=1");
  const second = await raftctl("objects", "list", "ROOM", "--prefix=room-", /--after=\S+/.exec(first)?.[0] ?? "");
  expect([first, second].map((page) => page.match(/^\S+(?= +present)/gm))).toEqual([["room-1"], ["room-2"]]);
  expect(await complete(createProgram(), ["objects", "show", ""])).toMatchObject([{ word: "ROOM" }]);
  expect(await complete(createProgram(), ["objects", "show", "ROOM", "ro"])).toHaveLength(2);
});

test("a restore needs a confirmation, and can be repeated and undone", async () => {
  const restore = (...flags: string[]): Promise<string> => raftctl("objects", "restore", "ROOM", "..", ...flags);
  await expect(restore("--yes")).rejects.toThrow("has no backup");
  await raftctl("objects", "backup", "ROOM", "..");
  await visitRoom(cluster, "..", "second");
  expect(await raftctl("objects", "show", "ROOM", "..")).toMatch(/changed since.*n3 .*manual/s);
  await expect(restore()).rejects.toThrow("Add --yes");
  await expect(restore("--yes", "--time=2020-01-01 10:00")).rejects.toThrow("has no backup up to");
  expect(await visitRoom(cluster, "..")).toEqual(["first", "second"]);
  const [, undo = ""] = /--backup (\S+)/.exec(await restore("--yes")) ?? [];
  expect(await restore("--yes")).toContain(`--backup ${undo}`);
  expect(await visitRoom(cluster, "..")).toEqual(["first"]);
  await restore("--yes", "--backup", undo);
  expect(await visitRoom(cluster, "..")).toEqual(["first", "second"]);
});

test("a restore ignores a newer backup that a preview has written to the same bucket", async () => {
  await raftctl("objects", "backup", "ROOM", "room-1");
  const state = JSON.parse(await raftctl("objects", "show", "ROOM", "room-1", "--json")) as ObjectState;
  const foreign = state.backups.map((one) => ({ ...one, id: "foreign", other_deployment: true }));
  vi.spyOn(RaftAdmin.prototype, "getObject").mockResolvedValueOnce({
    ...state,
    backups: [...foreign, ...state.backups],
  });
  const result: unknown = JSON.parse(await raftctl("objects", "restore", "ROOM", "--group=room-1", "--yes", "--json"));
  expect(result).toMatchObject({ restored: state.backups[0] });
});

test("a restore names the backup of an earlier deployment that it passes over", async () => {
  await raftctl("objects", "backup", "ROOM", "room-2");
  const state = JSON.parse(await raftctl("objects", "show", "ROOM", "room-2", "--json")) as ObjectState;
  using read = vi.spyOn(RaftAdmin.prototype, "getObject");
  read.mockResolvedValueOnce({ ...state, unrestored: { ...state.backups[0]!, id: "earlier", other_deployment: true } });
  expect(await raftctl("objects", "restore", "ROOM", "room-2", "--yes")).toContain("restore with --backup earlier");
});

test("login, status and report work without a store", async () => {
  const login = (secret: string): Promise<string> => raftctl("login", `${cluster.url.href}raft`, "--token", secret);
  await expect(login("wrong")).rejects.toThrow("unauthorized");
  expect(await login(token)).toContain("raftctl now calls");
  expect(await raftctl("status")).toMatch(/^ROOM +planned/m);
  expect(JSON.parse(await raftctl("report", "-"))).toMatchObject({
    worker: { settings: { API_TOKEN: "(set)" } },
    classes: [{ class: "ROOM" }],
  });
});

test.skipIf(findBrowser() === undefined)(
  "on a phone, the console signs in, backs up and restores an object, and is accessible",
  async () => {
    const browser = await launchBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage({ viewport: { width: 360, height: 740 } });
    const failures = [{ name: "room-1", group: "room-1", reason: "R2 is down" }];
    const last_run = { time: new Date().toISOString(), saved: 0, failed: 1, waiting: 0, failures };
    const classes = [{ class: "ROOM", planned: true, last_run }];
    const findings = [finding("backup_failed", [], "The last backup failed for 1 object of ROOM.", "")];
    await page.route(/v1\/objects(\?|$)/, (route) =>
      route.fulfill({ json: { has_store: false, has_bucket: true, classes } }),
    );
    await page.route(/deployment\/health/, (route) =>
      route.fulfill({ json: { findings: findings.map((one) => ({ ...one, group: null })), groups: [], bindings: [] } }),
    );
    await page.goto(`${cluster.url.href}raft/`);
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8"));
    const expectAccessible = async (): Promise<void> => {
      for (const colorScheme of ["light", "dark"] as const) {
        await page.emulateMedia({ colorScheme });
        expect(await page.evaluate("axe.run().then(({ violations }) => violations.map(({ id }) => id))")).toEqual([]);
      }
      expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(360);
    };
    await page.getByLabel("Token").fill(token);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("link", { name: markup }).waitFor();
    expect(await page.getByRole("navigation").textContent()).toBe("Groups");
    await expectAccessible();
    await page.getByText("The last backup failed for 1 object").waitFor();
    await page.getByRole("row", { name: /ROOM\/room-1 .*backup failed/ }).waitFor();
    await page.unrouteAll();
    await page.getByRole("link", { name: markup }).click();
    await page.getByRole("link", { name: "Backups", exact: true }).click();
    await page.getByRole("button", { name: "Back up now" }).click();
    await page.getByRole("button", { name: "Restore…" }).click();
    await visitRoom(cluster, markup, "second");
    const effects = [{ id: "key-1", target: "queue MAIL" }];
    const error = { code: "effects_pending", message: "", ambiguous: false, count: 1, effects };
    await page.route(/ROOM\/restore\?(?!.*effects=drop)/, (route) => route.fulfill({ status: 409, json: { error } }));
    await page.getByRole("button", { name: "Replace its data" }).click();
    await page.getByRole("cell", { name: "key-1" }).waitFor();
    await expectAccessible();
    await page.getByLabel("Pending effects").selectOption("drop");
    await page.getByRole("button", { name: "Replace its data" }).click();
    await page.getByText("Before a restore").waitFor();
    expect(await visitRoom(cluster, markup)).toEqual(["first"]);
    const warning = page.getByText("without its data of an earlier deployment");
    expect(await warning.count()).toBe(0);
    await page.route(/ROOM\/object\?/, async (route) => {
      const state = (await (await route.fetch()).json()) as ObjectState;
      await route.fulfill({ json: { ...state, unrestored: state.backups[0] } });
    });
    await page.getByRole("button", { name: "Refresh" }).click();
    await warning.waitFor();
    await expectAccessible();
    await page.getByRole("link", { name: "Groups", exact: true }).click();
    await expect.poll(() => page.getByText("backup failed").count(), patience).toBe(0);
    await page.getByRole("searchbox").fill("room-");
    await expect
      .poll(() => page.getByRole("rowheader").allTextContents(), patience)
      .toEqual(["ROOM/room-1", "ROOM/room-2"]);
  },
);
