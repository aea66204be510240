/** Tests metrics in Prometheus' exposition format 0.0.4. */

import { describe, expect, test } from "vitest";
import { type MetricsSource, NodeMetrics } from "../../../src/node/metrics/node-metrics.ts";
import { TestNode } from "../../raft/test-node.ts";

/** The lines of one metric, without the prefix of its name. */
function linesOf(metrics: NodeMetrics, name: string, base = {}, incarnation = 1): string[] {
  const driver = { raft: new TestNode().raft, replica: {}, subscriptions: {} };
  const text = metrics.text(base, { driver, incarnation, store: {} } as MetricsSource);
  expect(text.endsWith("\n")).toBe(true);
  const lines = text.split("\n").filter((line) => line.includes(`durable_raft_${name}`));
  return lines.map((line) => line.replace("durable_raft_", ""));
}

describe("a counter", () => {
  const announcement = [
    "# HELP peer_calls_total Calls to peers, by peer and result.",
    "# TYPE peer_calls_total counter",
  ];

  test("adds up by labels, which come after those of the node", () => {
    const metrics = new NodeMetrics();
    metrics.count("peer_calls_total", { peer: "n2", result: "ok" });
    metrics.count("peer_calls_total", { peer: "n3", result: "ok" }, 4);
    metrics.count("snapshots_sent_total", { peer: "n2", result: "ok" });
    metrics.count("peer_calls_total", { peer: "n2", result: "ok" }, 2);
    expect(linesOf(metrics, "peer_calls_total", { group: "g", node: "n1" })).toEqual([
      ...announcement,
      'peer_calls_total{group="g",node="n1",peer="n2",result="ok"} 3',
      'peer_calls_total{group="g",node="n1",peer="n3",result="ok"} 4',
    ]);
  });

  test("that has counted nothing is announced", () => {
    expect(linesOf(new NodeMetrics(), "peer_calls_total")).toEqual(announcement);
  });
});

test("a looked-up value is that of the moment when it is asked for", () => {
  const metrics = new NodeMetrics();
  expect(linesOf(metrics, "incarnation", { node: "n1" }, 7)).toEqual([
    "# HELP incarnation How often the node has started.",
    "# TYPE incarnation gauge",
    'incarnation{node="n1"} 7',
  ]);
  expect(linesOf(metrics, "role", { node: "n1" }).slice(2, 4)).toEqual([
    'role{node="n1",role="follower"} 1',
    'role{node="n1",role="preCandidate"} 0',
  ]);
});

test("the text of a label is escaped", () => {
  const metrics = new NodeMetrics();
  metrics.count("peer_calls_total", { peer: 'a"b\\c\nd' });
  expect(linesOf(metrics, "peer_calls_total")[2]).toBe(String.raw`peer_calls_total{peer="a\"b\\c\nd"} 1`);
});

describe("a histogram", () => {
  const bounds = [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, "+Inf"];

  test("counts each value in all buckets that hold it, to the last, and sums up", () => {
    const metrics = new NodeMetrics();
    for (const value of [0.5, 1, 2, 3, 2000]) metrics.observe("batch_entries", value);
    const counts = [2, 3, 4, 4, 4, 4, 4, 4, 4, 4, 4, 5];
    expect(linesOf(metrics, "batch_entries", { node: "n1" }).slice(1)).toEqual([
      "# TYPE batch_entries histogram",
      ...bounds.map((bound, at) => `batch_entries_bucket{node="n1",le="${bound}"} ${counts[at]}`),
      'batch_entries_sum{node="n1"} 2006.5',
      'batch_entries_count{node="n1"} 5',
    ]);
  });

  test("that has seen nothing has empty buckets", () => {
    expect(linesOf(new NodeMetrics(), "batch_entries").slice(2)).toEqual([
      ...bounds.map((bound) => `batch_entries_bucket{le="${bound}"} 0`),
      "batch_entries_sum{} 0",
      "batch_entries_count{} 0",
    ]);
  });
});
