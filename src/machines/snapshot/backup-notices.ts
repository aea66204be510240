/**
 * Notifies the bucket of a state machine's first change after each backup (docs/internals/object-backups.md).
 *
 * The log of a user's state machine has only the user's commands, so this state can't be replicated. Each node instead
 * remembers up to which index a backup has saved the group, and puts a notice of its own when its log has a later command.
 * A committed command is in the logs of a majority, so its notice survives the loss of the leader.
 */

import { type CatalogNotifier, noticePauseMs, type NoticeState, verifyEveryMs } from "../../node/catalog/notifier.ts";
import type { NoticeKey } from "../../node/protocol/machine-exports.ts";
import type { Raft } from "../../raft/raft.ts";
import { hasTable } from "../../support/sql/definitions.ts";
import { backupRecordView } from "../../support/sql/reserved-names.ts";
import { literal } from "../../support/sql/table-shape.ts";
import type { Sql } from "../../support/sql/sql.ts";

interface BackupRecord {
  /** The last entry that a backup includes, or 0. It is also the round of the next notice. */
  readonly savedIndex: number;
  /** The time in the key of the notice that the bucket has taken since. */
  readonly noticeMs?: number | undefined;
  /** Since when the bucket has not taken it. */
  readonly failingSinceMs?: number | undefined;
}

export interface NoticeHost {
  readonly sql: Sql;
  readonly group: string;
  readonly notifier: CatalogNotifier;
  raft(): Raft;
  /** Whether the node runs, and is a member of a group that has its state. */
  isServing(): boolean;
  nowMs(): number;
  /** Ensures that the alarm fires by this time. */
  arm(deadlineMs: number): void;
}

const maxReadBytes = 1024 * 1024;

/** Whether the log has a command after this index, or may have had one. */
export function hasCommandAfter({ log }: Raft, index: number): boolean {
  if (log.firstIndex > index + 1) return true;
  for (let next = index + 1; next <= log.lastIndex;) {
    const entries = log.read(next, log.lastIndex, maxReadBytes);
    if (entries.some(({ kind }) => kind === "command")) return true;
    next += entries.length;
  }
  return false;
}

export class BackupNotices {
  private readonly host: NoticeHost;
  private record: BackupRecord;
  /** The log has no unsaved command up to this committed index. Null once it has one. */
  private cleanIndex: number | null;
  private nextAttemptMs = Number.NEGATIVE_INFINITY;
  private earliestNoticeMs = 0;
  private verified = { term: -1, untilMs: 0 };

  constructor(host: NoticeHost) {
    this.host = host;
    const select = `SELECT record FROM ${backupRecordView}`;
    const [row] = hasTable(host.sql, backupRecordView) ? host.sql.exec<{ record: string }>(select).toArray() : [];
    // Only `store` writes this text.
    this.record = row === undefined ? { savedIndex: 0 } : (JSON.parse(row.record) as BackupRecord);
    this.cleanIndex = this.record.savedIndex;
  }

  get isChanged(): boolean {
    if (this.cleanIndex === null) return true;
    const raft = this.host.raft();
    // Another leader can replace an entry that is not committed.
    this.cleanIndex = hasCommandAfter(raft, this.cleanIndex) ? null : Math.max(this.cleanIndex, raft.log.commitIndex);
    return this.cleanIndex === null;
  }

  /** Called after each turn. The alarm repeats a notice until the bucket has it, also in an idle group. */
  review(): void {
    const { host, record } = this;
    if (record.noticeMs !== undefined || !host.isServing() || !this.isChanged) return;
    const nowMs = host.nowMs();
    if (nowMs >= this.nextAttemptMs) {
      const failingMs = nowMs - (record.failingSinceMs ?? nowMs);
      this.nextAttemptMs = nowMs + Math.min(Math.max(failingMs, noticePauseMs.first), noticePauseMs.max);
      this.notify(record, nowMs).catch(() => undefined);
    }
    host.arm(this.nextAttemptMs);
  }

  /**
   * Called for each call of the application. The leader checks that the bucket still has the group's keys. It does so in each
   * new term too, because it may have been away while a backup deleted its notice.
   */
  used(): void {
    const { host, record } = this;
    const [{ role, term }, nowMs] = [host.raft(), host.nowMs()];
    if (role !== "leader" || (term === this.verified.term && nowMs < this.verified.untilMs)) return;
    if (record.noticeMs === undefined && (record.savedIndex === 0 || this.isChanged)) return;
    this.verified = { term, untilMs: nowMs + verifyEveryMs };
    void host.notifier.verify(this.noticeState(record.noticeMs ?? null)).then((isDone) => {
      if (!isDone) this.verified = { term, untilMs: host.nowMs() + noticePauseMs.first };
    });
  }

  /** Called when the bucket has a backup up to this index. Returns this node's notice, which the caller may now delete. */
  saved(index: number): NoticeKey | null {
    const { savedIndex: round, noticeMs } = this.record;
    this.store({ savedIndex: Math.max(round, index) });
    this.cleanIndex = this.record.savedIndex;
    this.nextAttemptMs = Number.NEGATIVE_INFINITY;
    // The next notice needs another key, even if the clock has not moved.
    this.earliestNoticeMs = (noticeMs ?? 0) + 1;
    this.review();
    return noticeMs === undefined ? null : { round, noticeMs };
  }

  private async notify(record: BackupRecord, nowMs: number): Promise<void> {
    const noticeMs = Math.max(Math.floor(Date.now()), this.earliestNoticeMs);
    const isSent = await this.host.notifier.notify(this.noticeState(noticeMs));
    // A backup may have deleted the notice meanwhile, or another node may have this storage by now.
    if (this.record !== record || !this.host.isServing()) return;
    if (isSent) {
      this.store({ savedIndex: record.savedIndex, noticeMs });
      this.verified = { term: this.host.raft().term, untilMs: nowMs + verifyEveryMs };
    } else if (record.failingSinceMs === undefined) this.store({ ...record, failingSinceMs: nowMs });
  }

  private noticeState(noticeMs: number | null): NoticeState {
    const [{ group }, { savedIndex }] = [this.host, this.record];
    const entry = { group, name: group, state: "present", isMachine: true } as const;
    return { entry, round: savedIndex, noticeMs, wasSaved: savedIndex > 0 };
  }

  /** The record is a view, which needs no page of a full disk. */
  private store(record: BackupRecord): void {
    this.host.sql.exec(`DROP VIEW IF EXISTS ${backupRecordView}`);
    this.host.sql.exec(`CREATE VIEW ${backupRecordView} AS SELECT ${literal(JSON.stringify(record))} AS record`);
    this.record = record;
  }
}
