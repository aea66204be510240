/** The types of `RaftAdmin` that belong to no larger subject. */

import type { CallOptions } from "../../transport/http.ts";

export interface PageOptions extends CallOptions {
  /** The size of the page, from 1 to 1,000. Default 100. */
  readonly limit?: number | undefined;
  /** The cursor of the previous page. */
  readonly cursor?: string | null | undefined;
}

export interface Lease {
  readonly id: string;
  /** The lease's full TTL. */
  readonly granted_ttl_ms: number;
  /** The time that it has left. */
  readonly remaining_ms: number;
  /** The keys that expire with it. A key that is not valid UTF-8 comes in base64. */
  readonly keys: readonly { readonly key: string; readonly key_encoding?: "base64" }[];
}

export interface RequestOptions extends CallOptions {
  /** Default `GET`. */
  readonly method?: string | undefined;
  /** Parameters that are undefined, null or false are not sent. */
  readonly query?: Readonly<Record<string, string | number | boolean | null | undefined>> | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | Uint8Array | ReadableStream<Uint8Array> | undefined;
}
