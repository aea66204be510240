/** Connects the guard, the undoing of failed commands and the backups of a user's state machine with its node. */

import { keepMsOf } from "../group/backups/keep-time.ts";
import type { Application, BuiltNode, OpenState } from "../node/application.ts";
import { exceptionText, type Refused } from "../node/base/refusals.ts";
import { crashes } from "../node/capacity/crash-history.ts";
import type { HostedMachine } from "../node/contract/internal.ts";
import { log } from "../node/metrics/log-lines.ts";
import type { Node } from "../node/node.ts";
import type { ApplicationHost } from "../node/node-object.ts";
import { transferPath } from "../node/protocol/machine-exports.ts";
import { awaitsImport } from "../node/protocol/membership.ts";
import { earlyMessage } from "../node/protocol/stream.ts";
import { CatalogNotifier } from "../node/catalog/notifier.ts";
import { ObjectSources } from "../node/start/object-sources.ts";
import { StartCheck } from "../node/start/start-check.ts";
import { StartGate } from "../node/start/start-gate.ts";
import type { Identity, NodeName } from "../node/storage/storage.ts";
import type { Sql } from "../support/sql/sql.ts";
import { ExportCalls } from "./calls/export-calls.ts";
import { MemberReturn } from "./calls/member-return.ts";
import { RescueCalls } from "./calls/rescue-calls.ts";
import { Undoing, type UndoingHost } from "./failures/undoing.ts";
import { MachineGuard } from "./guard/machine-guard.ts";
import { rewriteStoredTriggers } from "./guard/rollbacks.ts";
import { BackupNotices, hasCommandAfter } from "./snapshot/backup-notices.ts";
import { MachineSnapshots } from "./snapshot/machine-snapshots.ts";

export class MachineApplication implements Application {
  readonly kind = "machine";
  /** The user's code may have changed since it applied the entries. */
  readonly forbidsReplay = true;
  private readonly host: ApplicationHost;
  private readonly create: (sql: Sql) => HostedMachine;
  private readonly exports: ExportCalls;
  private readonly rescues: RescueCalls;
  private guard: MachineGuard | undefined;
  /** The parts of the node that was built last. A Worker without a bucket for backups has no notices. */
  private notices: BackupNotices | undefined;
  private memberReturn: MemberReturn | undefined;
  private undoing: Undoing | undefined;
  private startGate: StartGate | null = null;
  /** The kinds of slips that this instance has logged. */
  private readonly logged = new Set<"write" | "message">();

  constructor(host: ApplicationHost, create: (sql: Sql) => HostedMachine) {
    const { lifecycle, ctx } = host;
    this.host = host;
    this.create = create;
    const notices = (): BackupNotices | undefined => this.notices;
    this.exports = new ExportCalls(
      lifecycle,
      (work) => ctx.storage.transactionSync(work),
      notices,
      () => this.memberReturn,
    );
    this.rescues = new RescueCalls({ ...host, notices, openSnapshots: () => this.snapshotsOver(ctx.storage.sql) });
  }

  get keepMs(): number {
    return keepMsOf(this.host.env);
  }

  isRegistered(): boolean {
    return true;
  }

  hasData({ driver }: Node): boolean {
    return hasCommandAfter(driver.raft, 0);
  }

  gate(): StartGate | null {
    return this.startGate;
  }

  open(sql: Sql): OpenState {
    const snapshots = this.snapshotsOver(sql);
    const guard = (this.guard ??= new MachineGuard(
      this.host.ctx.storage,
      (head) => this.refusedWrite(head),
      () => this.refusedMessage(),
    ));
    const { sql: machineSql } = snapshots.machineSql;
    const start = (): HostedMachine =>
      snapshots.createMachine((own, world) => guard.create(own, this.create, world), guard.over(machineSql));
    const createMachine = (): HostedMachine => {
      // Within the start, this would count as a migration.
      this.host.ctx.storage.transactionSync(() => rewriteStoredTriggers(machineSql));
      return start();
    };
    const renew = (): HostedMachine => {
      snapshots.undone();
      return start();
    };
    return {
      snapshots,
      createMachine,
      failuresOf: (identity) => (this.undoing = new Undoing(this.undoingHost(identity, renew))),
      partsOf: (built) => {
        this.startGate = this.gateOf(built);
        const notices = (this.notices = this.noticesOf(built));
        const memberReturn = (this.memberReturn = new MemberReturn(
          built,
          this.host.lifecycle.tables.open().membership,
        ));
        const turnEnded = (): void => {
          notices?.review();
          memberReturn.review();
        };
        return { turnEnded };
      },
    };
  }

