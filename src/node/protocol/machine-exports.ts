/**
 * The calls with which a Worker reads the export of a user's state machine from a node, and restores one.
 *
 * An export is the node's ordinary snapshot, which the Worker fetches in numbered pages. A restore sends those pages
 * back: the node stages them beside its tables, and installs them once it is the only member of its group.
 */

import { ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import type { MemberStatus } from "./calls.ts";

export const transferPath = {
  /** Takes an `ExportRequest`. */
  export: "/export-state",
  /** Takes an `ImportRequest`. */
  import: "/import-state",
  /** Takes a `RescueRequest`. A suspended node also serves an export here. */
  rescue: "/rescue-state",
  /** Takes the step `stage` at a scratch object. The response to the last page is a `TrialAnswer`. */
  trial: "/try-state",
} as const;

/** The node id of a scratch object begins with this. No member's id does. */
export const trialPrefix = "_trial-";
/** How long a node holds back commands, stays suspended or keeps a trial without a further call. */
export const holdMs = 30_000;

export const unrestoredText = "A restore is under way. If it was interrupted, restore the group again.";

export interface TrialAnswer {
  /** The state machine's `tables`. */
  readonly listed: readonly string[];
}

/** The response is an `Inspection`, or null from an object without a node. `suspend` stops the node for `holdMs`. */
export interface RescueRequest {
  readonly step: "inspect" | "suspend" | "release";
}

/** What a node reports about itself even if it can't start. */
export interface Inspection {
  readonly epoch: number;
  readonly generation: number;
  readonly isRetired: boolean;
  readonly appliedIndex: number;
  readonly members: readonly MemberStatus[];
  /** Why the node does not start or has stopped. Null if it serves. */
  readonly trouble: string | null;
  readonly isDisputed: boolean;
  readonly isSuspended: boolean;
  /** See `GroupMarks.awaitsImport`. */
  readonly awaitsImport: boolean;
  /** Whether the group is known never to have had a command. */
  readonly isBlank: boolean;
  /** Whether its log has a command that no backup includes. */
  readonly isChanged: boolean;
  /** The id of the export that this node has installed, if no command has followed. */
  readonly restoredExport: string | undefined;
  readonly bytes: number;
  /** The user's tables, as SQLite compares names. */
  readonly tables: readonly string[];
  /** The tables with rows that an export of 0.9.0 may have left out. */
  readonly inherited: readonly string[];
}

/** The parts of the key by which a node has asked for a backup. */
export interface NoticeKey {
  readonly round: number;
  readonly noticeMs: number;
}

/** What an export says of itself. It is also the first frame of a stored one, as JSON. */
export interface ExportDescription {
  /** Exports with the same id have the same pages. */
  readonly id: string;
  /** The index of the last entry that the state includes. Missing in an export of 0.9.0. */
  readonly index?: number;
  /** The newest rules of a command that the state includes. */
  readonly rules: number;
  /** The cluster time of the state. */
  readonly timeMs: number;
}

export type ExportRequest =
  /** Preserves a state of this group that has at least this index. The response is its `ExportDescription`. */
  | { readonly step: "open"; readonly groupId: string; readonly minIndex: number }
  /** The response is a byte that is 1 for the last page, and the page. */
  | { readonly step: "read"; readonly id: string; readonly sequence: number }
  | { readonly step: "close"; readonly id: string }
  /** Tells a member that a backup has the state up to this index. The response is its `NoticeKey`, or null. */
  | { readonly step: "saved"; readonly index: number };

export type ImportRequest = {
  readonly described: ExportDescription;
  /** Whether the caller has confirmed that the group's state is lost. */
  readonly isConfirmed: boolean;
} &
  /** The response has the members that the group gets after the restore, as JSON. */
  (
    | { readonly step: "stage"; readonly sequence: number }
    /** Holds back commands for `holdMs`, so that a backup of the present state has all acknowledged writes. */
    | { readonly step: "hold" }
    /** Replaces the state of this group, whose only member the node must be. `untold` are the nodes that it has had or will have. */
    | { readonly step: "install"; readonly groupId: string; readonly untold: readonly string[] }
    /** Tells the node that the group has those members. */
    | { readonly step: "end" }
  );

/** @param page as the step `read` has returned it */
export function encodeImport(request: ImportRequest, page: Uint8Array = new Uint8Array()): Uint8Array {
  return new ByteWriter(page.length + 512).text(JSON.stringify(request)).bytes(page).finish();
}

export function decodeImport(body: Uint8Array): { readonly request: ImportRequest; readonly page: Uint8Array } {
  const reader = new ByteReader(body);
  // Only `encodeImport` writes this text.
  return { request: JSON.parse(reader.text()) as ImportRequest, page: reader.bytes() };
}
