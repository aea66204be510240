/** Tests the isolate's cache of groups. */

import { GroupView } from "../../../src/group/routing/group-view.ts";
import { maxDiscoveryMs } from "../../../src/group/routing/retry-policy.ts";

import { callContext } from "../../../src/support/platform/observed.ts";
import { FakeNamespace } from "../fake-namespace.ts";
import { describe, expect, onTestFinished, test, vi } from "vitest";

const at = (term: number, leader: string | null, generation = 0) => ({
  node: "n1",
  term: String(term),
  index: "7",
  leader,
  generation,
});

describe("a group's view", () => {
  test("follows responses of the same or a later term only", () => {
    const view = new GroupView();
    view.see(at(9, "n1"));
    view.see(at(10, "n2"));
    view.see(at(9, "n1"));
    expect([view.leader, view.position]).toEqual(["n2", at(10, "n2")]);
    view.see(at(10, null));
    expect(view.leader).toBeNull();
  });

  test("hazard-37 follows a recovered group, and ignores the group from before the recovery in any term", () => {
    const view = new GroupView();
    view.see(at(9, "n1"));
    view.see(at(3, "n2", 1));
    view.see(at(50, "n1"));
    expect(view.leader).toBe("n2");
  });

  test("has the members from the node with the longest log", () => {
    const view = new GroupView();
    const list = (...ids: string[]) => ids.map((id) => ({ id, role: "voter" }) as const);
    expect(view.members).toBeUndefined();
    view.learn({ members: list("n1", "n4"), index: 5, generation: 0 });
    view.learn({ members: list("n1"), index: 4, generation: 0 });
    view.learn({ members: [], index: 9, generation: 0 });
    expect(view.members).toEqual(list("n1", "n4"));
    view.learn({ members: list("n1"), index: 4, generation: 1 });
    view.learn({ members: list("n2"), index: 90, generation: 0 });
    expect(view.members).toEqual(list("n1"));
    view.forgetMembers();
    expect(view.members).toBeUndefined();
  });

  test("drops a failed leader, unless another one is known", () => {
    const view = new GroupView();
    view.see(at(1, "n1"));
    view.forgetLeader("n2");
    expect(view.leader).toBe("n1");
    view.forgetLeader("n1");
    expect([view.leader, view.position]).toEqual([null, at(1, "n1")]);
  });
});

test("the end of an overdue proof lets no further one begin beside its successor", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const view = new GroupView();
  const [first, second] = [Promise.withResolvers<string>(), Promise.withResolvers<string>()];
  const overdue = view.prove(() => first.promise);
  vi.advanceTimersByTime(maxDiscoveryMs);
  const successor = view.prove(() => second.promise);
  first.resolve("n1");
  await overdue;
  await view.prove(() => Promise.resolve("n3"));
  expect(view.proof).toEqual({ leader: "n1" });
  second.resolve("n2");
  await successor;
  expect(view.proof).toEqual({ leader: "n2" });
});

test.each([
  ["requests", 4, { keepAlive: Object.assign(() => {}, { isSoleCaller: true }) }, false],
  ["objects", 1, {}, false],
  ["objects of which the first is blocked", 2, {}, true],
])("ten %s run %i searches", (_, searches, flags, isBlocked) => {
  const [view, target] = [new GroupView(), { ...new FakeNamespace().target(), ...flags }];
  let caller = 0;
  const remember = vi.spyOn(callContext, "remember").mockReturnValue(() => caller === 0);
  if (isBlocked) view.blocked.add(target);
  remember.mockRestore();
  const search = vi.fn<() => Promise<never>>(() => new Promise(() => {}));
  for (; caller < 10; caller += 1) void view.discover(target, 1000, search);
  expect(search).toHaveBeenCalledTimes(searches);
});

test("only the first calls of a crowd watch the leader", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const view = new GroupView();
  expect(Array.from({ length: 100 }, () => view.joinCrowd()).lastIndexOf(false)).toBe(23);
  vi.advanceTimersByTime(500);
  expect(view.joinCrowd()).toBe(false);
});
