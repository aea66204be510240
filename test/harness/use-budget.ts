/** Gives one test a budget of memory of its own. */

import { onTestFinished, vi } from "vitest";
import { isolate, MemoryBudget } from "../../src/support/memory/memory.ts";

export function useBudget(limitBytes?: number): MemoryBudget {
  const budget = new MemoryBudget(limitBytes);
  const spy = vi.spyOn(isolate, "memory").mockReturnValue(budget);
  onTestFinished(() => spy.mockRestore());
  return budget;
}
