/** Describes a copy or a move of keys. */

import type { KeySpan } from "../../kv/model.ts";
import { keysWithPrefix, oneKey } from "../../kv/operations.ts";

/** The ways to handle a new name that is taken. */
export const existingChoices = ["refuse", "skip", "replace"] as const;

export interface Copy {
  readonly from: Uint8Array;
  readonly to: Uint8Array;
  /** Whether `from` and `to` are the beginnings of keys. */
  readonly isPrefix: boolean;
  /** Whether each source is deleted with the put of its copy. */
  readonly moves: boolean;
  /** The revision at which the sources are read. 0 for the present one. */
  readonly revision: number;
  readonly existing: (typeof existingChoices)[number];
  /** The last source of the previous page. */
  readonly after: Uint8Array | null;
}

export function spanOf({ isPrefix }: Copy, name: Uint8Array): KeySpan {
  return isPrefix ? keysWithPrefix(name) : oneKey(name);
}
