/** The types of the binding's arguments and results, which the client over HTTP has, too. */

import type { WriteOptions } from "../../client/base/types.ts";

export type * from "../../client/base/types.ts";
export type { CopyResult, CopySource } from "../../client/keys/copy.ts";

export interface MoveOptions extends WriteOptions {
  /** What happens if a new name is taken. By default the call throws `precondition_failed`, with the name in `facts.key`. */
  readonly existing?: "refuse" | "skip" | "replace" | undefined;
}

export interface CopyOptions extends MoveOptions {
  /** The revision at which the keys are read. Default: the latest for each page. */
  readonly revision?: number;
}
