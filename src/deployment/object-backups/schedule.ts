/**
 * Backs up the changed objects and state machines of the plan's classes when the Worker's cron trigger fires.
 *
 * A Worker can't list the objects of a class, so each changed object puts a notice into the R2 bucket. A trigger lists
 * the notices and the stored failures of earlier backups, and works through them in several concurrent "lanes", until
 * none is left or its time is up. It also checks a part of the older backups, in case they were deleted from the bucket,
 * and continues the tour that deletes expired ones (docs/internals/object-backups.md).
 */

import { backupTimeoutMs } from "../../store/backup/archive/schedule.ts";
import { planInForce } from "../../group/backups/backup-plan.ts";
import { dayMs, readHorizonMs } from "../../group/backups/horizon.ts";
import type { TourState } from "../../group/backups/catalog.ts";
import { isLocked } from "../../support/platform/bucket-calls.ts";
import { missingForObjects } from "../health/class-findings.ts";
import { plannedClasses } from "../lookup/bindings.ts";
import { boundClasses, type ObjectClass, publishClass } from "../lookup/classes.ts";
import type { Notice } from "../../node/catalog/entries.ts";
import type { Env } from "../../support/settings/env.ts";
import { thrownText } from "../../classes/base/thrown-text.ts";
import { classTarget } from "../../classes/calls/deployment.ts";
import { otherExportText } from "../../classes/transfer/export-cut.ts";
import { plural } from "../../support/format.ts";
import { type BackupJob, backUpObject } from "./backup.ts";
import type { BackupKind } from "./backup-kind.ts";
import { findKind, isReplicated, kindOf } from "./lookup.ts";
import { Tour } from "./tour.ts";

/**
 * A trigger starts no further backup after `maxRunMs`, and runs `lanes` of them at once. The platform ends it after 15
 * minutes, and an invocation has six connections (Workers docs, "Limits").
 */
const maxRunMs = 13 * 60_000;
const lanes = 6;
/** A tour that is due gets at least this much of each trigger's time, however many objects have changed. */
const tourShareMs = 3 * 60_000;
/** A file goes at most this long after it has expired, plus the time that a tour takes. */
const tourEveryMs = dayMs / 2;
const pageNotices = 1000;
const maxFailures = 10_000;
const reportEveryMs = 20_000;
/**
 * A trigger stores its progress every `reportEveryMs`, and another trigger skips the class meanwhile. If the last
 * report is older than this, the platform has ended that run. Two runs at once are safe, but repeat each other's work.
 */
const abandonedMs = 90_000;
/** The export of a larger object buffers several parts of 5 MiB for its upload, so only one of those runs at a time. */
const largeBytes = 2_000_000;
/**
 * Each trigger looks for lost backups among `pageEntries` objects of each class, and stops once it has found
 * `maxIntact` backups that are still there. Each of those costs a subrequest, so the classes share that number.
 */
const [pageEntries, maxIntact] = [1000, 100];

/**
 * Runs the backups of one trigger. Notices that it does not get to stay in the bucket, and the next trigger begins with
 * them. Throws an `Error` if a backup has failed, so that the platform shows the trigger as failed. It also runs during
 * maintenance, because each deployment writes to a folder of its own.
 *
 * @param firedMs when the trigger began
 */
export async function runObjectBackups(env: Env, firedMs = Date.now()): Promise<void> {
  const { classes = [], keepDays, mistake } = planInForce(env);
  const missing = missingForObjects(env);
  if (missing !== null && classes.length === 0) return;
  if (missing !== null) throw new Error(`the backups of ${classes.join(", ")} need ${missing}`);
  const planned = await plannedClasses(env);
  const runs: ClassRun[] = [];
  const intactShare = Math.ceil(maxIntact / planned.length);
  const admit = oneLargeAtATime();
  for (const run of planned.map((one) => new ClassRun(one, keepDays, admit))) {
    if (await run.open(intactShare)) runs.push(run);
  }
  const backUpUntil = async (endMs: number): Promise<void> => {
    const waiting = new Set(runs);
    const work = async (lane: number): Promise<void> => {
      while (waiting.size > 0) {
        for (const run of waiting) {
          if (Date.now() >= endMs) return;
          // Only one lane begins with the objects whose last backup failed, because each of them can take a whole
          // timeout.
          if (!(await run.backUpNext(lane === 0))) waiting.delete(run);
        }
      }
    };
    // A lane throws if the bucket fails, or if the trigger has used up its subrequests.
    const ends = await Promise.allSettled(Array.from({ length: lanes }, (_, lane) => work(lane)));
    for (const end of ends) if (end.status === "rejected") throw end.reason;
  };
  const endMs = firedMs + maxRunMs;
  try {
    await backUpUntil(endMs - tourShareMs);
    const touring = runs.filter((run) => run.isTouring);
    for (const [at, run] of touring.entries()) {
      await run
        .goOnTour((endMs - Date.now()) / (touring.length - at))
        .catch((error: unknown) => run.noteFailedTour(error));
    }
    await backUpUntil(endMs);
  } finally {
    for (const run of runs) await run.report(true);
  }
  const unbound = classes.filter((name) => !boundClasses(env).some((one) => one.name === name));
  const failures = [
    ...unbound.map((name) => `${name}: there is no such binding`),
    ...runs.flatMap((run) => run.summary),
  ];
  if (failures.length > 0) throw new Error(`backups failed: ${failures.join("; ")}`);
  if (mistake !== undefined) throw new Error(mistake);
}

