/** Tests which searches take turns after groups have not responded. */

import { expect, test, vi } from "vitest";
import { CallerTurns, InquiryTurns } from "../../../src/cluster/routing/inquiry-turns.ts";
import { callContext } from "../../../src/support/observed.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { useVirtualTime } from "../virtual-time.ts";

useVirtualTime();

const targetOf = (group: string) => ({ ...new FakeNamespace().target(), group });

/** Whether a search may run while one of the group "a" does. */
async function runsBesideA(turns: InquiryTurns, group: string): Promise<boolean> {
  const second = () => turns.discover(targetOf(group), () => Promise.resolve(true));
  return (await turns.discover(targetOf("a"), second)) ?? false;
}

test("only the groups in a jam take turns", async () => {
  const turns = new InquiryTurns();
  turns.unanswered("a", undefined);
  expect(await runsBesideA(turns, "a")).toBe(true);
  turns.unanswered("b", undefined);
  expect([await runsBesideA(turns, "b"), await runsBesideA(turns, "healthy")]).toEqual([false, true]);
});

test("groups that stay silent end the turns", async () => {
  const turns = new InquiryTurns();
  for (let second = 0; second < 10; second += 1) {
    for (const group of "ab") turns.unanswered(group, undefined);
    vi.advanceTimersByTime(1000);
  }
  expect(await runsBesideA(turns, "b")).toBe(true);
});

test("after an outage a call tests few callers, only of its group, and not for long", () => {
  const isPresent = vi.fn<() => boolean>(() => false);
  vi.spyOn(callContext, "remember").mockReturnValue(isPresent);
  const callers = new CallerTurns();
  for (let request = 0; request < 40; request += 1) callers.unanswered(targetOf("a"), undefined);
  const testsFor = (group: string): number => {
    isPresent.mockClear();
    callers.of(targetOf(group));
    return isPresent.mock.calls.length;
  };
  expect([testsFor("a"), testsFor("b")]).toEqual([3, 0]);
  vi.advanceTimersByTime(10_000);
  expect(testsFor("a")).toBe(0);
});
