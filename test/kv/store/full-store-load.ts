/** Draws series of commands that a full store may accept, although they leave more behind than they free. */

import {
  type Command,
  type CommandBody,
  type CommandResult,
  fingerprintBytes,
  type Operation,
  type PutOperation,
} from "../../../src/kv/model.ts";
import type { Random } from "../../sim/random.ts";
import { put, range, remove, txn } from "./requests.ts";

/** Commands of one kind and size. */
export interface Series {
  readonly name: string;
  readonly next: () => Command;
}

/** Rows that are tiny, share a page, just exceed what a page of an index or a table holds, or have pages of their own. */
const keySizes = [8, 8, 8, 100, 480, 1000, 2048];
const valueSizes = [0, 100, 900, 1300, 1900, 2100, 4000, 4200, 8300, 30_000];

export function times<Item>(count: number, make: (at: number) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

export class FullStoreLoad {
  /** What the store is filled with. */
  readonly shape;
  private readonly random: Random;
  private readonly sessions: string[] = [];
  private keys = 0;
  private leases = 0;
  private commands = 0;
  private revision = 1;

  constructor(random: Random) {
    this.random = random;
    this.shape = {
      keyBytes: random.pick(keySizes),
      valueBytes: random.pick(valueSizes),
      metadataBytes: random.pick([0, 0, 0, 80, 1000]),
      lifetime: random.pick(["none", "none", "none", "ttl", "few leases", "many leases"] as const),
      authorBytes: random.pick([0, 0, 8, 256]),
      isShuffled: random.chance(0.5),
    };
  }

  /** Commands that add about so many bytes. */
  fill(bytes: number): Command[] {
    const { keyBytes, valueBytes, metadataBytes, lifetime } = this.shape;
    const count = Math.min(120, Math.ceil(bytes / (100 + 2 * keyBytes + valueBytes + metadataBytes)));
    const wanted = lifetime === "many leases" ? count : lifetime === "few leases" ? 3 - this.leases : 0;
    const grants = times(wanted, (): CommandBody => ({ kind: "leaseGrant", id: `${++this.leases}`, ttlMs: 3_600_000 }));
    const puts = times(count, () => this.put(this.keys++, valueBytes));
    const session: CommandBody[] = this.sessions.length < 2 ? [{ kind: "sessionOpen", ttlMs: 3_600_000 }] : [];
    return [...session, ...grants, txn(puts)].map((body) => this.signed(body));
  }

  answered(result: CommandResult): void {
    this.revision = result.revision;
    if (result.status === "session") this.sessions.push(result.id);
  }

  series(): Series {
    const { random } = this;
    const bodies = this.bodies();
    const once = random.pick(["plain", "key", "key", "line", "session", "first line"] as const);
    const keyLength = random.pick([8, 36, 250]);
    const next = (): Command => {
      const command = this.signed(bodies.next());
      if (once === "plain") return command;
      const keyAt = (number: number): string => `${(number * 7919) % 100_003}/${number}`.padEnd(keyLength, "i");
      const session = once === "session" ? random.pick(this.sessions) : "";
      const idempotency = { key: keyAt(this.commands), session, fingerprint: new Uint8Array(fingerprintBytes) };
      if (once === "key") return { ...command, idempotency };
      // The store knows the last of these keys, and so remembers the others as decided.
      const laterKeys = [...times(10, (at) => keyAt(1e6 * (at + 1) + this.commands)), keyAt(this.commands - 1)];
      const isFirst = once === "first line" && this.commands % 2 === 0;
      return { ...command, idempotency, isLine: true, ...(isFirst && { laterKeys }) };
    };
    return { name: `${bodies.name}, ${once} of ${keyLength}`, next };
  }

  private bodies(): { readonly name: string; readonly next: () => CommandBody } {
    const { random, shape } = this;
    const count = random.pick([1, 1, 4, 20, 60]);
    const stride = random.pick([1, 2, 2, 3, 7919]);
    let last = random.below(stride);
    const number = (): number => (last += stride) % Math.max(1, this.keys);
    const lease = (): string => `${1 + (number() % Math.max(1, this.leases))}`;
    const each = (make: (number: number, at: number) => Operation[]) => (): CommandBody =>
      txn([...new Set(times(count, number))].flatMap(make));
    const returned = random.pick([0, 1, count / 2, count]);
    const shorter = Math.floor(shape.valueBytes * random.pick([0, 0.1, 0.4, 0.45]));
    const kinds: Record<string, () => CommandBody> = {
      delete: each((key) => [remove(this.key(key))]),
      take: each((key, at) => [remove(this.key(key), null, { previous: at < returned ? "values" : "none" })]),
      "read and delete": each((key, at) => [...(at < returned ? [range(this.key(key))] : []), remove(this.key(key))]),
      "delete ranges": each((key) => [remove(this.key(key), `${this.key(key).slice(0, 7)}~`, { previous: "keys" })]),
      shorten: each((key) => [this.put(key, shorter)]),
      move: each((key) => [remove(this.key(key)), this.put(this.keys + key, shorter)]),
      read: each((key) => [range(this.key(key))]),
      refused: each((key) => [this.put(key, 0, { lease: "999999", ttlMs: 0 })]),
      renew: () => ({ kind: "leaseKeepAlive", ids: times(count, lease) }),
      revoke: () => ({ kind: "leaseRevoke", id: lease() }),
      grant: () => ({ kind: "leaseGrant", id: "0", ttlMs: 3_600_000 }),
      "open sessions": () => ({ kind: "sessionOpen", ttlMs: 60_000 }),
      compact: () => ({ kind: "compact", revision: this.revision }),
    };
    const [kind, next] = random.pick(Object.entries(kinds));
    return { name: `${kind} ${count} by ${stride} (${returned}, ${shorter})`, next };
  }

  private signed(body: CommandBody): Command {
    const { authorBytes } = this.shape;
    this.commands += 1;
    const origin = { author: `${this.commands % 3}`.padEnd(authorBytes, "a"), quota: null };
    return { body, idempotency: null, ...(authorBytes > 0 && { origin }) };
  }

  private key(number: number): string {
    const { isShuffled, keyBytes } = this.shape;
    return `${isShuffled ? (number * 7919) % 1_000_003 : number}`.padStart(7, "0").padEnd(keyBytes, "k");
  }

  private put(number: number, valueBytes: number, more: Partial<PutOperation> = {}): Operation {
    const { lifetime, metadataBytes } = this.shape;
    return put(this.key(number), "", {
      value: new Uint8Array(valueBytes),
      ...(metadataBytes > 0 && { metadata: `"${"m".repeat(metadataBytes)}"` }),
      ...(lifetime === "ttl" && { ttlMs: 100_000 * (1 + (number % 7)) }),
      ...(lifetime.endsWith("leases") && { lease: `${1 + (number % this.leases)}` }),
      ...more,
    });
  }
}
