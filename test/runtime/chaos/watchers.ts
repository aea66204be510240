/** Clients that watch all keys through any process, resume elsewhere, and record the events. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../simulation/core/random.ts";
import { send } from "./http.ts";
import type { WatchMessage, WatchEvent, WatchApi } from "./watch-api.ts";

/** A gapless part of the history: all changes after one revision up to another. */
export interface Segment {
  readonly watcher: string;
  readonly afterRevision: number;
  /** All changes up to this revision were received. */
  throughRevision: number;
  readonly events: WatchEvent[];
}

/** A stream is given up after this time of silence. */
const silenceMs = 5000;
/** The longest life of a stream. After that the watcher resumes elsewhere, and must catch up. */
const mostStayMs = 10_000;
const mostAwayMs = 3000;
/** The pause after the end of a stream. */
const mostPauseMs = 200;
const lookMs = 100;

export class Watcher {
  readonly segments: Segment[] = [];
  /** The number of streams, and of restarts after a compaction. */
  readonly counts = { streams: 0, compacted: 0 };
  readonly id: string;
  private readonly api: WatchApi;
  private readonly random: Random;
  private readonly urls: () => readonly string[];
  private position: string | null = null;
  private segment: Segment | null = null;
  private stopped = false;
  private abort = new AbortController();

  constructor(id: string, api: WatchApi, random: Random, urls: () => readonly string[]) {
    this.id = id;
    this.api = api;
    this.random = random;
    this.urls = urls;
  }

  async run(): Promise<void> {
    while (!this.stopped) {
      this.counts.streams += 1;
      const leaves = await this.follow(this.random.pick(this.urls())).catch(() => false);
      await sleep(this.random.between(20, leaves ? mostAwayMs : mostPauseMs));
    }
  }

  stop(): void {
    this.stopped = true;
    this.abort.abort();
  }

  /**
   * Waits until the watcher has received all changes up to a revision. Returns the revision that it reached in time.
   */
  async until(revision: number, mostMs: number): Promise<number> {
    const told = (): number => this.segment?.throughRevision ?? 0;
    for (let waitedMs = 0; told() < revision && waitedMs < mostMs; waitedMs += lookMs) await sleep(lookMs);
    return told();
  }

  /** Reads one stream to its end. Returns true if it ended without a reason. */
  private async follow(url: string): Promise<boolean> {
    this.abort = new AbortController();
    let heardAtMs = performance.now();
    const untilMs = heardAtMs + this.random.between(0, mostStayMs);
    const hasStayed = (): boolean => performance.now() > untilMs;
    const guard = setInterval(() => {
      if (hasStayed() || performance.now() - heardAtMs > silenceMs) this.abort.abort();
    }, lookMs);
    try {
      for await (const told of this.api.open(url, this.position, this.abort.signal)) {
        heardAtMs = performance.now();
        if (told.kind === "compacted") return await this.beginAnew(url);
        this.take(told);
      }
      return false;
    } catch {
      return hasStayed();
    } finally {
      clearInterval(guard);
      this.abort.abort();
    }
  }

  /** The next changes were compacted, so the watcher continues after the oldest readable revision. */
  private async beginAnew(url: string): Promise<false> {
    const read = await send("GET", `${url}/v1/kv?limit=1&timeout=2s`);
    if (typeof read !== "object" || read.status !== 200) return false;
    const { revision } = JSON.parse(read.text) as { readonly revision: number };
    this.counts.compacted += 1;
    this.position = String(revision);
    this.begin(revision);
    return false;
  }

  private begin(afterRevision: number): void {
    this.segment = { watcher: this.id, afterRevision, throughRevision: afterRevision, events: [] };
    this.segments.push(this.segment);
  }

  private take(told: WatchMessage): void {
    if (told.kind === "created" && this.segment === null) {
      this.position = String(told.revision);
      this.begin(told.revision);
    }
    const { segment } = this;
    if (segment === null || (told.kind !== "event" && told.kind !== "progress")) return;
    this.position = told.position;
    if (told.kind === "event") segment.events.push(told.event);
    const through = told.kind === "progress" ? told.revision : told.isWhole ? told.event.revision : 0;
    segment.throughRevision = Math.max(segment.throughRevision, through);
  }
}
