/** The stored result of a transaction or update with an idempotency key. */

import type { Api } from "./api.ts";
import { checkCounts, invalid } from "./arguments.ts";
import { utf8 } from "./bytes.ts";
import type { Call } from "./commit.ts";
import { RaftError } from "./errors.ts";
import { strictJsonText } from "./json.ts";
import { companionOf, idOf, type KeyId } from "./key-id.ts";
import { readKeys } from "./reading.ts";
import type { Compare, Operation } from "./types.ts";

export interface ReceiptOptions {
  /** The call takes effect once. All calls with this key return the first result, as parsed JSON. */
  readonly idempotencyKey?: string | undefined;
  /** How long the result is kept for repetitions, or `Infinity`. Default: a day. */
  readonly idempotencyTtlMs?: number | undefined;
}

export const receiptOptions = ["idempotencyKey", "idempotencyTtlMs"];

const dayMs = 86_400_000;
const maxKeyLength = 256;
const maxResultBytes = 1024 * 1024;

/**
 * A key that the commit writes with its other keys. The store's own idempotency keys can't serve here: they recognize the same
 * request, but a second run reads other values and so sends another one.
 */
export class Receipt {
  readonly #ttlMs: number;
  readonly #name: string;
  #key: Uint8Array;

  /**
   * Undefined without an idempotency key.
   *
   * @param updated the key of an update. Updates of different keys may have the same idempotency key
   */
  static of({ idempotencyKey, idempotencyTtlMs }: ReceiptOptions, updated?: KeyId): Receipt | undefined {
    if (idempotencyKey === undefined) return undefined;
    // oxlint-disable-next-line typescript/no-unnecessary-type-conversion -- The id of a message may be a number.
    return new Receipt(String(idempotencyKey).trim(), idempotencyTtlMs ?? dayMs, updated);
  }

  private constructor(name: string, ttlMs: number, updated: KeyId | undefined) {
    if (name === "" || name.length > maxKeyLength) {
      throw invalid(`\`idempotencyKey\` must have 1 to ${maxKeyLength} characters.`);
    }
    if (ttlMs !== Infinity) checkCounts({ idempotencyTtlMs: ttlMs });
    this.#name = name;
    this.#ttlMs = ttlMs;
    this.#key = updated === undefined ? companionOf(idOf(name), "result") : companionOf(updated, `updates/${name}`);
  }

  get isAbsent(): Compare {
    return { key: this.#key, exists: false };
  }

  get lookup(): Operation {
    return { get: { key: this.#key } };
  }

  /** Undefined if no call with this key has committed. */
  async find(api: Api, call: Call): Promise<{ readonly result?: unknown } | undefined> {
    const read = () => readKeys(api, [idOf(this.#key)], call);
    const { entries } = await read().catch((error: unknown) => {
      // A token with prefixes may use only the names within them. The refusal has the first prefix.
      const prefix = error instanceof RaftError ? error.facts["name_prefix"] : undefined;
      if (typeof prefix !== "string") throw error;
      this.#key = companionOf(idOf(prefix), `results/${this.#name}`);
      return read();
    });
    return entries.get(idOf(this.#key))?.json();
  }

  /** Returns the write of the result, and the result as repetitions will get it. */
  record(given: unknown): { readonly write: Operation; readonly result: unknown } {
    const value = given === undefined ? "{}" : `{"result":${strictJsonText(given, "The result")}}`;
    if (utf8(value).length > maxResultBytes) {
      throw new RaftError("too_large", "With an idempotencyKey, the result must be JSON of less than 1 MiB.");
    }
    const lifetime = this.#ttlMs === Infinity ? {} : { ttlMs: this.#ttlMs };
    const { result } = JSON.parse(value) as { readonly result?: unknown };
    return { write: { put: { key: this.#key, value, contentType: "application/json", ...lifetime } }, result };
  }
}
