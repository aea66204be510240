/** Generates lease ids. */

import type { LeaseId } from "../model/model.ts";

const wordBits = 0x1_0000_0000;
const highBits = 0x1f_ffff;

/** A random id. It is positive and below 2^53, because some clients parse JSON numbers as doubles. */
export function drawLeaseId(): LeaseId {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  const id = (high & highBits) * wordBits + low;
  return id === 0 ? drawLeaseId() : String(id);
}
