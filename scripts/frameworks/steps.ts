/** Follows docs/start/frameworks.md in the project of one framework. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../src/client/index.ts";
import { readBlocks } from "../../test/harness/examples.ts";
import type { Project } from "../../test/harness/npm-project.ts";
import { filesOf, type Framework, outputFolders } from "./projects.ts";

interface Trial {
  readonly name: string;
  readonly framework: Framework;
  readonly project: Project;
  /** The file of `npm pack`, and the program in it. */
  readonly packed: string;
  readonly raftctl: string;
  /** The application listens here, and a separate store on the next port. */
  readonly port: number;
}

const blocks = readBlocks("docs/start/frameworks.md");
/** A dev server compiles a route at its first request. */
const patienceMs = 120_000;

export const steps = { add, unbuilt, dev, "no-store": withoutStore, build, built };

/** Each example names its file in its first line. */
async function add({ name, framework, project, packed, raftctl }: Trial): Promise<void> {
  remove(project, ["raft", "vendor"]);
  for (const [path, text] of Object.entries(filesOf(name, framework))) project.write(path, text);
  if (!existsSync(join(project.folder, "node_modules"))) await project.run("pnpm install");
  await project.run(`node "${raftctl}" add --yes --from "${packed}"`);
  await project.run("pnpm install --no-frozen-lockfile --prefer-offline");
  for (const { text } of blocks.filter(({ heading }) => heading === framework.title)) {
    project.write(/^\/\/ (\S+)/.exec(text)?.[1] ?? assert.fail(`An example names no file:\n${text}`), text);
  }
}

async function unbuilt({ project, port }: Trial): Promise<void> {
  remove(project, outputFolders);
  await assert.rejects(project.run(`npx raftctl dev --port ${port}`, patienceMs), /The application is not built/);
}

async function dev({ project, port }: Trial): Promise<void> {
  const command = blocks[0]?.text.trim().replace(" -- ", ` --port ${port + 1} -- `);
  const value = await writeAndRead(project, await listen(project, `${command} -- --port ${port}`, port));
  if (!hasSeparateStore(project)) return;
  const store = `http://127.0.0.1:${port + 1}`;
  assert.equal(await connect(store).getText("greeting"), value);
  const page = await fetch(store, { headers: { accept: "text/html" } });
  assert.match(await page.text(), /<html/, "The store has no console.");
}

async function withoutStore({ project, port }: Trial): Promise<void> {
  if (!hasSeparateStore(project)) return;
  const text = await (await send(await listen(project, `npm run dev -- --port ${port}`, port))).text();
  // Some frameworks only log the error, after their response.
  await sleep(1000);
  assert.match(text + project.serverOutput(), /Worker may not be running/);
}

async function build({ project }: Trial): Promise<void> {
  await project.run("npm run build");
}

async function built({ project, port }: Trial): Promise<void> {
  await writeAndRead(project, await listen(project, `npx raftctl dev --port ${port}`, port));
}

async function writeAndRead(project: Project, url: URL): Promise<string> {
  const value = randomUUID();
  const written = await send(url, { method: "POST", body: value, headers: { origin: url.origin } });
  assert.equal(written.status, 200, `${(await written.text()).slice(0, 500)}\n${project.serverOutput()}`);
  assert.equal(await (await send(url)).text(), value);
  return value;
}

/** Nuxt responds with 503 until it has compiled the server. */
async function send(url: URL, init: RequestInit = {}): Promise<Response> {
  for (const signal = AbortSignal.timeout(patienceMs); ; await sleep(500)) {
    const response = await fetch(new URL("/greeting", url), { ...init, signal });
    if (response.status !== 503) return response;
    await response.body?.cancel();
  }
}

/** The tools keep their default registries, but find neither the user's dev servers nor those of an earlier step. */
function listen(project: Project, command: string, port: number): Promise<URL> {
  const settings = join(project.folder, ".wrangler", randomUUID());
  return project.listen(
    `XDG_CONFIG_HOME="${settings}" NO_COLOR=1 ${command}`,
    new RegExp(`(http://127.0.0.1:${port})`),
  );
}

function hasSeparateStore({ folder }: Project): boolean {
  return existsSync(join(folder, "raft"));
}

function remove({ folder }: Project, names: readonly string[]): void {
  for (const name of names) rmSync(join(folder, name), { recursive: true, force: true });
}
