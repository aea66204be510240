/**
 * Notifies the bucket of an object's first change after each backup (docs/internals/object-backups.md).
 *
 * A cron trigger backs up the objects of a class. It can't list them, and to ask each one for changes would wake them
 * all. So a changed object puts a "notice" into the R2 bucket of the backups, and the trigger lists the notices.
 *
 * A notice must survive an outage of R2 and the loss of the leader, so its state is in marks. A write deletes the mark
 * `saved` in its own entry, and the object then "owes" a notice. The leader puts it, and confirms that through the log.
 * Each backup starts with a command that sets `saved` and begins a new "round", so a write during the backup leads to a
 * notice with another key.
 */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { deleteMarks, isHalfRestored, namesMarks, readMark, residenceIn, writeMark } from "../base/marks.ts";
import { type CommandContext, type Part, partNumbers } from "../base/parts.ts";
import type { BackupStatus, ReplicatedClass } from "../base/replicated-class.ts";
import { storedName, storeName } from "../calls/ids.ts";
import { type Command, encodePartCommand } from "../codec/call-codec.ts";
import type { Effects } from "../effects/effects.ts";
import { wakeMark } from "../effects/paused-work.ts";
import type { Change } from "../tables/write-set-recorder.ts";
import { decodeValue } from "../codec/values.ts";
import { blankMark, bringsObject, isUse, occupancyOf } from "./occupancy.ts";
import { noticePauseMs, verifyEveryMs } from "../../node/catalog/notifier.ts";

const marks = {
  /** The version of the tables at the start of the last backup. The next write deletes it. */
  saved: "backup saved",
  /** Counts the backups that have begun. A notice of an earlier round may have been deleted. */
  round: "backup round",
  /** The time in the key of this round's notice. */
  notice: "backup notice key",
  /** When the bucket last took that notice. */
  confirmed: "backup notice confirmed",
  /** The count of moves (`residenceIn`) that the last notice has reported. Missing if the object has never moved. */
  residence: "backup notice residence",
  /** The cluster time of the next attempt, and the pause before it. */
  retry: "backup notice retry at",
  pause: "backup notice retry pause",
} as const;

const kinds = ["begin", "confirm", "name"] as const;
const { first: firstPauseMs, max: maxPauseMs } = noticePauseMs;
const ofMarks = /^(?:INSERT OR REPLACE INTO|DELETE FROM) replicated_marks /;
/** Changes of these tables are in no export. */
const unexported =
  /^(?:INSERT (?:OR \w+ )?INTO|REPLACE INTO|UPDATE|DELETE FROM) replicated_(?:attendance|calls|messages|presence|state|targets)\b/;

/**
 * Whether this change makes the last backup outdated. The marks of this file and `wakeMark` do not, but all others do,
 * because they tell of a move or of `deleteAll`.
 */
function needsBackup(change: Change): boolean {
  if (!ofMarks.test(change.statement)) return !unexported.test(change.statement);
  const [name] = decodeValue(change.bindings) as readonly unknown[];
  return name !== wakeMark && !String(name).startsWith("backup ");
}

function changesData(change: Change): boolean {
  return !namesMarks(change) && !/^[A-Z ]+ replicated_import/.test(change.statement) && needsBackup(change);
}

function encode(kind: (typeof kinds)[number], write: (writer: ByteWriter) => unknown = () => null): Uint8Array {
  const writer = new ByteWriter().u8(kinds.indexOf(kind));
  write(writer);
  return encodePartCommand(partNumbers.notices, writer.finish());
}

/** The command that precedes the export of a backup. It can be repeated. */
export const encodeBackupBegin = (): Uint8Array => encode("begin");
/** The command that gives a `Replicated` object the name whose hash is its group. */
export const encodeListedName = (name: string): Uint8Array =>
  encode("name", (writer) => writer.text(JSON.stringify(name)));

interface NoticeHost {
  /** The database, whose writes through this handle enter the record for the log. */
  readonly sql: Sql;
  readonly partTables: Sql;
  readonly object: ReplicatedClass;
  readonly effects: Effects;
  /** Returns the version of the class's tables. */
  version(): number;
}

/** The marks are replicated, so any leader sends a notice that is owed, and the machine's timer wakes the group for it. */
export class ChangeNotices implements Part {
  /** The cluster time of the last entry that this instance has applied. */
  appliedMs = 0;
  private readonly host: NoticeHost;
  private applied: Partial<Record<"saved" | "confirmed" | "retry", number | undefined>> = {};
  /** Whether a command that is not applied yet may have set `marks.saved`. */
  private hasBegun = false;
  /** Whether a plain object is moving in for the first time. It registers when it has arrived. */
  private isArriving = false;
  isAbsent = false;
  private isSending = false;
  /** Limits the attempts of a busy object while the bucket fails. In cluster time. */
  private quietUntilMs = 0;
  /** Whether this instance has seen `marks.saved`, which proves that the object has been registered in the bucket. */
  private wasSaved = false;
  /** Whether the application has sent a command since the last `verifyIfUsed`. */
  private isUsed = false;
  private verifyAtMs = 0;

  constructor(host: NoticeHost) {
    this.host = host;
    this.readMarks();
  }

