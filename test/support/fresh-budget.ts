/** Starts each test with an empty budget of memory. In virtual time, the shares that earlier tests have left never lapse. */

import { beforeEach } from "vitest";
import { isolate, MemoryBudget } from "../../src/support/memory.ts";

beforeEach(() => {
  const budget = new MemoryBudget();
  isolate.memory = () => budget;
});
