/** Starts each test with an empty budget of memory, because in virtual time the shares of earlier tests never lapse. */

import { afterEach, assert, beforeEach } from "vitest";
import { isolate, MemoryBudget } from "../../src/support/memory/memory.ts";
import { takeInversions } from "./wait-order.ts";

beforeEach(() => {
  const budget = new MemoryBudget();
  isolate.memory = () => budget;
});

afterEach(() => assert.deepEqual(takeInversions(), []));
