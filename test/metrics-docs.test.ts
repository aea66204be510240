/** Compares the metrics that the nodes and the Worker serve with their page in the manual. */

import { expect, test } from "vitest";
import { deploymentMetrics } from "../src/deployment/health/metrics.ts";
import type { Survey } from "../src/deployment/health/survey.ts";
import { type MetricsSource, NodeMetrics } from "../src/node/metrics/node-metrics.ts";
import { TestNode } from "./raft/test-node.ts";
import { readTree } from "./harness/source-tree.ts";

const tree = readTree();
const namesIn = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, name = ""]) => name);

/** A scrape declares each metric, even one without a sample. Those that a route adds to the scrape are found in the source. */
function servedMetrics(): string[] {
  const driver = { raft: new TestNode().raft, replica: {}, subscriptions: {} };
  const ofNode = new NodeMetrics().text({}, { driver, store: {} } as MetricsSource);
  const ofDeployment = deploymentMetrics(
    { groups: [], findings: [], classes: [] } as Partial<Survey> as Survey,
    new Map(),
    [],
    {},
  );
  const sources = tree.filter(({ path }) => path.startsWith("src/"));
  return [
    ...namesIn(ofNode + ofDeployment, /^# TYPE durable_raft_(\w+)/gm),
    ...sources.flatMap(({ text }) => namesIn(text, /\bmetricFamily\(\s*"(\w+)"/g)),
  ];
}

/** Returns the names in the first column of each table with the heading "metric". */
function documentedMetrics(): string[] {
  const page = tree.find(({ path }) => path === "docs/reference/metrics.md")?.text ?? "";
  const tables = page.split("\n\n").filter((block) => /^\| metric +\|/.test(block));
  return namesIn(tables.join("\n"), /^\|([^|]*)/gm).flatMap((cell) => namesIn(cell, /`(\w+)`/g));
}

test("docs/reference/metrics.md has a row for each metric, and for no other name", () => {
  const served = new Set(servedMetrics());
  expect(served).toContain("term");
  expect(new Set(documentedMetrics())).toEqual(served);
});
