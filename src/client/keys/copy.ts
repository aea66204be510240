/** Copies and moves keys, a page at a time. */

import { encodeBase64 } from "../../support/bytes/base64.ts";
import { NestedCalls } from "./nested-calls.ts";
import type { Api } from "../transport/api.ts";
import { checkArguments, checked, refuse, writeOptions } from "../base/arguments.ts";
import { bytesOf } from "../base/bytes.ts";
import { RaftError, messageOf } from "../base/errors.ts";
import { type CallOptions, jsonWith } from "../transport/http.ts";
import { isObject, jsonText } from "../base/json.ts";
import { copiedRevisionOption, missingValueIn } from "../base/missing-values.ts";
import type { Bytes, WriteOptions } from "../base/types.ts";

/** One key, or all keys with a prefix. */
export type CopySource = Bytes | { readonly prefix: Bytes };

/** The options of `move` and `copy`. `timeoutMs` limits each request. */
export interface MoveOptions extends WriteOptions, CallOptions {
  /**
   * What to do if a new name is taken. The default, `"refuse"`, throws `precondition_failed` with the name in
   * `facts.key`.
   */
  readonly existing?: "refuse" | "skip" | "replace" | undefined;
  /** Called after each request, with the sums so far. */
  readonly onProgress?: (done: CopyResult) => void;
}

export interface CopyOptions extends MoveOptions {
  /**
   * Reads the source as it was at this revision. To bring back deleted keys, copy them to their own names. Default: the
   * latest at each request.
   */
  readonly revision?: number;
}

export interface CopyResult {
  /** The number of keys that were written. */
  readonly keys: number;
  /** The number of keys whose new names were taken. */
  readonly skipped: number;
  /**
   * The number of keys that were left out because their leases have ended, and the store does not know what TTL they
   * had.
   */
  readonly expired: number;
  /** The store's revision after the last request. */
  readonly revision: number;
  /** Present if the prefix's results of `once`, rate limits or receipts were not copied, with the reason. */
  readonly warning?: string;
}

type PageJson = CopyResult & { readonly cursor: string | null };

export async function copy(
  api: Api,
  path: "/copy" | "/move",
  from: CopySource,
  to: Bytes,
  options: CopyOptions,
): Promise<CopyResult> {
  const known = ["existing", "onProgress", ...(path === "/copy" ? ["revision"] : []), ...writeOptions];
  const { existing, revision, onProgress, idempotencyKey, ...call } = checked(options, known);
  NestedCalls.refuseWrite(api.server);
  refuse(missingValueIn(options, copiedRevisionOption));
  const isPrefix = isObject(from) && bytesOf(from) === undefined;
  const name = isPrefix ? checked(from as { readonly prefix: Bytes }, ["prefix"]).prefix : from;
  const names = { [isPrefix ? "prefix" : "key"]: encoded(name), to: encoded(to), key_encoding: "base64" };
  // A client with the option `stream` keeps its calls in order in a queue. The whole copy is one call in that queue, so
  // no other call of the client runs between two pages.
  const request = async (): Promise<CopyResult> => {
    let done: CopyResult = { keys: 0, skipped: 0, expired: 0, revision: 0 };
    for (let [cursor, count]: [string | null, number] = ["", 1]; cursor !== null; count += 1) {
      // The revision is text, because JSON has null for NaN, and null means the latest.
      const wanted = {
        method: "POST",
        path,
        body: jsonText({ ...names, existing, revision: revision === undefined ? undefined : String(revision), cursor }),
      } as const;
      // oxlint-disable-next-line typescript/strict-boolean-expressions -- An empty key stays empty, so the server refuses it.
      const once = { ...call, idempotencyKey: idempotencyKey && `${idempotencyKey}/${count}` } as CallOptions;
      const page: PageJson = await api
        .writeNow(wanted, once, (text) => jsonWith<PageJson>(text, "keys", "cursor", "revision"))
        .catch(after(done.keys));
      done = {
        keys: done.keys + page.keys,
        skipped: done.skipped + page.skipped,
        expired: done.expired + page.expired,
        revision: page.revision,
        ...(page.warning !== undefined && { warning: page.warning }),
      };
      cursor = page.cursor;
      onProgress?.(done);
    }
    return done;
  };
  return await api.inOrder({ writes: true, line: null, request }, call);
}

function encoded(key: unknown): string {
  checkArguments({ key });
  // The check has refused all other types.
  return encodeBase64(bytesOf(key) as Uint8Array);
}

/**
 * Returns the handler for the error of a page. If earlier pages have already written `keys` keys, the error must not
 * claim that the call had no effect. So the handler marks it as ambiguous, and adds that number.
 */
function after(keys: number): (error: unknown) => never {
  return (error) => {
    if (keys === 0 || !(error instanceof RaftError)) throw error;
    // After these errors a retry can't help. It would reach a new group of the same name, or stop at the same key or
    // revision.
    const isFinal = ["group_deleted", "invalid_key", "compacted"].includes(error.code);
    const advice = isFinal ? "" : " Retry the call to continue.";
    const message = `${messageOf(error)} Keys done so far: ${keys}.${advice}`;
    throw new RaftError(error.code, message, { ambiguous: true, facts: { ...error.facts, keys }, cause: error });
  };
}
