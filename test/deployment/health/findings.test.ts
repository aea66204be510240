/** Tests what the findings say about the state of a group. */

import { expect, test } from "vitest";
import { healthOf } from "../../../src/deployment/health/findings.ts";
import type { NodeState } from "../../../src/deployment/health/group-state.ts";

const node = (id: string, facts: Partial<NodeState> = {}): NodeState => ({
  id,
  member: "voter",
  location_hint: null,
  reachable: true,
  ...facts,
});
const state = (nodes: readonly NodeState[], leader: string | null = "n1") => ({
  quiescent: false,
  leader,
  term: 1,
  commit_index: 1,
  joint: false,
  group_id: null,
  nodes,
});

test.each([
  [
    "all is well",
    [node("n1"), node("n2"), node("n3")],
    "ok: All 3 nodes respond. One can fail without affecting clients.",
  ],
  [
    "one is gone",
    [node("n1"), node("n2", { reachable: false }), node("n3")],
    "warning: n2 does not respond. The group cannot tolerate another failure.",
  ],
  [
    "the majority is gone",
    [node("n1"), node("n2", { reachable: false }), node("n3", { reachable: false })],
    "critical: n2 and n3 do not respond, so there is no majority. Writes wait.",
  ],
  [
    "a follower is slow",
    [node("n1"), node("n2", { round_trip_ms: 310 }), node("n3", { round_trip_ms: 20 })],
    "warning: n2 takes long to respond to n1. Writes do not wait for it.",
  ],
  [
    "a few replies are late",
    [node("n1"), node("n2", { round_trip_ms: 700, median_round_trip_ms: 120 }), node("n3")],
    "ok: All 3 nodes respond. One can fail without affecting clients.",
  ],
  [
    "a voter is as slow as its distance explains",
    [
      node("n1", { location_hint: "enam" }),
      node("n2", { location_hint: "apac", round_trip_ms: 340, median_round_trip_ms: 310 }),
      node("n3"),
    ],
    "ok: All 3 nodes respond. One can fail without affecting clients.",
  ],
  [
    "most replies are late",
    [node("n1"), node("n2", { round_trip_ms: 700, median_round_trip_ms: 400 }), node("n3")],
    "warning: n2 takes long to respond to n1. Writes do not wait for it.",
  ],
  [
    "the leader is slow",
    [node("n1"), node("n2", { round_trip_ms: 310 }), node("n3", { round_trip_ms: 320 })],
    "warning: n2 and n3 take long to respond to n1, so writes are slow.",
  ],
  [
    "one is cut off from the others",
    [node("n1", { leader: "n1" }), node("n2", { leader: null }), node("n3", { leader: "n1" })],
    "warning: n2 does not hear from n1. The group cannot tolerate another failure.",
  ],
  [
    "there is little room",
    [node("n1", { store: { bytes: 88, limit: 100, full: false, full_in_ms: null } }), node("n2"), node("n3")],
    "warning: The storage of n1 is nearly full, so large writes may be refused.",
  ],
  [
    "the account has reached its limit",
    ["n1", "n2", "n3"].map((id) => node(id, { reachable: false, reason: "spending_limit" })),
    "critical: Cloudflare refuses calls to n1, n2, and n3, because the account has reached a limit.",
  ],
  [
    "a deploy is under way",
    [node("n1", { version: "0.9.0" }), node("n2", { version: "0.9.0" }), node("n3", { version: "0.10.0" })],
    "warning: n1 runs 0.9.0, n2 runs 0.9.0, and n3 runs 0.10.0.",
  ],
  ["there is one node", [node("n1")], "ok: 1 node responds."],
  [
    "one has paused",
    [node("n1"), node("n2", { paused: { reason: "no such column", entry: 7, remaining_ms: 1000 } }), node("n3")],
    "critical: n2 has paused at entry 7: no such column.",
  ],
])("the first finding says it when %s", (_, nodes, expected) => {
  const { level, summary } = healthOf(state(nodes));
  expect(`${level}: ${summary}`).toBe(expected);
});

