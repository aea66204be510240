/** Gives all property-based tests, and `Math.random` in each test, a fixed seed or that of the variable `PROPERTY_SEED`. */

import { configureGlobal } from "fast-check";
import { beforeEach } from "vitest";
import { Random } from "../simulation/core/random.ts";

const seed = Number(process.env["PROPERTY_SEED"] ?? 1);

configureGlobal({ seed });

// The product's pauses have jitter, so a count of calls in virtual time would differ from run to run.
beforeEach(({ task }) => {
  const random = new Random(seed, task.name);
  Math.random = () => random.next();
});
