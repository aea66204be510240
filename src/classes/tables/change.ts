/** One statement of a record, with its bindings. */

import type { Value } from "../../support/sql/insert-rows.ts";
import { encodeValue } from "../codec/values.ts";

export interface Change {
  readonly statement: string;
  /** Made by `encodeValue`, because a method can change its arrays afterwards. */
  readonly bindings: Uint8Array;
  /** How it failed (`failureOf`). Only 0.2.0 and `RowCapture.redefine` record statements that failed. */
  readonly failure: string | null;
  /**
   * Set on the last statement if the log gets statements in place of rows (`withSamples`). When the leader tries them
   * out, it returns whether they have left the rows that the class has seen. It is not part of the log.
   */
  readonly isSame?: (() => boolean) | undefined;
}

const noBindings = encodeValue([], "").slice();

export function changeOf(statement: string, values: readonly Value[] = []): Change {
  const bindings = values.length === 0 ? noBindings : encodeValue(values, "The bindings contain");
  return { statement, bindings, failure: null };
}
