/** Tests what the console says about the state of a group. */

import { expect, test } from "vitest";
import type { NodeState } from "../../src/client/index.ts";
import { ratesBetween, readMetrics } from "../../src/console/cluster/metrics.ts";
import { findingsIn, healthOf, toleranceOf } from "../../src/console/cluster/status.ts";

const node = (id: string, facts: Partial<NodeState> = {}): NodeState => ({
  id,
  member: "voter",
  location_hint: null,
  reachable: true,
  ...facts,
});
const state = (nodes: readonly NodeState[], leader: string | null = "n1") => ({
  group: "default",
  quiescent: false,
  leader,
  term: 1,
  commit_index: 1,
  joint: false,
  group_id: null,
  nodes,
});

test("a group tolerates the loss of less than half of its voters", () => {
  expect([1, 2, 3, 4, 5].map(toleranceOf)).toEqual([0, 0, 1, 1, 2]);
});

test.each([
  [
    "all is well",
    [node("n1"), node("n2"), node("n3")],
    "good: All 3 nodes respond. One can fail without affecting clients.",
  ],
  [
    "one is gone",
    [node("n1"), node("n2", { reachable: false }), node("n3")],
    "notice: n2 does not respond. The group cannot tolerate another failure.",
  ],
  [
    "the majority is gone",
    [node("n1"), node("n2", { reachable: false }), node("n3", { reachable: false })],
    "bad: n2 and n3 do not respond, so there is no majority. Writes wait.",
  ],
  [
    "a follower is slow",
    [node("n1"), node("n2", { round_trip_ms: 310 }), node("n3", { round_trip_ms: 20 })],
    "notice: n2 takes long to respond to n1. Writes do not wait for it.",
  ],
  [
    "the leader is slow",
    [node("n1"), node("n2", { round_trip_ms: 310 }), node("n3", { round_trip_ms: 320 })],
    "notice: n2 and n3 take long to respond to n1, so writes are slow.",
  ],
  [
    "one is cut off from the others",
    [node("n1", { leader: "n1" }), node("n2", { leader: null }), node("n3", { leader: "n1" })],
    "notice: n2 does not hear from n1. The group cannot tolerate another failure.",
  ],
  [
    "there is little room",
    [node("n1", { store: { bytes: 88, limit: 100, full: false, full_in_ms: null } }), node("n2"), node("n3")],
    "notice: The storage of n1 is nearly full, so large writes may be refused.",
  ],
  ["there is one node", [node("n1")], "good: 1 node responds."],
  [
    "one has paused",
    [node("n1"), node("n2", { paused: { reason: "no such column", entry: 7, remaining_ms: 1000 } }), node("n3")],
    "bad: n2 has paused at entry 7: no such column.",
  ],
])("the first finding says it when %s", (_, nodes, expected) => {
  const [first] = findingsIn(state(nodes));
  expect(`${first?.level}: ${first?.text}`).toBe(expected);
});

test("a lost node can be replaced only while a majority responds", () => {
  const offered = (...others: NodeState[]) =>
    findingsIn(state([node("n1"), ...others])).flatMap(({ replaceable = [] }) => replaceable);
  expect(offered(node("n2", { reachable: false }), node("n3"))).toEqual(["n2"]);
  expect(offered(node("n2"), node("n3", { standing: "fenced", leader: null }))).toEqual(["n3"]);
  expect(offered(node("n2", { reachable: false }), node("n3", { reachable: false }))).toEqual([]);
  expect(offered(node("n2", { reachable: false }), node("n3", { standing: "fenced" }))).toEqual([]);
});

test("an idle group without a leader is healthy, and an active one is unavailable", () => {
  const leaderless = state([node("n1"), node("n2"), node("n3")], null);
  expect(healthOf({ ...leaderless, quiescent: true }).word).toBe("Healthy");
  expect(healthOf(leaderless).word).toBe("Unavailable");
  expect(healthOf(state([node("n1"), node("n2"), node("n3", { reachable: false })]))).toEqual({
    level: "notice",
    word: "Needs attention",
    detail: "2 of 3 nodes up, n1 leads",
  });
});

test("the storage that is full first is named, once it matters", () => {
  const filled = (id: string, bytes: number, days: number) =>
    node(id, { store: { bytes, limit: 10e9, full: false, full_in_ms: days * 86_400_000 } });
  const textsOf = (...nodes: NodeState[]) => findingsIn(state(nodes)).map(({ text }) => text);
  expect(textsOf(filled("n1", 1e6, 18), filled("n2", 1e6, 17), node("n3"))).toEqual([
    "All 3 nodes respond. One can fail without affecting clients.",
  ]);
  expect(textsOf(filled("n1", 4e9, 18), filled("n2", 4e9, 17), node("n3"))).toEqual([
    "At the current rate, n2 will be full in 17 days (4.0 GB of 10.0 GB).",
  ]);
});

const metrics = (id: string, facts: Record<string, number>): string =>
  Object.entries(facts)
    .map(([name, value]) => `durable_raft_${name}{group="default",node="${id}"} ${value}\n`)
    .join("");

test("rates come from two readings", () => {
  const before = metrics("n1", { commit_seconds_sum: 1, commit_seconds_count: 10, term: 4 });
  const after = metrics("n1", { commit_seconds_sum: 1.1, commit_seconds_count: 30, read_seconds_count: 8, term: 4 });
  const rates = ratesBetween(readMetrics(before, 0), readMetrics(after, 2000));
  expect(rates).toMatchObject({ writes: 10, reads: 4, readMs: 0, elections: 0 });
  expect(rates?.writeMs).toBeCloseTo(5);
});

test("a restart of the leader counts as an election, and not as fewer writes", () => {
  const before =
    metrics("n1", { commit_seconds_count: 100, term: 1 }) + metrics("n2", { commit_seconds_count: 5, term: 1 });
  const after =
    metrics("n1", { commit_seconds_count: 0, term: 2 }) + metrics("n2", { commit_seconds_count: 25, term: 2 });
  const rates = ratesBetween(readMetrics(before, 0), readMetrics(after, 2000));
  expect(rates).toMatchObject({ writes: 10, writeMs: 0, elections: 1 });
});
