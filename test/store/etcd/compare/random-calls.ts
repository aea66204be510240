/** Draws calls of etcd's API that often meet: few keys, few leases, and revisions around the present one. */

import type { Random } from "../../../simulation/core/random.ts";
import type { WatchCall } from "./watches.ts";

type Json = Record<string, unknown>;

export interface EtcdCall {
  readonly path: string;
  readonly body: Json;
}

const encode = (text: string): string => btoa(text);
const keys = ["a", "a/1", "a/2", "b", "c"].map(encode);
/** None, all keys from here on, an early one, and the ends of some prefixes. */
const endless = encode("\0");
const ends = [endless, ...["", "a", "a0", "b", "d"].map(encode)];
const values = ["", "1", "2", "22"].map(encode);
const leases = ["0", "1", "2", "3"];
const longTtl = "100000";

/** Leaves out a field as often as not, because clients leave out defaults. */
function some(random: Random, fields: Json): Json {
  return Object.fromEntries(Object.entries(fields).filter(() => random.chance(0.4)));
}

function span(random: Random): Json {
  const key = random.chance(0.02) ? "" : random.pick(keys);
  return { key, ...(random.chance(0.5) && { range_end: random.pick(ends) }) };
}

export class CallSource {
  private readonly random: Random;
  /** The revision of the store, as far as the caller knows it. */
  revision = 1;
  private compacted = 0;

  constructor(random: Random) {
    this.random = random;
  }

  next(): EtcdCall {
    const { random } = this;
    const roll = random.below(100);
    if (roll < 25) return { path: "kv/put", body: this.put() };
    if (roll < 45) return { path: "kv/range", body: this.range() };
    if (roll < 55) return { path: "kv/deleterange", body: this.deletion() };
    if (roll < 85) return { path: "kv/txn", body: this.txn(0) };
    if (roll < 87) return { path: "kv/compaction", body: { revision: String(this.compaction()) } };
    const ID = random.pick(leases);
    if (roll < 92) return { path: "lease/grant", body: { ID: random.pick(leases.slice(1)), TTL: longTtl } };
    if (roll < 95) return { path: "lease/revoke", body: { ID } };
    if (roll < 97) return { path: "lease/timetolive", body: { ID, keys: random.chance(0.5) } };
    return roll < 98 ? { path: "lease/leases", body: {} } : { path: "lease/keepalive", body: { ID } };
  }

  private compaction(): number {
    const revision = Math.max(1, this.nearRevision());
    if (revision <= this.revision) this.compacted = Math.max(this.compacted, revision);
    return revision;
  }

  /** A watch from a revision around the present one, at the latest from the next change on. */
  watch(): WatchCall {
    const { random } = this;
    const start = Math.min(this.nearRevision(), this.revision + 1);
    const key = random.pick(keys);
    const end = random.pick(ends);
    return {
      key,
      // etcd 3.4 forgets deletions at the revision of a compaction.
      start_revision: String(start === this.compacted ? start + 1 : start),
      // Nothing can end the watch of an empty range.
      ...((end === endless || atob(end) > atob(key)) && { range_end: end }),
      ...(random.chance(0.4) && { filters: [random.pick(["NOPUT", "NODELETE"])] }),
      ...some(random, { prev_kv: true, fragment: true, watch_id: String(random.below(3)) }),
    };
  }

  private put(): Json {
    const { random } = this;
    const more = { value: random.pick(values), lease: random.pick(leases), prev_kv: true };
    const ignored = random.chance(0.15) ? some(random, { ignore_value: true, ignore_lease: true }) : {};
    return { key: random.pick(keys), ...some(random, more), ...ignored };
  }

  private range(): Json {
    const { random } = this;
    const near = (): string => String(this.nearRevision());
    const options = some(random, {
      limit: String(random.below(4)),
      // A limit without an order cuts before the sorting in etcd 3.4, which its documentation does not say.
      sort_order: random.pick(["ASCEND", "DESCEND"]),
      sort_target: random.pick(["KEY", "VERSION", "CREATE", "MOD", "VALUE"]),
      keys_only: true,
      revision: near(),
    });
    const rare = random.chance(0.2)
      ? some(random, {
          count_only: true,
          serializable: true,
          min_mod_revision: near(),
          max_mod_revision: near(),
          min_create_revision: near(),
          max_create_revision: near(),
        })
      : {};
    const order = "sort_target" in options || "limit" in options ? { sort_order: "ASCEND" } : {};
    return { ...span(random), ...order, ...options, ...rare };
  }

  private deletion(): Json {
    return { ...span(this.random), ...some(this.random, { prev_kv: true }) };
  }

  private txn(depth: number): Json {
    const { random } = this;
    const list = <Item>(most: number, draw: () => Item): Item[] => Array.from({ length: random.below(most + 1) }, draw);
    const operation = (): Json => {
      const roll = random.below(10);
      if (roll < 4) return { request_put: this.put() };
      if (roll < 7) return { request_range: this.range() };
      if (roll < 9 || depth > 1) return { request_delete_range: { ...this.deletion(), ...this.bounded() } };
      return { request_txn: this.txn(depth + 1) };
    };
    return { compare: list(2, () => this.compare()), success: list(3, operation), failure: list(3, operation) };
  }

  /** etcd 3.4 does not see that an endless deletion covers a key that the same transaction puts. */
  private bounded(): Json {
    return { range_end: this.random.pick(ends.filter((end) => end !== endless)) };
  }

  private compare(): Json {
    const { random } = this;
    const near = String(this.nearRevision());
    const [target, operand] = random.pick([
      ["VERSION", { version: String(random.below(4)) }],
      ["CREATE", { create_revision: near }],
      ["MOD", { mod_revision: near }],
      ["VALUE", { value: random.pick(values) }],
      ["LEASE", { lease: random.pick(leases) }],
    ] as const);
    return { ...span(random), target, result: random.pick(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]), ...operand };
  }

  /** Sometimes in the future, sometimes long ago. */
  private nearRevision(): number {
    return Math.max(0, this.revision + 2 - this.random.below(12));
  }
}
