/** The requests that any simulated store supports, and the contract of their translation into bytes. */

export interface Write {
  /** The unique name of this attempt. It is also the value, so a read reveals its writer. */
  readonly name: string;
  readonly key: string;
  /** The required revision of the key, 0 if it must be missing; null for an unconditional write. */
  readonly expectedRevision: number | null;
  /** Attempts with the same key take effect once; null for an attempt without one. */
  readonly idempotencyKey: string | null;
}

/** Written at a new revision, or refused because the key has another revision, which is null for a missing key. */
export type WriteResult =
  | { readonly written: true; readonly revision: number }
  | { readonly written: false; readonly revision: number | null };

/** The value and revision of a key. */
export interface Reading {
  readonly value: string;
  readonly revision: number;
}

export interface StoreLanguage {
  /** @param padding the number of bytes to add to the size */
  encodeWrite(write: Write, padding: number): Uint8Array;
  /** Returns the name of a write from its bytes; null for a command of the store itself. */
  nameOf(command: Uint8Array): string | null;
  decodeResult(result: Uint8Array): WriteResult;
  encodeRead(key: string): Uint8Array;
  /** Null for a missing key. */
  decodeRead(answer: Uint8Array): Reading | null;
}
