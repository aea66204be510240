/**
 * Chains the steps of several updates of a key into one commit, in which each has a revision of its own.
 *
 * A `Round` turns the steps into the lines of one batch, each of which succeeds only if the one before has.
 */

import { type Commit, hasSucceeded } from "./commit.ts";
import { RaftError } from "../base/errors.ts";
import { type KeyId, keyOf } from "../base/key-id.ts";
import type { Receipt } from "./receipt.ts";
import type { Priority } from "./priority.ts";
import type { ClientEntry, Compare, Operation, Txn } from "../base/types.ts";
import type { BatchResult } from "../keys/writing.ts";

/** What the function of an update has made of an entry. */
export interface Step {
  readonly writes: readonly Operation[];
  /** The key after the step. */
  readonly entry: ClientEntry | null;
  readonly result?: unknown;
  /** Present if the function has thrown. */
  readonly error?: unknown;
}

export type Outcome = Pick<Step, "result" | "error">;

export interface Link<Caller> {
  readonly caller: Caller;
  readonly step: Step;
  readonly receipt: Receipt | undefined;
  /**
   * Whether the call began after the round's read of the key. That read may then have missed a write that the caller
   * has already seen.
   */
  readonly isLate: boolean;
}

export class Round<Caller> {
  /** Each step begins at the entry of the one before. */
  readonly links: readonly Link<Caller>[];
  /** The links with writes. Each is a line of the commit. */
  readonly writers: readonly Link<Caller>[];
  /** Undefined if no step writes. */
  readonly commit: Commit | undefined;

  /**
   * The first line requires the revision that was read. The revisions of the later lines are unknown, so each requires
   * the value and the version that the line before leaves. Another caller may have written the same value with other
   * metadata, so they also require a priority key that only the first line writes.
   */
  constructor(id: KeyId, stored: ClientEntry | null, links: readonly Link<Caller>[], priority: Priority) {
    this.links = links;
    this.writers = links.filter(({ step }) => step.writes.length > 0);
    const key = keyOf(id);
    const chain = this.writers.length > 1 ? [priority.takeInCommit(id)] : [];
    let compares: Compare[] = [{ key, target: "modRevision", to: stored?.modRevision ?? 0 }, ...priority.guards([id])];
    let [before, version] = [stored, stored?.version ?? 0];
    const lines = this.writers.map(({ step: { writes, entry }, receipt }, at): Txn => {
      const success = at === 0 ? [...writes, ...chain.map(({ take }) => take)] : writes;
      const line = { if: compares, success };
      if (entry !== before) version = entry === null ? 0 : version + 1;
      before = entry;
      compares = [{ key, target: "version", to: version }, ...chain.map(({ isTaken }) => isTaken)];
      if (entry?.value) compares.push({ key, target: "value", to: entry.value });
      return receipt === undefined
        ? line
        : { success, if: [...line.if, ...receipt.isAbsent], failure: [receipt.lookup] };
    });
    this.commit = lines.length === 0 ? undefined : priority.commit(lines);
  }

  /** The outcomes of the callers that are done. The others have to run again. */
  outcomes(results: readonly BatchResult[]): Map<Caller, Outcome> {
    const outcomes = new Map<Caller, Outcome>();
    let line = 0;
    for (const { caller, step, isLate } of this.links) {
      if (step.writes.length === 0) {
        // A function that has skipped or thrown is done only if the key really had the value that it was given.
        const wasReal = line === 0 ? !isLate || hasSucceeded(results[0]) : hasSucceeded(results[line - 1]);
        if (wasReal) outcomes.set(caller, step);
        continue;
      }
      const result = results[line];
      line += 1;
      if (hasSucceeded(result)) outcomes.set(caller, step);
      else if (result instanceof RaftError) outcomes.set(caller, { error: result });
      else if (result?.kind === "txn" && result.results[0]?.kind === "get") {
        for (const receipt of result.results[0].entries) outcomes.set(caller, receipt.json());
      }
    }
    return outcomes;
  }
}