function oneLargeAtATime(): NonNullable<BackupJob["admit"]> {
  let last: Promise<unknown> = Promise.resolve();
  return (bytes, work) => {
    if (bytes < largeBytes) return work();
    const result = last.then(work, work);
    last = result;
    return result;
  };
}

/** The work of one trigger on one class. */
class ClassRun {
  private readonly found: ObjectClass;
  private readonly keepDays: number;
  private readonly admit: NonNullable<BackupJob["admit"]>;
  private readonly startMs = Date.now();
  /** The notices of changed objects, and the failures of earlier backups. Both are by group, the oldest first. */
  private changed = new Map<string, Notice[]>();
  private retries = new Map<string, Notice[]>();
  /** Notices are listed in pages. After a full page, this is its last notice, behind which the next page begins. */
  private cursor: Notice | undefined;
  private loading: Promise<void> | undefined;
  private checkedTo: string | undefined;
  private publishedAs: string | undefined;
  private publishing: Promise<void> | undefined;
  private tour: TourState | undefined;
  /** The objects that this trigger has begun to back up. */
  private readonly visited = new Set<string>();
  private kind: BackupKind | undefined;
  private meetsLock = false;
  private reportedMs = 0;
  private saved = 0;
  private failed = 0;
  private lastFailure = "";
  private tourFailure: string | undefined;

  constructor(found: ObjectClass, keepDays: number, admit: ClassRun["admit"]) {
    this.found = found;
    this.keepDays = keepDays;
    this.admit = admit;
  }

  get isTouring(): boolean {
    return (this.tour?.position ?? null) !== null;
  }

  get summary(): readonly string[] {
    const { failed, found, lastFailure, tourFailure } = this;
    return [
      ...(failed === 0 ? [] : [`${plural(failed, "object")} of ${found.name}, such as ${lastFailure}`]),
      ...(tourFailure === undefined ? [] : [`the expiry of ${found.name}: ${tourFailure}`]),
    ];
  }

  /** The other classes go on, and the next trigger repeats the step. */
  noteFailedTour(error: unknown): void {
    this.tourFailure = thrownText(error);
  }

  /** Returns false if an earlier trigger is still at work, or if the class may be a plain one. */
  async open(intactShare: number): Promise<boolean> {
    const { catalog } = this.found;
    const last = await catalog.lastRun();
    if (last?.hasEnded === false && Date.now() - last.timeMs < abandonedMs) return false;
    if (last?.tour === undefined && !(await isReplicated(this.found))) return false;
    this.tour = await this.dueTour(last?.tour);
    const failures = await catalog.failures(maxFailures);
    this.retries = Map.groupBy(failures, ({ group }) => group);
    this.meetsLock = failures.some(({ reason }) => isLocked(reason));
    [this.checkedTo, this.publishedAs] = [last?.checkedTo, last?.publishedAs];
    await this.load();
    await this.findLost(intactShare);
    this.reportedMs = Date.now();
    if (this.changed.size + this.retries.size > 0) await (this.publishing = this.publish());
    return true;
  }

  /** Returns false if no object is left. */
  async backUpNext(prefersRetry: boolean): Promise<boolean> {
    while (this.changed.size === 0 && this.cursor !== undefined) await (this.loading ??= this.load());
    const { changed, retries } = this;
    const [group] = ((prefersRetry && retries.size > 0) || changed.size === 0 ? retries : changed).keys();
    if (group !== undefined) await this.backUp(group);
    return group !== undefined;
  }

