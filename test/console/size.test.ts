/** Tests what a browser has to load for the console. */

import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { bundleConsole } from "../../scripts/lib/console.ts";

test("the console has less than 100 kB, compressed", async () => {
  const sizes = [...(await bundleConsole()).values()].map(({ text }) => gzipSync(text).length);
  expect(sizes.length).toBeGreaterThan(1);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(100_000);
});
