/** The header in which peers compare their states and pass on skipped entries, which earlier releases ignore. */

import { encodeText } from "../../bytes/records.ts";
import type { SkippedEntries } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";

/** The digest of one part of a state. */
export interface Digest {
  /** Only digests of equal versions are compared. Empty if the node has no digest of that state. */
  readonly version: string;
  readonly value: string;
}

/** The leader's request for the digest of one part of the state. */
export interface Check {
  /** Counts the checks of the leader of this term. */
  readonly id: number;
  readonly term: number;
  /** The state is that after this entry. */
  readonly index: number;
  /** The arguments of `StateMachine.digest`. */
  readonly from: string;
  readonly work: number;
  /** The check before this one, if a majority of the voters has agreed in it. */
  readonly agreed?: Digest & { readonly id: number };
}

/** A node's answer to a check. */
export interface Report extends Digest {
  readonly id: number;
  readonly term: number;
  /** Where the node's first pass over its state continues. Missing after that pass. */
  readonly unchecked?: string;
}

/** Entries that an operator has told the nodes not to apply. */
export interface Skip extends SkippedEntries {
  /** Whether a majority of the voters is known to skip it. */
  readonly isDecided: boolean;
}

export interface Note {
  readonly check?: Check;
  readonly report?: Report;
  /** Whether the sender waits for a snapshot, because its state differs from the majority's or is deleted. */
  readonly isDivergent?: boolean;
  readonly skips?: readonly Skip[];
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
  const { check, report, isDivergent, skips } = fieldsOf(parseJson(encodeText(text)));
  return {
    ...(isCheck(check) && { check }),
    ...(isReport(report) && { report }),
    ...(isDivergent === true && { isDivergent }),
    ...(Array.isArray(skips) && { skips: skips.filter(isSkip) }),
  };
}

export function isSkip(value: unknown): value is Skip {
  const { index, term, lastIndex = 0, isDecided } = fieldsOf(value);
  return [index, term, lastIndex].every(isCount) && typeof isDecided === "boolean";
}

function isCheck(value: unknown): value is Check {
  const { id, term, index, from, work, agreed } = fieldsOf(value);
  const isAgreement = isDigest(agreed) && isCount(fieldsOf(agreed)["id"]);
  return [id, term, index, work].every(isCount) && isText(from) && (agreed === undefined || isAgreement);
}

function isReport(report: unknown): report is Report {
  const { id, term, unchecked = "" } = fieldsOf(report);
  return isDigest(report) && [id, term].every(isCount) && isText(unchecked);
}

function isDigest(digest: unknown): boolean {
  const { version, value } = fieldsOf(digest);
  return [version, value].every(isText);
}

function isCount(value: unknown): boolean {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

function isText(value: unknown): boolean {
  return typeof value === "string";
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : {};
}
