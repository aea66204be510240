/** Performs one `Ready` of the core: stores its entries, applies commands, sends messages and answers callers. */

import type { QuiescentState } from "../../raft/cluster-time.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Ready } from "../../raft/ready.ts";
import type { Applier, Results } from "./applier.ts";
import type { DriverHost } from "./driver-host.ts";
import type { ReadRequests } from "./read-requests.ts";
import type { Replica } from "../replica/replica.ts";
import type { Headroom } from "../room/headroom.ts";
import type { Snapshots } from "../snapshot/snapshots.ts";
import type { Subscriptions } from "../streams/subscriptions.ts";
import type { Outbox } from "../transport/outbox.ts";

interface Parts {
  readonly host: DriverHost;
  readonly raft: Raft;
  readonly applier: Applier;
  readonly snapshots: Snapshots;
  readonly headroom: Headroom;
  readonly replica: Replica;
  readonly readRequests: ReadRequests;
  readonly subscriptions: Subscriptions;
  readonly outbox: Outbox;
}

export class ReadyHandler {
  private readonly parts: Parts;

  constructor(parts: Parts) {
    this.parts = parts;
  }

  /** Must run in a turn, which sends what is in the outbox at its end. */
  perform(ready: Ready, nowMs: number): void {
    const { raft, applier, snapshots, headroom, readRequests, subscriptions, outbox } = this.parts;
    outbox.post(ready.early);
    headroom.makeRoomFor(ready);
    applier.saved(ready.entries, nowMs);
    // Subscribers are notified at once, so a node that has any applies every command first.
    const mayWait = subscriptions.count === 0;
    if (mayWait && applier.answerEarly(ready, nowMs)) return outbox.collect(ready.messages);
    const leads = raft.role === "leader";
    if (mayWait && !leads && applier.postpone(ready, nowMs)) {
      this.write({ ...ready, committed: [] });
      return outbox.collect(ready.messages);
    }
    const applies = ready.committed.length > 0 || ready.snapshot !== null;
    if (applies || !mayWait || !applier.mayWait(ready, leads, nowMs)) applier.applyDeferred(nowMs, applies);
    if (applier.changesTables(ready.committed)) snapshots.endSending();
    const results = this.write(ready);
    for (const message of ready.messages) {
      if (message.type === "installSnapshot") snapshots.send(message, applier.current(nowMs).tables);
      else outbox.collect([message]);
    }
    applier.applied(ready.committed, results, nowMs);
    readRequests.confirmed(ready, nowMs);
    if (applies) applier.changed(raft.log.appliedIndex, nowMs);
  }

  /** Stores everything in one transaction, and returns the results of the applied commands. */
  private write({ hardState, entries, committed, configuration, snapshot, keepsLog, quiescent }: Ready): Results {
    const { host, applier, snapshots, replica } = this.parts;
    const lastCommitted = committed.at(-1);
    const state = hardState ?? snapshot ?? quiescent ?? lastCommitted ?? null;
    if (state === null && entries.length === 0) return new Map();
    const { storage, observer } = host;
    if (entries.length > 0) observer.saved(entries.length);
    snapshots.compaction.saved(entries);
    return storage.transaction(() => {
      if (hardState !== null) storage.saveHardState(hardState);
      if (quiescent !== null) storage.saveQuiescent(this.bySystemTime(quiescent));
      if (snapshot !== null) {
        applier.replace(snapshots.install(snapshot, keepsLog === true), snapshot.index);
        replica.replaced();
      }
      storage.saveEntries(entries);
      if (lastCommitted === undefined) return new Map();
      const results = applier.apply(committed);
      storage.saveAppliedIndex(lastCommitted.index);
      if (configuration !== null) storage.saveConfiguration(configuration);
      return results;
    });
  }

  /** Converts the time to the system's clock: after a restart, the node's clock no longer has its lead over it. */
  private bySystemTime(state: QuiescentState | false): QuiescentState | false {
    return state !== false && { ...state, sinceMs: this.parts.host.toSystemMs(state.sinceMs) };
  }
}
