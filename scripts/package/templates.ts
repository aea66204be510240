/** Does what docs/start/new-project.md shows, with the projects that `raftctl init` creates. */

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Project } from "../../test/harness/npm-project.ts";

/** Runs and counts one check. Returns whether the body did not throw. */
export type Check = (name: string, body: () => Promise<unknown>) => Promise<boolean>;

const install = "npm install --no-audit --no-fund";

/** @param open returns a project in a folder of this name */
export async function tryTemplates(source: string, open: (name: string) => Project, check: Check): Promise<void> {
  const [store, notes] = [open("store"), open("notes")];
  const createStore = `npx --yes --package '${source}' raftctl init . --yes --jurisdiction eu`;
  console.log(`templates from ${source}`);
  if (await check("the store is created and installed", () => store.run(`${createStore} && ${install}`))) {
    await check("has what its README links to", async () =>
      requireLinks(join(store.folder, "node_modules/durable-raft")),
    );
    await tryCommands(store, check);
    await check("starts with a token, its console and its cron trigger", () => tryStore(store));
    await store.stop();
  }
  const createNotes = `'${store.folder}/node_modules/.bin/raftctl' init . --yes --replicated --from '${store.folder}'/vendor/*.tgz`;
  // Both templates have the same tools, so npm only has to compare them.
  const takeTools = `mv '${store.folder}/node_modules' .`;
  if (
    await check("the class is created and installed", () => notes.run(`${createNotes} && ${takeTools} && ${install}`))
  ) {
    await tryCommands(notes, check);
    await check("starts on the network with its page, and restarts after a change", () => tryNotes(notes));
    await notes.stop();
  }
}

async function tryCommands(project: Project, check: Check): Promise<void> {
  await check("has types", () => project.run("npm run check"));
  await check("passes its tests", () => project.run("npm test"));
  await check("is bundled", () => project.run("npx wrangler deploy --dry-run"));
  await check("is bundled for staging", () => project.run("npm run deploy:staging -- --dry-run"));
}

async function tryStore(project: Project): Promise<void> {
  const url = await project.start("--token secret");
  const headers = { authorization: "Bearer secret" };
  await expectText(url, "/v1/kv/key", "unauthorized");
  await expectText(url, "/v1/kv/key", "revision", { method: "PUT", headers, body: "value" });
  await expectText(url, "/v1/kv/key", "value", { headers });
  await project.run(`npx raftctl put greeting hello --url ${url.origin} --token secret`);
  await expectText(url, "/greeting", '{"greeting":"hello"}');
  await expectText(url, "/", "app.js", { headers: { accept: "text/html" } });
  await expectText(url, "/_durable-raft/cron", "has run", { method: "POST", headers });
}

async function tryNotes(project: Project): Promise<void> {
  const url = await project.start("--network");
  await expectText(url, "/", 'id="notes"');
  await expectText(url, "/notes", "[]");
  await expectText(url, "/raft/", "app.js", { headers: { accept: "text/html" } });
  await expectText(url, "/raft/v1/objects/NOTES/backups?name=everybody", "size_bytes", { method: "POST" });
  await expectText(url, "/_durable-raft/cron", "has run", { method: "POST" });
  await expectText(url, "/_durable-raft/network", '"everybody/n2":"enam"');
  const path = "src/worker.ts";
  project.write(path, readFileSync(join(project.folder, path), "utf8").replace("Not found", "Changed"));
  const hasChanged = (): Promise<boolean> =>
    expectText(url, "/other", "Changed").then(
      () => true,
      () => false,
    );
  for (let attempt = 0; attempt < 60 && !(await hasChanged()); attempt += 1) await sleep(500);
  await expectText(url, "/other", "Changed");
}

export async function expectText(url: URL, path: string, part: string, init?: RequestInit): Promise<void> {
  const text = await (await fetch(new URL(path, url), init)).text();
  if (!text.includes(part)) throw new Error(`${path} returned ${text} without ${part}`);
}

function requireLinks(packagePath: string): void {
  const links = readFileSync(join(packagePath, "README.md"), "utf8").matchAll(/\]\((?!https?:)([^)#]+)/g);
  const missing = [...links].map(([, path = ""]) => path).filter((path) => !existsSync(join(packagePath, path)));
  if (missing.length > 0) throw new Error(`these are missing: ${missing.join(", ")}`);
}
