/** Accounts for connections whose every byte counts as pending. */

import { UnreadBytes } from "../../../src/node/streams/unread-bytes.ts";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";

export function withoutCredit(): UnreadBytes {
  return Object.defineProperty(new UnreadBytes("g/n1", undefined, new MemoryBudget()), "creditBytes", { value: 0 });
}
