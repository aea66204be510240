/** Tests that each part of a value or an error crosses a call of a wrapped class as it does with a plain object. */

import * as fc from "fast-check";
import { afterAll, describe, expect, test } from "vitest";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { isLong } from "../../../harness/extent.ts";
import { type Place, places } from "../../../harness/places.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { errors, onlyThrown, others, type Sample } from "./values/samples.ts";

const settings = {
  early: { compatibilityDate: "2025-06-01", compatibilityFlags: ["nodejs_compat"] },
  flagged: { compatibilityDate: "2025-06-01", compatibilityFlags: ["nodejs_compat", "enhanced_error_serialization"] },
  recent: { compatibilityDate: "2026-10-01" },
};
const miniflare = await startWorkers(
  Object.entries(settings).map(([name, setting]) => ({
    name,
    entry: "test/runtime/e2e/wrapped/values/worker.ts",
    objects: { plain: "Plain", wrapped: "Wrapped" },
    variables: steady,
    ...setting,
  })),
);
afterAll(() => miniflare.dispose());

const alone = (leaves: object): Sample[] => Object.keys(leaves).map((leaf) => [leaf, []]);
/** The platform refuses the first. The tests of references cover the second. */
const within = (Object.keys(places) as Place[]).filter(
  (one) => !["fieldWithoutPrototype", "functionField"].includes(one),
);
const nested = fc.tuple(
  fc.constantFrom(...Object.keys({ ...errors, ...others })),
  fc.array(fc.constantFrom(...within), { minLength: 1, maxLength: 3 }),
);

describe.each(Object.keys(settings))("as with a plain object, with the %s settings", async (worker) => {
  const values = [
    ...alone({ ...errors, ...others }),
    ...(await fc.sample(nested, { seed: 1, numRuns: isLong ? 500 : 25 })),
  ];
  const thrown = alone({ ...errors, ...onlyThrown });

  test.each<[string, string, readonly Sample[]]>([
    ["each part of a result arrives", "result", values],
    ["each part of an argument arrives", "argument", values],
    ["the error of a method arrives", "thrown", thrown],
    ["the error of fetch() arrives", "fetch", thrown.filter(([leaf]) => leaf !== "responseAsCause")],
    ["the disposer of a result runs once, when the caller disposes it", "disposer", [["named", ["field"]]]],
    ["a returned stream can be long, and can wait for a later call", "tail", [["", []]]],
    ["a socket with handlers follows the flags for binary messages and closing", "socket", [["handlers", []]]],
    ["a socket with listeners follows the flags for binary messages and closing", "socket", [["listeners", []]]],
  ])("%s", async (name, way, samples) => {
    const url = await miniflare.unsafeGetDirectURL(worker);
    for (const sample of samples) {
      const response = await fetch(url, { method: "POST", body: JSON.stringify({ way, sample, name }) });
      const [plain, wrapped] = await response.json<unknown[]>();
      expect({ sample, plain }).not.toHaveProperty("plain.failed");
      expect({ sample, found: wrapped }).toEqual({ sample, found: plain });
    }
  });
});

test.each([900, 1100, 3000, 4700, 9000])(
  "databaseSize of a table without rowids is near a plain object's, with rows of %i bytes",
  async (bytes) => {
    const body = JSON.stringify({ way: "size", sample: [String(bytes), []], name: `size ${bytes}` });
    const response = await fetch(await miniflare.unsafeGetDirectURL("recent"), { method: "POST", body });
    const [plain, wrapped] = await response.json<[number, number]>();
    expect(Math.abs(wrapped / plain - 1)).toBeLessThan(0.2);
  },
);
