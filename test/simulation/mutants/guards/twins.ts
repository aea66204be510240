/** Ways in which a wrapped class has differed from a plain object, and which the random stories of twins must find. */

import type { Guard } from "../guard-mutants.ts";

const stories = ["random-stories", "newest date"] as const;
const oldest = ["random-stories", "oldest"] as const;

export const guards: Readonly<Record<string, Guard>> = {
  "listener reaches the next instance": [
    "class-host",
    "gates && instanceContext(ctx, gates)",
    "gates && ctx",
    ...stories,
  ],
  "deposed leader returns its result": [
    "instance-gates",
    "make: () => resolve(), refuse }",
    "make: () => resolve(), refuse, isUpload: true }",
    ...stories,
  ],
  "handle outlives a transaction that threw": [
    "transaction-handle",
    "transaction.ending === null",
    '(transaction.ending ?? "threw") === "threw"',
    ...stories,
  ],
  "transaction runs during a lock": [
    "critical-sections",
    "return hasEnded ? [] : this.queueOf(this.open.at(-1))",
    "return hasEnded ? [] : this.transactions.length === 0 && this.waiting[0] instanceof Transaction ? this.waiting : this.queueOf(this.open.at(-1))",
    ...stories,
  ],
  "deleteAll ignores the flags": ["erasure", "if (deleteAllDeletesAlarm)", "if (true)", ...oldest],
  "upload loses its length": ["codec/http", "cf, body, length: source?.length", "cf, body, length: null", ...stories],
  "gzip is compressed twice": ["codec/http", "if (isEncoded(response as Response))", "if (false)", ...stories],
  "buffers are refused": ["codec/body", "chunk instanceof ArrayBuffer", "false", ...stories],
  "signal is ignored": ["wrapped-fetch", 'signal.addEventListener("abort", listener)', "void 0", ...stories],
};
