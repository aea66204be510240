/** Reads the keys and the owner of a lease for the guard. */

import type { LeaseId } from "../../kv/model.ts";
import { decodeAnswer, encodeQuery, isUnknownQuery } from "../../kv/query-codec.ts";
import { bytesFromLatin1, type KeyRange } from "../../kv/store/key-text.ts";
import { notUnderstood } from "../errors.ts";

export class LeaseLookup {
  private readonly read: (query: Uint8Array) => Promise<Uint8Array>;

  /** @param read makes a linearizable read with all rights */
  constructor(read: (query: Uint8Array) => Promise<Uint8Array>) {
    this.read = read;
  }

  /** Whether a lease has keys in one of the ranges. False for an unknown lease. */
  async hasKeys(id: LeaseId, ranges: readonly KeyRange[]): Promise<boolean> {
    const bounds = ranges.map(({ from, to }) => [bytesFromLatin1(from), bytesFromLatin1(to)] as const);
    const answer = decodeAnswer(await this.read(encodeQuery({ kind: "leaseKeys", id, ranges: bounds })));
    if (answer?.status === "leaseKeys") return answer.found;
    throw notUnderstood();
  }

  /** The author that has granted a lease. Empty if the store knows none. */
  async ownerOf(id: LeaseId): Promise<string> {
    const bytes = await this.read(encodeQuery({ kind: "leaseOwner", id }));
    // While a member runs an earlier release, no lease has an owner.
    if (isUnknownQuery(bytes)) return "";
    const answer = decodeAnswer(bytes);
    if (answer?.status === "leaseOwner") return answer.owner;
    throw notUnderstood();
  }
}
