/** The position of a node when it responded: its term, its index and the leader it knows. */

import { internalHeader } from "../../protocol/calls.ts";

/** Parsed from the headers of the internal calls, which have the same names. */
export interface Position {
  /** The id of the node that responded. Empty if none did. */
  readonly node: string;
  readonly term: string;
  readonly index: string;
  /** Null if the node knows no leader. */
  readonly leader: string | null;
  /** The generation of the node's group. A recovery replaces the group by one of a higher generation. */
  readonly generation: number;
}

export function readPosition(headers: Headers): Position {
  return {
    node: headers.get(internalHeader.node) ?? "",
    term: headers.get(internalHeader.term) ?? "0",
    index: headers.get(internalHeader.index) ?? "0",
    leader: headers.get(internalHeader.leader),
    generation: Number(headers.get(internalHeader.generation) ?? 0),
  };
}
