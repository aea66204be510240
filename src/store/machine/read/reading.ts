/** The revision that a query reads, which stays the same while later commands are applied. */

import type { KeyRange } from "../../model/key-text.ts";
import { maxAnswerBytes } from "../../model/limits.ts";
import type { StoreRefusal } from "../../model/model.ts";
import type { RestoreMarks } from "../../model/restore-records.ts";
import { isForeign } from "../mvcc/foreign-revision.ts";
import { refuseRevision } from "../mvcc/compaction.ts";
import type { ItemSource } from "../mvcc/items.ts";
import { PastView } from "../mvcc/past-view.ts";
import type { Source } from "./range.ts";
import type { Pace } from "../steps.ts";
import type { StoreParts } from "../store-parts.ts";

export class Reading {
  /** The revision of the present state when the query began. */
  readonly revision: number;
  /** The compacted revision when the query began. */
  readonly compactRevision: number;
  private readonly parts: StoreParts;
  private readonly pace: Pace;
  readonly withUpdates: boolean;
  private readonly inClusterTime: boolean;
  private readonly marks: (() => RestoreMarks | undefined) | undefined;
  /** The oldest revision that the query reads. */
  private oldest: number;

  /** @param withUpdates whether each item gets the time and the author of its last change (`Item.update`) */
  constructor(
    parts: StoreParts,
    pace: Pace,
    withUpdates = false,
    inClusterTime = false,
    marks?: () => RestoreMarks | undefined,
  ) {
    this.marks = marks;
    this.parts = parts;
    this.pace = pace;
    this.withUpdates = withUpdates;
    this.inClusterTime = inClusterTime;
    this.revision = parts.meta.revision;
    this.compactRevision = parts.meta.compactRevision;
    this.oldest = this.revision;
  }

  /** True if a compaction has deleted what the query reads. */
  isCompacted(): boolean {
    return this.parts.meta.compactRevision > this.oldest;
  }

  /**
   * Returns the refusal of a read at this revision, or null if the revision can be read.
   *
   * @param range the keys that a client reads. If a restore has brought them here, the client's revision may be one of
   * another group (`isForeign`)
   */
  refuse(revision: number, range?: KeyRange): StoreRefusal | null {
    if (range !== undefined && isForeign(this.parts, this.marks, revision, range)) {
      return { reason: "compacted", compactRevision: this.revision };
    }
    return refuseRevision(this, revision);
  }

  /**
   * Returns the source from which to read the keys at a revision. The caller must have checked that revision with
   * `refuse`. 0 or less means the revision at which the query began.
   */
  sourceAt(asked: number): Source & ItemSource & { readonly past: PastView } {
    const { meta, history, authors } = this.parts;
    const revision = asked <= 0 ? this.revision : asked;
    this.oldest = Math.min(this.oldest, revision);
    const view = new PastView(this.parts, revision, this.pace, () => meta.revision === revision);
    const parts: Source["parts"] = (range, selector) => view.parts(range, selector);
    const updatesAt = (positions: readonly number[]) => authors.updatesAt(positions, (stampMs: number) => stampMs);
    const updates = this.withUpdates && { authors: this.inClusterTime ? { updatesAt } : authors };
    return { history, view, pace: this.pace, past: view, parts, sortBytes: maxAnswerBytes, ...updates };
  }
}
