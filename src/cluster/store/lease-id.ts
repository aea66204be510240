/** Generates, parses and formats lease ids. */

import { type LeaseId, noLease } from "../../kv/model.ts";

const canonical = /^(?:-?[1-9]\d{0,18})$/;
const wordBits = 0x1_0000_0000;
const highBits = 0x1f_ffff;

/** A random id. It is positive and below 2^53, because some clients parse JSON numbers as doubles. */
export function drawLeaseId(): LeaseId {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  const id = (high & highBits) * wordBits + low;
  return id === 0 ? drawLeaseId() : String(id);
}

/** Undefined if the text is not a 64-bit integer in decimal digits, or is 0. */
export function parseLeaseId(text: string): LeaseId | undefined {
  if (!canonical.test(text)) return undefined;
  const id = BigInt(text);
  return BigInt.asIntN(64, id) === id && text !== noLease ? text : undefined;
}

/** The id in hexadecimal digits with its sign, as at the end of a lock's key in etcd. */
export function hexOfLease(id: LeaseId): string {
  return BigInt(id).toString(16);
}
