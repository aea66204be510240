/** The types of `RaftAdmin` that belong to no larger subject. */

import type { CallOptions } from "../../transport/http.ts";

export interface PageOptions extends CallOptions {
  /** 1 to 1,000, default 100. */
  readonly limit?: number | undefined;
  /** The cursor of the previous page. */
  readonly cursor?: string | null | undefined;
}

export interface Lease {
  readonly id: string;
  readonly granted_ttl_ms: number;
  readonly remaining_ms: number;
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