  /** Call it when an entry of the log has changed a mark, or the version of the tables. */
  readMarks(): void {
    const { sql, object } = this.host;
    // A write must delete this mark even while no bucket is bound.
    const saved = readMark(sql, marks.saved);
    this.hasBegun = false;
    this.applied = { saved };
    this.wasSaved ||= saved !== undefined;
    this.isAbsent = occupancyOf(sql, this.host.version()) === "absent";
    if (object.notifier === undefined) return;
    const residence = residenceIn(sql);
    this.isArriving = residence === 1;
    this.applied.retry = readMark(sql, marks.retry);
    // After a move the notice is repeated, because that also updates the object's entry.
    if (residence === (readMark(sql, marks.residence) ?? 0)) this.applied.confirmed = readMark(sql, marks.confirmed);
  }

  /** Adds to the record of a command that the object needs another backup, so the write and that fact commit together. */
  record(command: Command, changes: readonly Change[]): void {
    const arrives = this.isAbsent && bringsObject(this.host.sql, command, () => changes.some(changesData));
    if (arrives && readMark(this.host.sql, blankMark) !== undefined) deleteMarks(this.host.sql, blankMark);
    // The export of a backup follows its first command, and so has the copies of effects that this has written.
    if (command.kind === "part" && command.part === partNumbers.notices) return;
    this.isUsed ||= isUse(command) || changes.some(changesData);
    if (this.applied.saved === undefined && !this.hasBegun) return;
    if (changes.some(needsBackup)) deleteMarks(this.host.sql, marks.saved);
  }

  /** Call it after commands were applied. */
  verifyIfUsed(): void {
    if (this.isUsed) this.verify();
    this.isUsed = false;
  }

  /** Call it for a read of the application. It changes no mark, so any node can do it, and an idle group stays idle. */
  verify(): void {
    const { notifier } = this.host.object;
    if (notifier === undefined || Date.now() < this.verifyAtMs || this.owesNotice) return;
    const backupStatus = this.backupStatus();
    if (backupStatus.state !== "present") return;
    this.verifyAtMs = Date.now() + verifyEveryMs;
    void notifier.verify(backupStatus, this.wasSaved).then((isDone) => {
      if (!isDone) this.verifyAtMs = Date.now() + firstPauseMs;
    });
  }

  backupStatus(): BackupStatus {
    const { sql, partTables, object } = this.host;
    return {
      name: storedName(sql),
      state: occupancyOf(sql, this.host.version()),
      isChanged: readMark(sql, marks.saved) !== this.host.version(),
      isHalfRestored: isHalfRestored(partTables),
      isWrapped: object.isWrapped === true,
      round: this.round,
      noticeMs: readMark(sql, marks.notice) ?? null,
      bytes: object.storedBytes(),
    };
  }

  apply(command: ByteReader, { timeMs, clusterMs }: CommandContext): void {
    const { sql, object, effects } = this.host;
    switch (command.choice(kinds)) {
      case "begin":
        if (object.isClosed?.() === true) effects.hold({ timeMs, clusterMs });
        // Without a notice in the bucket, nothing would repeat this backup if its Worker ended now.
        if (readMark(sql, marks.confirmed) !== undefined) writeMark(sql, marks.saved, this.host.version());
        this.hasBegun = true;
        return this.nextRound();
      case "confirm": {
        const [round, noticeMs, residence] = [command.u53(), command.u53(), command.u53()];
        if (round !== this.round) return;
        deleteMarks(sql, "backup notice ");
        writeMark(sql, marks.notice, noticeMs);
        if (residence > 0) writeMark(sql, marks.residence, residence);
        return writeMark(sql, marks.confirmed, Math.floor(timeMs));
      }
      case "name":
        storeName(sql, JSON.parse(command.text()));
        deleteMarks(sql, marks.saved);
        return this.nextRound();
    }
  }

  nextTimerMs(): number | null {
    return this.owesNotice ? (this.applied.retry ?? this.appliedMs + firstPauseMs) : null;
  }

  /** The entry of the timer leads to `publish`. */
  timeHasCome({ clusterMs }: CommandContext): void {
    if (!this.owesNotice || clusterMs < (this.applied.retry ?? 0)) return;
    const { sql } = this.host;
    const pauseMs = Math.min(2 * (readMark(sql, marks.pause) ?? firstPauseMs), maxPauseMs);
    writeMark(sql, marks.pause, pauseMs);
    writeMark(sql, marks.retry, Math.ceil(clusterMs) + pauseMs);
  }

  publish(): void {
    if (!this.owesNotice || this.isSending || this.appliedMs < this.quietUntilMs || !this.host.object.leads()) return;
    const backupStatus = this.backupStatus();
    const noticeMs = backupStatus.noticeMs ?? Math.floor(Date.now());
    const confirmation = encode("confirm", (writer) =>
      writer.u53(backupStatus.round).u53(noticeMs).u53(residenceIn(this.host.sql)),
    );
    this.isSending = true;
    void this.host.object.notifier?.notify(backupStatus, this.wasSaved, noticeMs, confirmation).then((isSent) => {
      this.isSending = false;
      if (isSent) this.verifyAtMs = Date.now() + verifyEveryMs;
      else this.quietUntilMs = this.appliedMs + firstPauseMs;
    });
  }

  /** An object without any mark owes one too, so objects that are older than the bucket register when they wake. */
  private get owesNotice(): boolean {
    const [{ saved, confirmed }, version] = [this.applied, this.host.version()];
    if (this.host.object.notifier === undefined || this.isAbsent || this.isArriving) return false;
    return saved !== version && confirmed === undefined;
  }

  private get round(): number {
    return readMark(this.host.sql, marks.round) ?? 0;
  }

  private nextRound(): void {
    deleteMarks(this.host.sql, "backup notice ");
    writeMark(this.host.sql, marks.round, this.round + 1);
  }
}
