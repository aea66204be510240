/** Tests what the console says about the state of a group. */

import { expect, test } from "vitest";
import type { HealthLevel, NodeState } from "../../../src/client/index.ts";
import { ratesBetween, readMetrics } from "../../../src/tools/console/cluster/metrics.ts";
import { headlineOf, toleranceOf } from "../../../src/tools/console/cluster/status.ts";

const node = (id: string, facts: Partial<NodeState> = {}): NodeState => ({
  id,
  member: "voter",
  location_hint: null,
  reachable: true,
  ...facts,
});
const state = (nodes: readonly NodeState[], leader: string | null = "n1") => ({
  group: "default",
  kind: "store" as const,
  quiescent: false,
  leader,
  term: 1,
  commit_index: 1,
  joint: false,
  group_id: null,
  nodes,
  backup: null,
  cost: null,
});

test("a group tolerates the loss of less than half of its voters", () => {
  expect([1, 2, 3, 4, 5].map(toleranceOf)).toEqual([0, 0, 1, 1, 2]);
});

test("the headline has a word for the health, and counts the nodes", () => {
  const nodes = [node("n1"), node("n2"), node("n3", { reachable: false })];
  const headline = (level: HealthLevel, available: boolean) =>
    headlineOf({ ...state(nodes), health: { level, available, summary: "", findings: [] } });
  expect([headline("ok", true).word, headline("critical", false).word]).toEqual(["Healthy", "Unavailable"]);
  expect(headline("warning", true)).toEqual({
    tone: "notice",
    word: "Needs attention",
    detail: "2 of 3 nodes up, n1 leads",
  });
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
