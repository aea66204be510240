/** The storage of an object, which can return to its last confirmed write. */

import type { SqlCursor, SqlRow, SqlValue } from "../../../src/support/sql/sql.ts";
import { NodeSql } from "../../harness/node-sql.ts";

type Value = SqlValue | Uint8Array;

/** The changes of one event, which the platform confirms together. */
export interface Commit {
  readonly event: number;
  confirmedAtMs: number;
  readonly statements: (readonly [text: string, ...values: Value[]])[];
  /** The alarm before these changes. */
  readonly alarmAtMs: number | null;
  /** The database before these changes. The oldest commit always has it. */
  readonly image: Uint8Array | null;
}

/** What a statement is taken to weigh without its values. */
const statementBytes = 300;

/** A copy of the database for each event would take most of a run. So it is copied now and then, and the statements since are kept. */
export class JournaledSql extends NodeSql {
  private commits: Commit[] = [];
  /** How much may be written before the next copy. */
  private bytesUntilImage = 0;

  /** A change by a test is not in the journal, so it confirms all earlier writes. */
  override exec<Row extends SqlRow>(text: string, ...values: Value[]): SqlCursor<Row> {
    if (!isRead(text)) this.commits = [];
    return super.exec(text, ...values);
  }

  override park(): void {
    this.commits = [];
    super.park();
  }

  /** Call it before each change. */
  commitOf(event: number, nowMs: number, alarmAtMs: number | null): Commit {
    const last = this.commits.at(-1);
    if (last?.event === event) return last;
    const image = last === undefined || this.bytesUntilImage < 0 ? this.serialize() : null;
    if (image !== null) {
      this.bytesUntilImage = 2 * image.length;
      this.commits.splice(0, this.lastImageUpTo(this.firstUnconfirmed(nowMs)));
    }
    const commit = { event, confirmedAtMs: nowMs, statements: [], alarmAtMs, image };
    this.commits.push(commit);
    return commit;
  }

  execIn<Row extends SqlRow>(commit: Commit, text: string, values: readonly Value[]): SqlCursor<Row> {
    const cursor = super.exec<Row>(text, ...values);
    commit.statements.push([text, ...values]);
    this.bytesUntilImage -= values.reduce<number>((sum, value) => sum + bytesOf(value), statementBytes);
    return cursor;
  }

  /** Undoes the commits that are not confirmed by now. Returns the first of them. */
  loseUnconfirmed(nowMs: number): Commit | undefined {
    const lost = this.firstUnconfirmed(nowMs);
    const first = this.commits[lost];
    if (first === undefined) return undefined;
    const base = this.lastImageUpTo(lost);
    const [{ image }, kept] = [this.commits[base]!, this.commits.slice(base, lost)];
    this.commits = [];
    this.deserialize(image!);
    for (const { statements } of kept) {
      this.transaction(() => {
        for (const statement of statements) super.exec(...statement).toArray();
      });
    }
    return first;
  }

  private firstUnconfirmed(nowMs: number): number {
    const found = this.commits.findIndex(({ confirmedAtMs }) => confirmedAtMs > nowMs);
    return found < 0 ? this.commits.length : found;
  }

  private lastImageUpTo(position: number): number {
    return this.commits.findLastIndex(({ image }, at) => image !== null && at <= position);
  }
}

export function isRead(text: string): boolean {
  return text.startsWith("SELECT");
}

function bytesOf(value: Value): number {
  if (typeof value === "string") return value.length;
  return typeof value === "number" || value === null ? 0 : value.byteLength;
}
