/** The place of a response in the history of its group. */

/** The state of a node when it responded. The headers of the internal calls have the same names. @inline */
export interface Position {
  /** The id of the node that responded. Empty if none did. */
  readonly node: string;
  readonly term: string;
  readonly index: string;
  /** Null if the node knows no leader. */
  readonly leader: string | null;
  /** The generation of the node's group. A recovery replaces the group by one of a higher generation. */
  readonly generation: number;
  /** Identifies the restore by which the group took the place of another one, if there was one. */
  readonly restored?: string | undefined;
}
