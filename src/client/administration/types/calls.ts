/** The calls of an object or a state machine. */

import type { CallOptions } from "../../transport/http.ts";

/** A method of an object with its arguments, or a command or a query for a state machine. */
export type GroupCall =
  | { readonly method: string; readonly args?: readonly unknown[] | undefined }
  | { readonly command: string; readonly encoding?: "utf8" | "base64"; readonly frees?: boolean }
  | { readonly query: string; readonly encoding?: "utf8" | "base64" };

export interface GroupCallOptions extends CallOptions {
  /** A repetition within a day gets the first result. A class from `replicate()` refuses a key. */
  readonly idempotencyKey?: string | null | undefined;
  /** Lets the call create a group that does not exist. */
  readonly create?: boolean | undefined;
}

export interface GroupCallResult<Result = unknown> {
  readonly group: string;
  /** What the method has returned, or the state machine's bytes as text. */
  readonly result: Result;
  /** The encoding of a state machine's result. */
  readonly encoding?: "utf8" | "base64";
  /** Names the values that JSON can't carry, and what stands in their place. */
  readonly warning: string | null;
}
