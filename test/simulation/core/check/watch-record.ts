/** Checks that a watcher receives each event of its keys once and in order, over all its connections. */

import type { WatchEvent, WatchMessage, WatchRequest } from "../../../../src/store/model/watch-model.ts";
import { eventLine } from "../../../store/machine/watch/watching.ts";
import type { StoreOracle } from "./store-oracle.ts";
import { demand } from "../../../../src/tools/lab/checks/violation.ts";

export class WatchRecord {
  private readonly id: string;
  private readonly request: WatchRequest;
  private readonly oracle: StoreOracle;
  /** The first revision that is not complete; 0 until the first node names it. */
  private next: number;
  /** The events of that revision and later ones. */
  private told: WatchEvent[] = [];

  constructor(id: string, request: WatchRequest, oracle: StoreOracle) {
    this.id = id;
    this.request = request;
    this.oracle = oracle;
    this.next = request.startRevision;
  }

  /** The request for a new connection. A revision that is incomplete is sent again as a whole. */
  resumption(): WatchRequest {
    this.told = [];
    return { ...this.request, startRevision: this.next };
  }

  /** Whether it has received all events. */
  get isComplete(): boolean {
    return this.next > 0 && this.oracle.events(this.request, this.next).length === 0;
  }

  take(message: WatchMessage): void {
    const { oracle, id } = this;
    const { revision } = message;
    demand(revision <= oracle.revision, "watches", () => `${id} hears of ${revision}; ${oracle.revision} is committed`);
    switch (message.type) {
      case "created":
        if (this.next === 0) this.next = revision + 1;
        return;
      case "events":
        return this.takeEvents(message.events, revision, message.fragment);
      case "progress":
        return this.pass(revision + 1);
      case "canceled":
        return this.canceled(message);
    }
  }

  private takeEvents(events: readonly WatchEvent[], revision: number, isFragment: boolean): void {
    this.told.push(...events);
    if (!isFragment) {
      this.pass(revision + 1);
      return;
    }
    this.pass(revision);
    const told = this.told.map(lineOf);
    const expected = this.expectedBefore(revision + 1).slice(0, told.length);
    this.demandEqual(told, expected);
  }

  /** Checks that all events before a revision were received. */
  private pass(revision: number): void {
    if (revision <= this.next) return;
    const told = this.told.filter(({ item }) => item.modRevision < revision).map(lineOf);
    this.demandEqual(told, this.expectedBefore(revision));
    this.told = this.told.filter(({ item }) => item.modRevision >= revision);
    this.next = revision;
  }

  private expectedBefore(revision: number): string[] {
    return this.oracle
      .events(this.request, this.next)
      .filter(({ item }) => item.modRevision < revision)
      .map(lineOf);
  }

  private demandEqual(told: readonly string[], expected: readonly string[]): void {
    demand(
      told.join("\n") === expected.join("\n"),
      "watches",
      () => `${this.id} is told ${told.join(", ")} from ${this.next} on instead of ${expected.join(", ")}`,
    );
  }

  private canceled({ reason, compactRevision, resumeRevision }: WatchMessage & { readonly type: "canceled" }): void {
    const { id, next, oracle } = this;
    const isRight =
      reason === "compacted"
        ? next < compactRevision && compactRevision <= oracle.compactRevision && resumeRevision === compactRevision
        : reason === "slow" && resumeRevision === next;
    demand(
      isRight,
      "watches",
      () => `${id}, told of all before ${next}, is cancelled: ${reason}, ${compactRevision}, on from ${resumeRevision}`,
    );
    this.next = resumeRevision;
    this.told = [];
  }
}

/** Earlier history may be compacted, so it is not compared. */
function lineOf(event: WatchEvent): string {
  return eventLine({ ...event, previous: null });
}