  takeAlarm(): Promise<void> | undefined {
    return this.rescues.isScratch ? this.rescues.endTrial() : undefined;
  }

  rescue(path: string, body: Uint8Array, name: NodeName): Response | Promise<Response> {
    return path === transferPath.trial ? this.rescues.try(body, name) : this.rescues.answer(body, name);
  }

  transfer(path: string, body: Uint8Array, node: Node): Response {
    return path === transferPath.export ? this.exports.export(body, node) : this.exports.import(body, node);
  }

  admit(node: Node): Refused | null {
    const refused = this.exports.callRefusal(node);
    if (refused === null) this.notices?.used();
    return refused;
  }

  private snapshotsOver(sql: Sql): MachineSnapshots {
    const { ctx, lifecycle } = this.host;
    // The node records the crash with its entry, so that a repetition shows as a pause.
    const abort = (reason: string): void => (lifecycle.running?.node ?? ctx).abort(reason);
    const exec: Sql["exec"] = (text, ...bindings) => {
      // A read in steps can have a cursor open between two turns.
      if (/^DROP (?:TABLE|INDEX)/.test(text)) this.guard?.releaseCursors();
      return sql.exec(text, ...bindings);
    };
    return new MachineSnapshots({ exec }, (work) => ctx.storage.transactionSync(work), abort);
  }

  private gateOf({ identity: { group }, node }: BuiltNode): StartGate | null {
    const { placedEnv: env, budget } = this.host;
    if (env.RAFT_BACKUPS === undefined && env.RAFT_JURISDICTION === undefined) return null;
    let isWritten = false;
    return new StartGate({
      check: new StartCheck(new ObjectSources({ env, group, budget })),
      hasOtherSources: true,
      marks: () => node().membership.settings.marks,
      isWritten: () => (isWritten ||= this.hasData(node())),
    });
  }

  private noticesOf({ identity, node, isMember, nowMs, arm }: BuiltNode): BackupNotices | undefined {
    const { ctx, env, binding, budget } = this.host;
    if (env.RAFT_BACKUPS === undefined) return undefined;
    return new BackupNotices({
      sql: ctx.storage.sql,
      group: identity.group,
      notifier: new CatalogNotifier(env.RAFT_BACKUPS, binding, budget),
      raft: () => node().driver.raft,
      isServing: () => isMember() && !awaitsImport(node().membership.settings),
      nowMs,
      arm,
    });
  }

  private refusedWrite(head: string): void {
    const { lifecycle } = this.host;
    if (lifecycle.hasEnded) return;
    this.logOnce("write", `A write in a read, or after apply() has returned, as behind an await, is refused: ${head}`);
    if (lifecycle.running !== null) this.undoing?.blameWrite(head);
  }

  private refusedMessage(): void {
    // Within `apply`, the node's own SQL would count as the command's.
    queueMicrotask(() => this.logOnce("message", earlyMessage.reason));
  }

  private logOnce(kind: "write" | "message", reason: string): void {
    const { lifecycle } = this.host;
    if (lifecycle.hasEnded || this.logged.has(kind)) return;
    this.logged.add(kind);
    const { group = lifecycle.name, node = "" } = lifecycle.identity() ?? {};
    log({ event: "write_refused", group, node, reason });
  }

  private undoingHost({ group, node, groupId, storageId }: Identity, renew: () => HostedMachine): UndoingHost {
    const { lifecycle, ctx } = this.host;
    return {
      // Another group of the same name has other rows.
      memory: crashes.memoryOf(`${groupId} ${storageId} ${lifecycle.name}`),
      undoable: (work) => ctx.storage.transactionSync(work),
      failedCommand: () => this.guard?.command ?? null,
      thrown: () => this.guard?.thrown,
      renew,
      restart: (error) => {
        if (lifecycle.hasEnded) return;
        lifecycle.hasEnded = true;
        try {
          lifecycle.running?.node.driver.abort(error);
        } catch {
          // It throws to end its caller, and this one is a microtask of its own.
        }
      },
      failed: (entry, error) => {
        log({ event: "command_failed", group, node, entry, reason: exceptionText(error) });
        if (crashes.of(lifecycle.name, Date.now())?.isFull === false) crashes.forgetCrash(lifecycle.name);
      },
    };
  }
}
