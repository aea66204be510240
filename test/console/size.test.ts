/** Tests what a browser has to load for the console. */

import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { bundleConsole } from "../../scripts/lib/console.ts";

test("the console loads less than 100 kB, compressed, until it draws a chart", async () => {
  const loaded = [...(await bundleConsole())].filter(([path]) => !/licenses|uPlot/.test(path));
  const sizes = loaded.map(([, { text }]) => gzipSync(text).length);
  expect(sizes.length).toBeGreaterThan(1);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(100_000);
});

test("the console's script points to a file with the licences of its libraries", async () => {
  const files = await bundleConsole();
  expect(files.get("/console/app.js")?.text).toContain("licenses.txt");
  const notices = files.get("/console/licenses.txt")?.text;
  expect(notices?.match(/(?<=^=== )\S+(?= .* ===\s+The MIT License)/gm)).toEqual(["preact", "uplot"]);
});
