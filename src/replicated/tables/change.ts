/** One statement of a record, with its bindings. */

import type { Value } from "../../sql/insert-rows.ts";
import { encodeValue } from "../codec/values.ts";

export interface Change {
  readonly statement: string;
  /** Made by `encodeValue`, because a method can change its arrays afterwards. */
  readonly bindings: Uint8Array;
  /** How it failed (`failureOf`). Only 0.2.0 and `RowCapture.redefine` record statements that failed. */
  readonly failure: string | null;
  /** Whether the rows after it are those that the class has seen. Only the leader has this, and not the log. */
  readonly isSame?: (() => boolean) | undefined;
}

const noBindings = encodeValue([], "").slice();

export function changeOf(statement: string, values: readonly Value[] = []): Change {
  const bindings = values.length === 0 ? noBindings : encodeValue(values, "The bindings contain");
  return { statement, bindings, failure: null };
}
