/** Draws series of commands that a full store may accept, although they leave more behind than they free. */

import {
  type Command,
  type CommandBody,
  type CommandResult,
  fingerprintBytes,
  type Operation,
  type PutOperation,
} from "../../../../src/store/model/model.ts";
import type { Random } from "../../../simulation/core/random.ts";
import { put, range, remove, txn } from "../requests.ts";

const kinds = [
  "delete",
  "take",
  "read and delete",
  "delete ranges",
  "shorten",
  "move",
  "read",
  "refused",
  "renew",
  "revoke",
  "grant",
  "open sessions",
  "compact",
] as const;

/** Rows that are tiny, share a page, just exceed what a page of an index or a table holds, or have pages of their own. */
const keySizes = [8, 8, 8, 100, 480, 1000, 2048];
const valueSizes = [0, 100, 900, 1300, 1300, 1900, 1900, 2100, 4000, 4200, 8300, 30_000];

export function times<Item>(count: number, make: (at: number) => Item): Item[] {
  return Array.from({ length: count }, (_, at) => make(at));
}

/** What the store is filled with. */
function drawShape(random: Random) {
  return {
    keyBytes: random.pick(keySizes),
    valueBytes: random.pick(valueSizes),
    metadataBytes: random.pick([0, 0, 0, 80, 1000]),
    lifetime: random.pick(["none", "none", "none", "ttl", "few leases", "many leases"] as const),
    authorBytes: random.pick([0, 0, 8, 256]),
    isShuffled: random.chance(0.5),
  };
}

function drawSeries(random: Random) {
  return {
    kind: random.pick([...kinds, "take", "shorten"] as const),
    /** The keys or leases of a command, and how far they are apart. */
    count: random.pick([1, 1, 4, 20, 60]),
    stride: random.pick([1, 2, 2, 3, 7919]),
    /** The share of the keys whose values are in the result, and the share of a value that a put leaves. */
    returned: random.pick([0, 0.1, 0.5, 1]),
    left: random.pick([0, 0.1, 0.4, 0.45]),
    once: random.pick(["plain", "plain", "key", "key", "line", "session", "first line"] as const),
    keyLength: random.pick([8, 36, 250]),
    /** How many commands are sent together. */
    together: random.pick([1, 4, 16, 16]),
    hasSilentPeer: random.chance(0.2),
  };
}

type Drawn = ReturnType<typeof drawSeries>;
/** Replaces what would be drawn. */
export type Given = Partial<ReturnType<typeof drawShape> & Drawn>;

export class FullStoreLoad {
  readonly shape: ReturnType<typeof drawShape>;
  private readonly given: Given;
  private readonly random: Random;
  private readonly sessions: string[] = [];
  private keys = 0;
  private leases = 0;
  private commands = 0;
  private revision = 1;

  constructor(random: Random, given: Given) {
    this.random = random;
    this.given = given;
    this.shape = { ...drawShape(random), ...given };
  }

  /** Commands that add about so many bytes. */
  fill(bytes: number): Command[] {
    const { keyBytes, valueBytes, metadataBytes, lifetime } = this.shape;
    const count = Math.min(120, Math.ceil(bytes / (100 + 2 * keyBytes + valueBytes + metadataBytes)));
    // A series may have revoked the earlier ones.
    const wanted = lifetime === "many leases" ? count : lifetime === "few leases" ? 3 : 0;
    if (lifetime === "few leases") this.leases = 0;
    const grants = times(wanted, (): CommandBody => ({ kind: "leaseGrant", id: `${++this.leases}`, ttlMs: 3_600_000 }));
    const puts = times(count, () =>
      this.put(this.keys++, valueBytes, wanted > 0 ? { lease: `${this.leases - (this.keys % wanted)}` } : {}),
    );
    const session: CommandBody[] = this.sessions.length < 2 ? [{ kind: "sessionOpen", ttlMs: 3_600_000 }] : [];
    return [...session, ...grants, txn(puts)].map((body) => this.signed(body));
  }

  answered(result: CommandResult): void {
    this.revision = result.revision;
    if (result.status === "session") this.sessions.push(result.id);
  }

  /** Commands of one kind and size. */
  series(): Drawn & { readonly next: () => Command } {
    const { random } = this;
    const drawn = { ...drawSeries(random), ...this.given };
    const { once, keyLength } = drawn;
    const nextBody = this.bodies(drawn);
    const next = (): Command => {
      const command = this.signed(nextBody());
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
    return { ...drawn, next };
  }

  private bodies({ kind, count, stride, returned: share, left }: Drawn): () => CommandBody {
    const { random, shape } = this;
    let last = random.below(stride);
    const number = (): number => (last += stride) % Math.max(1, this.keys);
    const lease = (): string => `${1 + (number() % Math.max(1, this.leases))}`;
    const each = (make: (number: number, at: number) => Operation[]) => (): CommandBody =>
      txn([...new Set(times(count, number))].flatMap(make));
    const [returned, shorter] = [share * count, Math.floor(left * shape.valueBytes)];
    const makers: Record<Drawn["kind"], () => CommandBody> = {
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
    return makers[kind];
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
