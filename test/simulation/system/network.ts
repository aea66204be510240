/** The network between isolates, objects and clients, with latencies, losses and partitions. */

import type { Random } from "../core/random.ts";
import type { OutputGate } from "./output-gate.ts";

/** The direction of a message. */
export type Way = "request" | "answer";

export interface Passage {
  readonly from: string;
  readonly to: string;
  /** The internal path, or the method of a client's request. */
  readonly what: string;
  readonly way: Way;
  /** The length of a request's binary body. */
  readonly bytes?: number;
}

/**
 * Whether and when a message arrives. `noticedAfterMs` is when the caller gets an error for a lost message; null for
 * none. A request may arrive after its caller got an error.
 */
export type Delivery =
  | { readonly kind: "arrives"; readonly afterMs: number; readonly givenUpAfterMs?: number | null }
  | { readonly kind: "lost"; readonly noticedAfterMs: number | null };

/** Determines the delivery of some messages. Null for all others. */
export type Rule = (passage: Passage) => Delivery | null;

export interface NetworkSettings {
  readonly latencyMs: number;
  readonly jitterMs: number;
  /** The share of connections that are much slower. */
  readonly slowShare: number;
}

export class Network {
  readonly rules = new Set<Rule>();
  /** Rules that `heal` leaves in force. */
  readonly lastingRules = new Set<Rule>();
  /** Only objects have one. */
  gateOf = (_name: string): OutputGate | undefined => undefined;
  private readonly random: Random;
  private readonly settings: NetworkSettings;
  /** The directions that lose all messages. */
  private readonly cuts = new Map<string, { readonly silent: boolean }>();
  private readonly latencies = new Map<string, number>();
  /** The open streams, by the functions that break them. */
  readonly streams = new Map<() => void, { readonly from: string; readonly to: string }>();

  constructor(random: Random, settings: NetworkSettings) {
    this.random = random;
    this.settings = settings;
  }

  deliveryOf(passage: Passage): Delivery {
    const { from, to } = passage;
    const cut = this.cuts.get(`${from}>${to}`);
    if (cut !== undefined) return { kind: "lost", noticedAfterMs: cut.silent ? null : this.latencyOf(from, to) };
    for (const rule of this.lastingRules.size === 0 ? this.rules : [...this.lastingRules, ...this.rules]) {
      const delivery = rule(passage);
      if (delivery?.kind === "arrives") return { ...delivery, afterMs: Math.max(delivery.afterMs, this.gateMs(from)) };
      if (delivery !== null) return delivery;
    }
    return { kind: "arrives", afterMs: this.latencyOf(from, to) };
  }

  isCut(from: string, to: string): boolean {
    return this.cuts.has(`${from}>${to}`);
  }

  /** @param silent whether callers and readers get no error */
  cut(from: string, to: string, silent: boolean): void {
    this.cuts.set(`${from}>${to}`, { silent });
    for (const [broken, line] of this.streams) {
      if (!silent && line.from === from && line.to === to) broken();
    }
  }

  mend(from: string, to: string): void {
    this.cuts.delete(`${from}>${to}`);
  }

  /** Removes all partitions and rules. */
  heal(): void {
    this.cuts.clear();
    this.rules.clear();
  }

  /** Each direction keeps its usual latency. */
  latencyOf(from: string, to: string): number {
    const line = `${from}>${to}`;
    const { latencyMs, jitterMs, slowShare } = this.settings;
    const isSlow = slowShare > 0 && !this.latencies.has(line) && this.random.chance(slowShare);
    const usual = this.latencies.get(line) ?? (isSlow ? slowMs : latencyMs * this.random.between(0.5, 2));
    this.latencies.set(line, usual);
    return this.gateMs(from) + usual + this.random.next() * jitterMs;
  }

  /** Call it when a message is sent. At its arrival, the result says whether its sender has ended while the output gate held it. */
  hold(from: string): () => boolean {
    return this.gateOf(from)?.hold() ?? never;
  }

  /** How long a message waits for the writes of its sender. */
  protected gateMs(from: string): number {
    return this.gateOf(from)?.waitMs() ?? 0;
  }
}

/** Longer than a heartbeat, and shorter than an election timeout. */
const slowMs = 90;

const never = (): boolean => false;
