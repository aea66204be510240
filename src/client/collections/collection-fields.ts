/** Describes the fields that a schema hides, and the places that they can have after an update. */

import type { Fields, Path } from "./collection-paths.ts";

/** A field whose stored JSON differs from what a write of the schema's output would store. */
export interface Hidden {
  /** Where the field was before the update. */
  readonly path: Path;
  readonly name: string;
  /** The JSON of the schema's output for the object that has the field. */
  readonly owner: Fields;
  /** The schema's output for the field, and its JSON. Both are undefined if the schema strips the field. */
  readonly read: unknown;
  readonly shown: unknown;
  readonly stored: unknown;
  /** False if only the form differs, as for `1.10`, a default or the order of a list. Such a field causes no refusal. */
  readonly isLoss: boolean;
  /** Whether the schema has only replaced leaves, so that the function has seen a value for each stored one. */
  readonly isSeen: boolean;
}

export interface Placed {
  readonly field: Hidden;
  /** Where the field is after the update. */
  readonly to: Path;
  /** Whether the function has left the field alone, but the schema has given it a new value. */
  readonly isComputed: boolean;
}

/** An object of the result that is new, or a copy without marks. */
export interface Stranger {
  readonly json: Fields;
  readonly path: Path;
  /** Whether the schema has moved or converted it, so that `path` does not lead to it. */
  readonly isMoved?: boolean;
}
