/** A lease, as the store's tables have it. */

import type { KeyText } from "../../model/key-text.ts";
import type { LeaseId } from "../../model/model.ts";

export interface Lease {
  readonly id: LeaseId;
  readonly ttlMs: number;
  readonly expiresAtMs: number;
  /** The only key of a lease that a put created: the lease ends with the key. Null for a granted lease. */
  readonly ownKey: KeyText | null;
}
