/** Draws commands of every kind over a few folders, so that they meet each other's keys, leases and sessions. */

import {
  type Command,
  type CommandBody,
  type CommandResult,
  type Compare,
  fingerprintBytes,
  type Operation,
} from "../../../src/store/model/model.ts";
import type { Random } from "../../simulation/core/random.ts";
import { bytes, increment, put, range, remove, txn } from "./requests.ts";

export interface Sizes {
  /** What keys are padded by. A key has the same length each time. */
  readonly keyBytes: readonly number[];
  readonly valueBytes: readonly number[];
  readonly keysPerFolder?: number;
  /** Whether to leave out what only leaders propose. */
  readonly clientsOnly?: boolean;
}

export class RandomLog {
  private readonly random: Random;
  private readonly sizes: Sizes;
  private readonly sessions: string[] = [];
  private readonly sent: Command[] = [];
  private revision = 1;

  constructor(random: Random, sizes: Sizes) {
    this.random = random;
    this.sizes = sizes;
  }

  next(): Command {
    const { random, sent } = this;
    if (sent.length > 0 && random.chance(0.08)) return random.pick(sent.slice(-12));
    const body = this.body();
    const quota = { prefixes: [bytes(random.pick(["", "a/"]))], maxKeys: random.pick([0, 30]), maxBytes: 8000 };
    const command: Command = {
      body,
      idempotency: null,
      ...(random.chance(0.2) && { origin: { author: random.pick(["ann", "bob"]), quota } }),
    };
    if (!random.chance(0.4)) return command;
    const session = random.chance(0.4) ? (this.sessions.at(-random.between(1, 2)) ?? "") : "";
    const idempotency = { key: `key ${sent.length}`, session, fingerprint: new Uint8Array(fingerprintBytes) };
    // A first line names later ones, of which the store may know some.
    const later = sent.slice(-2).flatMap((earlier) => earlier.idempotency?.key ?? []);
    const line = { isLine: true, ...(later.length > 0 && random.chance(0.3) && { laterKeys: later }) } as const;
    sent.push({ ...command, idempotency, ...(random.chance(0.5) && line) });
    return sent.at(-1)!;
  }

  answered(result: CommandResult): void {
    this.revision = result.revision;
    if (result.status === "session") this.sessions.push(result.id);
  }

  private body(): CommandBody {
    const { random } = this;
    if (random.chance(0.25)) return this.fill();
    if (random.chance(0.7)) {
      const compares = random.chance(0.3) ? [this.compare()] : [];
      return txn([put("paid", String(this.revision)), ...this.operations()], compares, this.operations());
    }
    const ofLeaders: CommandBody[] = [
      { kind: "timer" },
      { kind: "timer" },
      random.pick<CommandBody>([
        { kind: "reclaim" },
        { kind: "trimIdempotency" },
        { kind: "trimSessions", ids: this.sessions.slice(-1), upTo: random.pick([0, 1.1e9, 2e9]) },
      ]),
    ];
    return random.pick<CommandBody>([
      ...(this.sizes.clientsOnly === true ? [] : ofLeaders),
      { kind: "compact", revision: this.pastRevision() },
      { kind: "leaseGrant", id: this.lease(), ttlMs: random.pick([2000, 60_000]) },
      { kind: "leaseGrant", id: this.lease(), ttlMs: 60_000 },
      { kind: "leaseRevoke", id: this.lease() },
      { kind: "leaseRevoke", id: this.lease(), spared: [[bytes("c/2"), bytes("d")]] },
      { kind: "leaseKeepAlive", ids: [this.lease()] },
      this.waiter(),
      { kind: "sessionOpen", ttlMs: 600_000 },
      { kind: "raise", revision: this.revision + random.pick([0, 1, 5000]) },
    ]);
  }

  private waiter(): CommandBody {
    const [key, end] = this.span();
    const span = { key: bytes(key), rangeEnd: end === null ? null : bytes(end) };
    const action = this.random.pick(["leave", "renew", "renewOwn", "addMargin", "dropMargin"] as const);
    return { kind: "waiter", ...span, createRevision: Math.max(1, this.revision - this.random.below(4)), action };
  }

  private fill(): CommandBody {
    const { random } = this;
    const more = random.pick([{}, {}, { lease: this.lease() }, { ttlMs: 8000 }, { metadata: `"${"日".repeat(40)}"` }]);
    const keys = new Set(Array.from({ length: random.between(1, 24) }, () => this.key()));
    return txn([...keys].map((key) => put(key, "", { value: this.value(), ...more })));
  }

  private operations(): Operation[] {
    return Array.from({ length: this.random.between(0, 3) }, () => this.operation());
  }

  private operation(): Operation {
    const { random } = this;
    const previous = random.pick(["none", "none", "keys", "values"] as const);
    if (random.chance(0.55)) {
      return range(...this.span(), {
        revision: random.chance(0.5) ? this.pastRevision() : 0,
        limit: random.pick([0, 1, 2, 4, 8]),
        sortTarget: random.pick(["key", "mod", "mod", "create", "version", "value"] as const),
        sortOrder: random.pick(["none", "ascend", "descend"] as const),
        keysOnly: random.chance(0.6),
        countOnly: random.chance(0.2),
        minModRevision: random.chance(0.2) ? this.pastRevision() : 0,
      });
    }
    return random.pick([
      remove(...this.span(), { previous }),
      remove(this.key(), null, { previous }),
      put(this.key(), "", { value: this.value(), previous }),
      put(this.key(), "", { ignoreValue: true, ttlMs: 60_000, previous }),
      increment("counter", "1"),
    ]);
  }

  private compare(): Compare {
    const [key, end] = this.span();
    const span = { key: bytes(key), rangeEnd: end === null ? null : bytes(end) };
    return this.random.chance(0.5)
      ? { ...span, target: "mod", result: "less", operand: this.pastRevision() }
      : { ...span, target: "value", result: "notEqual", operand: bytes("x") };
  }

  private span(): [string, string | null] {
    const { random } = this;
    const folder = random.pick(["a", "b", "c"]);
    const digit = random.below(3);
    return random.pick<[string, string | null]>([
      [`${folder}/`, `${folder}0`],
      [`${folder}/${digit}`, `${folder}/${digit + random.between(1, 2)}`],
      [`${folder}/${digit}`, "d"],
      [this.key(), null],
    ]);
  }

  private key(): string {
    const { keyBytes, keysPerFolder = 30 } = this.sizes;
    const number = this.random.below(keysPerFolder);
    return `${this.random.pick(["a", "b", "c"])}/${number}${"-".repeat(keyBytes[number % keyBytes.length]!)}`;
  }

  private value(): Uint8Array {
    return new Uint8Array(this.random.pick(this.sizes.valueBytes));
  }

  private lease(): string {
    return this.random.pick(["1", "2"]);
  }

  private pastRevision(): number {
    return Math.max(1, this.revision - this.random.below(12));
  }
}
