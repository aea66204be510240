/**
 * The header in which peers compare their states and pass on skipped entries.
 *
 * Nodes put a note, a small JSON object, into a header of the calls that they make anyway. In it the leader asks for
 * the digest of one part of the state, which is a check, and a peer returns it in a report. A note also carries the
 * entries that an operator has told the nodes to skip.
 */

import { encodeText } from "../../support/bytes/records.ts";
import type { SkippedEntries } from "../protocol/calls.ts";
import { fieldsIn, isCount, parseJson } from "../../support/json/json.ts";

/** The digest of one part of a state. */
export interface Digest {
  /** Only digests of equal versions are compared. Empty if the node has no digest of that state. */
  readonly version: string;
  readonly value: string;
  /** Only for a user's state machine. */
  readonly failures?: FailureSum;
}

/** The sum over the commands without effect after the entry `origin` (`FailureTally`). */
export interface FailureSum {
  readonly origin: number;
  readonly value: number;
}

/** The arguments of `StateMachine.digest`. */
export interface Part {
  readonly from: string;
  readonly work: number;
}

/** A part on which these nodes of a user's state machine differ after this entry, without a majority that settles it. */
export interface Dispute extends Part {
  readonly entry: number;
  readonly nodes: readonly string[];
}

/** The leader's request for the digest of one part of the state. */
export interface Check extends Part {
  /** Counts the checks of the leader of this term. */
  readonly id: number;
  readonly term: number;
  /** The digest must describe the state after the entry with this index. */
  readonly index: number;
  /** The check before this one, if a majority of the voters has agreed in it. */
  readonly agreed?: Digest & { readonly id: number };
}

/** A node's answer to a check. */
export interface DigestReport extends Digest {
  readonly id: number;
  readonly term: number;
  /**
   * A new or rebuilt state is compared once in full, part by part. This is where that first pass continues. It is
   * missing once the pass has ended.
   */
  readonly unchecked?: string;
  /** See `HostedMachine.mayDiffer`. */
  readonly mayDiffer?: true;
  /** See `StateComparison.isPartial`. */
  readonly isPartial?: true;
}

export interface Comparison {
  readonly check: Check;
  /** The digest that a majority of the voters share. Null if no majority agrees. */
  readonly agreed: Digest | null;
  /** The nodes with another digest than the majority's. Without a majority, all nodes with a digest if any two differ. */
  readonly different: readonly string[];
}

/** Entries that an operator has told the nodes not to apply. */
export interface Skip extends SkippedEntries {
  /** Whether a majority of the voters is known to skip it. */
  readonly isDecided: boolean;
  /** The index of the entry that has decided it, if that was no operator (`Verdicts`). */
  readonly verdict?: number;
}

export interface Note {
  readonly check?: Check;
  readonly report?: DigestReport;
  /** Whether the sender waits for a snapshot, because its state differs from the majority's or is deleted. */
  readonly isDivergent?: boolean;
  /** The dispute for which the sender refuses its callers. */
  readonly dispute?: Dispute;
  readonly skips?: readonly Skip[];
  /** See `TallyRecord.dueIndex`. Missing once a check has covered that entry. */
  readonly dueIndex?: number;
  /** The entry at which a node of 0.10.0 has thrown, and waits for a skip. */
  readonly failure?: { readonly index: number };
  /** `RaftLog.committedRules`, for a peer whose log a snapshot is going to replace. */
  readonly rules?: number;
}

/** Most calls carry this note. */
export const emptyNote = "-";

export function encodeNote(note: Note): string {
  // A header takes ASCII only.
  const json = JSON.stringify(note).replace(/[^ -~]/g, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
  return json === "{}" ? emptyNote : json;
}

/** Leaves out what is invalid, or from a later release. */
export function decodeNote(text: string): Note {
  if (text === emptyNote) return {};
  const { check, report, isDivergent, dispute, skips, failure, dueIndex, rules } = fieldsIn(
    parseJson(encodeText(text)),
  );
  return {
    ...(isCheck(check) && { check }),
    ...(isReport(report) && { report }),
    ...(isDivergent === true && { isDivergent }),
    ...(isDispute(dispute) && { dispute }),
    ...(Array.isArray(skips) && { skips: skips.filter(isSkip) }),
    ...(isFailure(failure) && { failure }),
    ...(isCount(dueIndex) && { dueIndex }),
    ...(isCount(rules) && { rules }),
  };
}

export function isSkip(value: unknown): value is Skip {
  const { index, term, lastIndex = 0, isDecided } = fieldsIn(value);
  return [index, term, lastIndex].every(isCount) && typeof isDecided === "boolean";
}

function isFailure(value: unknown): value is NonNullable<Note["failure"]> {
  return isCount(fieldsIn(value)["index"]);
}

function isCheck(value: unknown): value is Check {
  const { id, term, index, from, work, agreed } = fieldsIn(value);
  const isAgreement = agreed === undefined || isNumberedDigest(agreed);
  return [id, term, index, work].every(isCount) && typeof from === "string" && isAgreement;
}

function isDispute(value: unknown): value is Dispute {
  const { from, work, entry, nodes } = fieldsIn(value);
  const areIds = Array.isArray(nodes) && nodes.every((node) => typeof node === "string");
  return typeof from === "string" && isCount(work) && isCount(entry) && areIds;
}

function isReport(report: unknown): report is DigestReport {
  const { term, unchecked = "" } = fieldsIn(report);
  return isNumberedDigest(report) && isCount(term) && typeof unchecked === "string";
}

function isNumberedDigest(digest: unknown): boolean {
  const { id, version, value, failures = { origin: 0, value: 0 } } = fieldsIn(digest);
  const { origin, value: sum } = fieldsIn(failures);
  return [id, origin, sum].every(isCount) && typeof version === "string" && typeof value === "string";
}
