/** Starts each test with an empty budget of memory, because in virtual time the shares of earlier tests never lapse. */

import { beforeEach } from "vitest";
import { isolate, MemoryBudget } from "../../src/support/memory.ts";

beforeEach(() => {
  const budget = new MemoryBudget();
  isolate.memory = () => budget;
});
