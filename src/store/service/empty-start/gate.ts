/**
 * Decides whether a node of the store may serve a group that has never been written.
 *
 * A Durable Object exists as soon as it is called. So a group that has lost all its nodes, or whose Worker has another
 * name or jurisdiction, looks like a new one. An application would find no result of an earlier payment there, and would
 * pay again. So before its first call such a node looks for an `obstacle`, and refuses calls while there is one.
 *
 * A restore writes to the group long before it has all its keys. It therefore first sets the mark `closed`, and clears
 * it at its end (`backup/restore/closure.ts`). Its calls pass while that mark is set.
 */

import { defaultGroup } from "../../../group/base/target.ts";
import { placementError } from "../../../support/settings/env.ts";
import type { NodeStatus, Refusal } from "../../../node/protocol/calls.ts";
import type { GroupMarks } from "../../../node/protocol/membership.ts";
import { awaitUpTo } from "../../../support/time/time.ts";
import { bucketIsSilent, findObstacle, type Clearance, type Surroundings, unfinishedRestore } from "./obstacles.ts";

export interface GatedStore extends Surroundings {
  readonly sql: SqlStorage;
  marks(): GroupMarks | undefined;
  /** Whether its state has had any change of a key. */
  isWritten(): boolean;
}

interface GatedCall<Refused> {
  readonly isOfRestore: boolean;
  readonly mayWrite: boolean;
  readonly timeoutMs: number;
  /** Whether the node's log may have writes that it has not applied yet. */
  readonly isBehind: boolean;
  /** Waits until the node has applied all committed writes. Returns the refusal if that fails. */
  catchUp(): Promise<Refused | null>;
}

/** An SQL view, which needs no page of its own. It records that this node has found no obstacle. */
const checkedView = "raft_start_checked";

export class StartGate {
  private readonly store: GatedStore;
  /**
   * The error of a misspelt setting that places nodes. Any probe creates the nodes of `default`, so that group counts as
   * new until its first write.
   */
  private readonly misplaced: Error | null;
  /** Undefined until the view has been read. */
  private hasPassed: boolean | undefined;
  /** Concurrent calls share one search. */
  private search: Promise<Clearance> | null = null;

  constructor(store: GatedStore) {
    this.store = store;
    this.misplaced = store.group === defaultGroup ? placementError(store.env) : null;
  }

  /** Whether the node serves without further checks. */
  get isOpen(): boolean {
    return this.hasStarted && (this.misplaced === null || this.store.isWritten());
  }

  private get hasStarted(): boolean {
    const { store } = this;
    const closed = store.marks()?.closed;
    if (closed !== undefined) return closed === 0;
    if (store.isWritten()) return true;
    this.hasPassed ??= store.sql.exec("SELECT 1 FROM sqlite_schema WHERE name = ?", checkedView).toArray().length > 0;
    return this.hasPassed;
  }

  get status(): NodeStatus["start"] {
    if (this.isRestoring) return "restoring";
    return this.store.env.RAFT_BACKUPS === undefined || this.hasStarted ? undefined : "unchecked";
  }

  private get isRestoring(): boolean {
    return this.store.marks()?.closed === 1;
  }

  /** For a node that is not open. Returns null if it may serve the call all the same. */
  async refusalOf<Refused>(call: GatedCall<Refused>): Promise<Refused | Refusal | null> {
    if (this.misplaced !== null && call.mayWrite && !this.store.isWritten()) {
      const unconfirmed = await call.catchUp();
      if (unconfirmed !== null) return unconfirmed;
      if (!this.store.isWritten()) return { code: "misconfigured", message: this.misplaced.message, ambiguous: false };
    }
    const passes = (): boolean => this.hasStarted || (call.isOfRestore && (!call.mayWrite || this.isRestoring));
    if (passes()) return null;
    const lagging = call.isBehind ? await call.catchUp() : null;
    if (lagging !== null || passes()) return lagging;
    const found = this.isRestoring ? null : await awaitUpTo(this.find(), call.timeoutMs);
    if (passes()) return null;
    if (found === undefined) return bucketIsSilent(this.store.group);
    // Other nodes may have writes or an acceptance that this one has not received yet.
    const unconfirmed = await call.catchUp();
    if (unconfirmed !== null || passes()) return unconfirmed;
    return found?.obstacle ?? unfinishedRestore(this.store.group);
  }

  private find(): Promise<Clearance> {
    this.search ??= findObstacle(this.store)
      .then((found) => {
        if (found.obstacle !== null) return found;
        this.hasPassed = true;
        // Any later backup is of this very group, so an outage of the bucket need not stop it after a restart.
        if (found.isCertain && !this.store.isWritten()) {
          this.store.sql.exec(`CREATE VIEW IF NOT EXISTS ${checkedView} AS SELECT 1 AS checked`);
        }
        return found;
      })
      .finally(() => (this.search = null));
    return this.search;
  }
}
