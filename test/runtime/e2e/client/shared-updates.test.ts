/** Tests updates that share commits across the requests of an isolate in workerd. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { projectPath } from "../../../harness/source-tree.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-updates-"));
const config = join(folder, "wrangler.toml");
const settings = readFileSync(join(projectPath, "test/runtime/workers/shop/wrangler.toml"), "utf8")
  .replace("src/worker.ts", join(projectPath, "test/runtime/workers/updating-worker.ts"))
  .replace(/^\[assets\]\n.+/m, "");
writeFileSync(config, settings);
const cluster = await startCluster({ config });

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

const items = Array.from({ length: 30 }, (_, at) => `${at}`);

async function append(path: string, body: string): Promise<{ list: string[]; runs: number }> {
  return await (await cluster.fetch(path, { method: "POST", body })).json();
}

test("concurrent requests run their own functions, and do not fight each other", async () => {
  await append("/warm", "");
  const answers = await Promise.all(items.map((item) => append("/all", item)));
  expect(answers.map(({ list }) => list.at(-1))).toEqual(items);
  expect(await cluster.connect().get("/all")).toMatchObject({ version: items.length });
  expect(answers.reduce((sum, { runs }) => sum + runs, 0)).toBeLessThan(2 * items.length);
});

test("requests that end in the middle of their updates do not stop the others", async () => {
  await append("/some?leave", "the sender");
  await Promise.all(items.map((item) => append(item === "10" ? "/some?leave" : "/some", item)));
  const list = await cluster.connect().getJson<string[]>("/some");
  expect(list).toEqual(expect.arrayContaining(items.filter((item) => item !== "10")));
  expect(new Set(list).size).toBe(list?.length);
});
