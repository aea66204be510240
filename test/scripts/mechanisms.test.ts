/** Tests that the benchmark of mechanisms still finds each of them in the Worker. */

import { expect, test } from "vitest";
import { mechanisms, withoutMechanism } from "../../scripts/bench/mechanisms.ts";
import { counterEntry, safeguards } from "../../scripts/bench/safeguards.ts";
import { bundleWorker } from "../../src/local/bundle.ts";

const script = await bundleWorker("src/worker.ts");

test.each(mechanisms.filter(({ name }) => name !== "none"))("one edit removes $name", (mechanism) => {
  expect(withoutMechanism(script, mechanism) === script).toBe(false);
});

test.each(safeguards)("one edit removes the $name of a state machine", async (safeguard) => {
  const counter = await bundleWorker(counterEntry);
  expect(withoutMechanism(counter, safeguard) === counter).toBe(false);
});
