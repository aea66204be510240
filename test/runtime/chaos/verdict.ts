/** The results of a run: each rule, how much data it was checked on, and all violations. */

import { checkLinearizability } from "../../../src/tools/linearizability/check.ts";
import { keyValueModel } from "../../../src/tools/linearizability/key-value-model.ts";
import { lockModel } from "../../../src/tools/linearizability/lock-model.ts";
import { checkRevisionOrder } from "../../../src/tools/linearizability/revision-order.ts";
import type { Leaderships } from "../smoke/leaderships.ts";
import type { NodeHandle } from "./node-handle.ts";
import { breakdowns } from "./http.ts";
import type { LockClient, LockOperation } from "./lock-clients.ts";
import { checkStaleReads } from "./stale-reads.ts";
import type { KeyValueOperation, Record } from "./record.ts";
import { checkWatches } from "./watch-check.ts";
import type { Watcher } from "./watchers.ts";

export interface Verdict {
  readonly passed: boolean;
  /** A sentence with the counts. */
  readonly text: string;
  /** The violations. */
  readonly findings: readonly string[];
}

export function checkRun(record: Record, leaderships: Leaderships): Verdict[] {
  return [
    checkService(record),
    checkOperations(record.operations),
    checkRevisions(record),
    checkStale(record),
    checkLeaders(leaderships),
  ];
}

/** A run without responses proves nothing, and no fault may cause an internal error. */
function checkService({ acknowledgedMs }: Record): Verdict {
  const served = acknowledgedMs.length > 0;
  return {
    passed: served && breakdowns.length === 0,
    text: `clients were served, and received no internal error: ${acknowledgedMs.length} writes acknowledged`,
    findings: [...(served ? [] : ["no write was acknowledged"]), ...breakdowns.slice(0, 5)],
  };
}

export function checkOperations(operations: readonly KeyValueOperation[]): Verdict {
  const startedAtMs = performance.now();
  const report = checkLinearizability(keyValueModel, operations);
  const took = Math.max(1, performance.now() - startedAtMs);
  const speed = Math.round(report.operations / (took / 1000));
  return {
    passed: report.verdict === "linearizable",
    text: `linearizable: ${report.operations} operations, ${report.unknown} of them with unknown outcome, on ${report.parts} independent sets of keys, checked at ${speed}/s`,
    findings: report.findings,
  };
}

export function checkRevisions({ revisions }: Pick<Record, "revisions">): Verdict {
  const findings = checkRevisionOrder(revisions);
  const text = `the store's revisions rise with time over all keys: ${revisions.length} responses`;
  return { passed: findings.length === 0, text, findings };
}

export function checkStale({ stale, operations }: Pick<Record, "stale" | "operations">): Verdict {
  const findings = checkStaleReads(stale, operations);
  const text = `stale reads are as new as promised: ${stale.length}`;
  return { passed: findings.length === 0, text, findings: findings.slice(0, 5) };
}

export function checkLeaders(leaderships: Leaderships): Verdict {
  const disputed = leaderships.disputed();
  return {
    passed: disputed.length === 0 && leaderships.terms > 0,
    text: `one leader a term: ${leaderships.terms} terms`,
    findings: disputed.map((term) => `term ${term} had more than one leader`),
  };
}

/** @param behind names the watchers that missed the last change */
export function checkWatchers(
  watchers: readonly Watcher[],
  { operations }: Record,
  behind: readonly string[] = [],
): Verdict {
  const segments = watchers.flatMap((watcher) => watcher.segments);
  const findings = [...checkWatches(segments, operations), ...behind];
  const events = segments.reduce((sum, segment) => sum + segment.events.length, 0);
  const streams = watchers.reduce((sum, { counts }) => sum + counts.streams, 0);
  const anew = watchers.reduce((sum, { counts }) => sum + counts.compacted, 0);
  const text = `watchers received each change once, in order: ${events} events in ${streams} streams, ${anew} restarts after a compaction`;
  return { passed: findings.length === 0, text, findings };
}

/** @param held names the locks that were still held long after their holders had stopped */
export function checkLocks(clients: readonly LockClient[], held: readonly string[]): Verdict {
  const report = checkLinearizability(
    lockModel,
    clients.flatMap(({ operations }) => operations),
  );
  const granted = clients.flatMap(({ operations }) => operations.filter(isGranted)).length;
  return {
    passed: report.verdict === "linearizable" && held.length === 0,
    text: `locks had one holder at a time, tokens rose, and all were free in the end: held ${granted} times`,
    findings: [...report.findings, ...held.map((lock) => `the lock ${lock} does not expire`)],
  };
}

const isGranted = ({ completion }: LockOperation): boolean => completion?.answer.kind === "granted";

/** Only the run may end processes. */
export function checkProcesses(nodes: readonly NodeHandle[]): Verdict {
  const findings = nodes.flatMap(({ endedByItself }) => (endedByItself === null ? [] : [endedByItself]));
  return { passed: findings.length === 0, text: `no process ended by itself: ${nodes.length}`, findings };
}
