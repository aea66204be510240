/** Tests that `raftctl add` keeps Workers Cache from standing between `connect()` and the store. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "smol-toml";
import { afterAll, expect, test } from "vitest";
import { add, filesIn, writeFiles } from "../../harness/added-project.ts";

const root = mkdtempSync(join(tmpdir(), "durable-raft-cache-"));
afterAll(() => rmSync(root, { recursive: true }));

const uncached = { Raft: { type: "worker", cache: { enabled: false } } };
const textIn = (folder: string): string => readFileSync(join(folder, "wrangler.toml"), "utf8");

function project(settings: string, wrangler = "4.107.0"): string {
  return writeFiles(mkdtempSync(join(root, "app-")), {
    "app.js": "export default {};",
    "package.json": JSON.stringify({ devDependencies: { wrangler } }),
    "wrangler.toml": `name = "app"\nmain = "app.js"\ncompatibility_date = "2026-01-01"\n${settings}\n`,
  });
}

test.each([
  ["[cache]\nenabled = true", { exports: uncached }],
  ["[env.test.cache]\nenabled = true", { exports: uncached }],
  ["[previews.cache]\nenabled = true", { exports: uncached }],
  ['[cache]\nenabled = true\n[env.test.exports.Raft]\ntype = "worker"', { env: { test: { exports: uncached } } }],
  [
    'cache.enabled = true\nexports.Raft = { type = "worker", cache.enabled = true }',
    { exports: { Raft: { cache: { enabled: true } } } },
  ],
])(
  "the entrypoint Raft has a setting for the cache after %j, and a second run changes nothing",
  async (settings, expected) => {
    const folder = project(settings);
    await add(folder);
    expect(parse(textIn(folder))).toMatchObject(expected);
    const written = filesIn(folder);
    await add(folder);
    expect(filesIn(folder)).toEqual(written);
  },
);

test("a project that enables the cache later gets the setting from the next run", async () => {
  const folder = project("");
  await add(folder);
  expect(parse(textIn(folder))).not.toHaveProperty("exports");
  await add(writeFiles(folder, { "wrangler.toml": `${textIn(folder)}\n[cache]\nenabled = true\n` }));
  expect(parse(textIn(folder))).toMatchObject({ exports: uncached });
});

test("a Wrangler that does not know the setting gets a warning instead", async () => {
  const folder = project("[cache]\nenabled = true", "4.106.0");
  expect(await add(folder)).toContain("install Wrangler 4.107.0");
  expect(parse(textIn(folder))).not.toHaveProperty("exports");
});