test("a lost node can be replaced only while a majority responds", () => {
  const offered = (...others: NodeState[]) =>
    healthOf(state([node("n1"), ...others])).findings.flatMap(({ replaceable, nodes }) => (replaceable ? nodes : []));
  expect(offered(node("n2", { reachable: false }), node("n3"))).toEqual(["n2"]);
  expect(offered(node("n2"), node("n3", { standing: "fenced", leader: null }))).toEqual(["n3"]);
  expect(offered(node("n2", { reachable: false }), node("n3", { reachable: false }))).toEqual([]);
  expect(offered(node("n2", { reachable: false }), node("n3", { standing: "fenced" }))).toEqual([]);
});

test("a lost storage without a majority gets no advice to replace the node", () => {
  const { findings } = healthOf(state([node("n1"), ...["n2", "n3"].map((id) => node(id, { standing: "fenced" }))]));
  expect(findings.map(({ advice }) => /`raftctl ([a-z ]+)/.exec(advice)?.[1])).toEqual(["recover", undefined]);
});

test("a recovery that has left one voter is not complete", () => {
  expect(healthOf({ ...state([node("n1")]), group_id: "ab.90" }).findings).toMatchObject([{ code: "one_voter" }]);
});

test("an idle group without a leader is healthy, and an active one is unavailable", () => {
  const leaderless = state([node("n1"), node("n2"), node("n3")], null);
  expect(healthOf({ ...leaderless, quiescent: true })).toMatchObject({ level: "ok", available: true });
  expect(healthOf(leaderless)).toMatchObject({ level: "critical", available: false });
  const idle = { quiescent: true };
  expect(healthOf(state([node("n1", idle), node("n2", idle), node("n3")], null)).available).toBe(true);
});

test.each([null, "n1", "n3"])(
  "a candidate that can't wake the idle majority is cut off (last leader: %s)",
  (leader) => {
    const idle = { quiescent: true, leader };
    const nodes = [node("n1", idle), node("n2", idle), node("n3", { role: "preCandidate", leader: null })];
    expect(healthOf(state(nodes, leader)).findings).toMatchObject([{ code: "node_cut_off", nodes: ["n3"] }]);
  },
);

test("the storage that is full first is named, once it matters", () => {
  const filled = (id: string, bytes: number, days: number) =>
    node(id, { store: { bytes, limit: 10e9, full: false, full_in_ms: days * 86_400_000 } });
  const textsOf = (...nodes: NodeState[]) => [healthOf(state(nodes)).summary];
  expect(textsOf(filled("n1", 1e6, 18), filled("n2", 1e6, 17), node("n3"))).toEqual([
    "All 3 nodes respond. One can fail without affecting clients.",
  ]);
  expect(textsOf(filled("n1", 4e9, 18), filled("n2", 4e9, 17), node("n3"))).toEqual([
    "At the current rate, n2 will be full in 17 d (4.0 GB of 10.0 GB).",
  ]);
});

test.each([
  ["weur enam eeur", "weur eeur eeur", ["n2 n3"]],
  ["weur enam eeur", "weur weur weur enam eeur", ["n1 n2 n3"]],
  ["weur enam eeur wnam oc", "weur weur eeur wnam oc", ["n1 n2"]],
  ["weur enam eeur", "wnam oc eeur", []],
  ["weur enam eeur", "weur weur enam enam eeur", []],
  ["weur enam eeur wnam oc", "weur enam eeur", []],
  ["weur eeur weur", "weur eeur eeur", []],
  ["weur enam eeur", "weur - -", []],
  ["- - -", "weur weur eeur", []],
])("with the plan %s, voters in %s share a region to their harm: %j", (plan, regions, expected) => {
  const planned = plan
    .split(" ")
    .map((hint) => ({ role: "voter" as const, ...(hint !== "-" && { locationHint: hint }) }));
  const voters = regions
    .split(" ")
    .map((hint, at) => node(`n${at + 1}`, { location_hint: hint === "-" ? null : hint }));
  const learner = node("l", { member: "learner", location_hint: "eeur" });
  const { findings } = healthOf(state([...voters, learner]), [], planned);
  expect(findings.map(({ code, nodes }) => [code, nodes.join(" ")])).toEqual(
    expected.map((ids) => ["region_shared", ids]),
  );
});
