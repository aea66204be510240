/**
 * The calls with which a Worker reads the export of a user's state machine from a node, and restores one.
 *
 * An export is the node's ordinary snapshot, which the Worker fetches in numbered pages. A restore sends those pages
 * back: the node stages them beside its tables, and installs them once it is the only member of its group.
 * `src/machines` makes these calls, and `ExportCalls` answers them.
 */

import { ByteReader, ByteWriter } from "../bytes/records.ts";

/** They take an `ExportRequest` and an `ImportRequest`. */
export const transferPath = { export: "/export-state", import: "/import-state" } as const;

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
  | { readonly step: "close"; readonly id: string };

export type ImportRequest = {
  readonly described: ExportDescription;
  /** Whether the caller has confirmed that the group's state is lost. */
  readonly isConfirmed: boolean;
} &
  /** The response has the members that the group gets after the restore, as JSON. */
  (
    | { readonly step: "stage"; readonly sequence: number }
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