  /** Continues the tour for at most this time. */
  async goOnTour(durationMs: number): Promise<void> {
    const { catalog } = this.found;
    const endMs = Date.now() + durationMs;
    const hasTime = (): boolean => Date.now() < endMs;
    const horizonMs = await readHorizonMs(catalog.bucket, catalog.id, this.keepDays);
    const backUp = async (group: string): Promise<void> => {
      if (this.visited.has(group)) return;
      await (this.publishing ??= this.publish());
      await this.backUp(group);
    };
    const tour = new Tour(this.found, { horizonMs, adopts: this.tour?.adopts === true, lanes, hasTime, backUp });
    while (this.tour?.position && hasTime()) {
      const { adopts, hasGaps } = this.tour;
      const position = await tour.step(this.tour.position);
      this.tour = { ...this.tour, position, hasGaps: hasGaps || (adopts && tour.hasGaps) };
      if (Date.now() - this.reportedMs >= reportEveryMs) await this.report(false);
    }
  }

  /** Returns the last tour, unless it has ended and the next one is due. */
  private async dueTour(last: TourState | undefined): Promise<TourState> {
    const everyMs = last?.hasGaps === true ? 0 : Math.min(tourEveryMs, (this.keepDays * dayMs) / 2);
    if (last !== undefined && (last.position !== null || Date.now() - last.startMs < everyMs)) return last;
    const isFirst = last === undefined;
    const adopts = isFirst || last.isFirst || last.hasGaps || (await this.found.catalog.loss()) !== undefined;
    return { startMs: Date.now(), position: { list: "files", after: "" }, adopts, isFirst, hasGaps: false };
  }

  private async backUp(group: string): Promise<void> {
    const { changed, retries, found, meetsLock, admit } = this;
    this.visited.add(group);
    const notices = [changed, retries].flatMap((queue) => queue.get(group) ?? []);
    for (const queue of [changed, retries]) queue.delete(group);
    const target = classTarget(found.env, group, backupTimeoutMs);
    const { catalog } = found;
    const kind = this.kind ?? (await findKind(found, group));
    const outcome = await backUpObject({ catalog, kind, target, reason: "plan", notices, meetsLock, admit });
    if (!(outcome instanceof Error)) this.saved += outcome === null ? 0 : 1;
    else if (outcome.message !== otherExportText) {
      this.failed += 1;
      this.lastFailure = `${group}: ${outcome.message}`;
    }
    if (Date.now() - this.reportedMs >= reportEveryMs) await this.report(false);
  }

  report(hasEnded: boolean): Promise<void> {
    this.reportedMs = Date.now();
    const { reportedMs: timeMs, saved, checkedTo, publishedAs, tour } = this;
    return this.found.catalog.putRun({ timeMs, saved, hasEnded, checkedTo, publishedAs, tour });
  }

  /**
   * Stores the record by which other deployments find this class's backups. If an earlier trigger had stored it and it
   * is gone, we report a loss of keys. It is the class's oldest key, so a lifecycle rule deletes it no later than the
   * entry of an idle object.
   */
  private async publish(): Promise<void> {
    const { name, catalog } = this.found;
    if (!(await publishClass(this.found)) && this.publishedAs === name) await catalog.addLoss();
    this.publishedAs = name;
  }

  /** Adds the objects whose last backup is gone, although they sent no notice. The next trigger continues where this one stops. */
  private async findLost(intactShare: number): Promise<void> {
    const { catalog } = this.found;
    const page = await catalog.entries(pageEntries, "", this.checkedTo);
    // An entry has no name if the metadata was dropped, and then no kind either.
    const named = page.find(([, { name }]) => name !== null);
    this.kind = named && kindOf(named[1]);
    let intact = 0;
    for (const [position, entry] of page) {
      if (intact === intactShare) return;
      this.checkedTo = position;
      const { group, state, lastBackup } = entry;
      // A new object has no backup yet, and its notice may be on a later page.
      const mayBeNew = lastBackup === undefined && this.cursor !== undefined;
      if (state !== "present" || mayBeNew || this.changed.has(group) || this.retries.has(group)) continue;
      if (await catalog.hasLastBackup(entry)) intact += 1;
      else this.changed.set(group, []);
    }
    if (page.length < pageEntries) this.checkedTo = undefined;
  }

  private async load(): Promise<void> {
    const page = await this.found.catalog.notices(pageNotices, this.cursor);
    // A busy object sends its next notice during this run, and that is for the next trigger.
    const due = this.cursor === undefined ? page : page.filter(({ timeMs }) => timeMs <= this.startMs);
    this.changed = Map.groupBy(due, ({ group }) => group);
    this.cursor = due.length === pageNotices ? due.at(-1) : undefined;
    this.loading = undefined;
  }
}
