/** Restores one state into one group, once the user has seen all that this overwrites. */

import { hasCode } from "../../../client/base/errors.ts";
import { pause } from "../../../client/base/limit.ts";
import { type ImportResult, RaftError, type UnfinishedRestore } from "../../../client/index.ts";
import { formatCount, plural } from "../../../support/format.ts";
import type { Moment } from "../moments.ts";
import { Remembered } from "../remembered.ts";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { describeState, knownAs, type State } from "./states.ts";
import { readTarget, readUnfinished, type Target } from "./target.ts";

export interface Request {
  readonly into: string;
  readonly moment: Moment;
  readonly options: NonNullable<UnfinishedRestore["options"]>;
}

/** The server notices within a quarter of a second that the page has left, and then ends its current write. */
const settleMs = 750;
/** Other clients may keep the group changing. */
const maxReadings = 4;

/** The other groups into which this browser has begun to restore the group. Only they have a record of it. */
export function targetsOf(session: Session): Remembered<{ readonly id: string }> {
  return new Remembered(session, "restores");
}

/** The group's count of an unfinished restore includes the writes of other clients. */
export function describeWritten(written: number): string {
  const keys = `${plural(written, "key")} ${written === 1 ? "was" : "were"}`;
  return `${keys} written since it began, by it or by other clients.`;
}

/** `run` throws each warning once. The next call accepts it, or continues an interrupted restore. */
export class Restoration {
  private readonly session: Session;
  private readonly request: Request;
  private readonly known: readonly State[];
  private readonly action: string;
  private readonly idempotencyKey = crypto.randomUUID();
  /** The revision of the target that the user was warned about. */
  private warnedAt: number | undefined;
  private hasWarnedOfChange = false;
  private acceptsLoss = false;
  /** The target before the first write. Undefined until then. */
  private before: Target | null | undefined;
  /** The result of the last dry run. */
  private plan: ImportResult | undefined;
  /** The most that the server has reported. */
  private counts = { done: 0, written: 0, deleted: 0 };
  /** Whether all keys are written, so that another restore needs another idempotency key. */
  isComplete = false;

  /**
   * @param session of the group whose backup is restored
   * @param known the states that the dialog shows
   * @param action the label of its button
   */
  constructor(session: Session, request: Request, known: readonly State[], action: string) {
    this.session = session;
    this.request = request;
    this.known = known;
    this.action = action;
  }

  /** Returns the restored state. */
  async run({ signal, report }: Work): Promise<State> {
    const { into } = this.request;
    if (this.before === undefined) {
      report("This attempt has changed no key yet.");
      this.before = await this.review(signal);
    }
    if (into !== this.session.group) targetsOf(this.session).put({ id: into });
    report(`Writing to ${into} has begun.`);
    const result = await this.write({ signal, report }).catch(async (error: unknown) => {
      const isInterrupted = signal.aborted || (error instanceof RaftError && error.ambiguous);
      report(await this.describeStop(isInterrupted).catch(() => this.describeLeast()));
      signal.throwIfAborted();
      throw error;
    });
    this.isComplete = true;
    report(`Wrote the state of ${describeState(this.stateOf(result))}.`);
    const { verified = false, differing = 0, warning } = result;
    if (differing > 0 || (this.options(this.before).exact && !verified)) {
      const cause = "Another program wrote in the meantime, or the backup does not have the TTL of a key.";
      throw new Error(`${into} differs from the backup. ${cause} Look at it in Data, or press ${this.action} again.`);
    }
    if (warning !== undefined && keysOf(result) > 0) {
      throw new Error(`The restore has ended with a warning. ${warning}`);
    }
    return this.stateOf(result);
  }

  private stateOf({ revision = 0, time = "" }: ImportResult): State {
    return knownAs({ revision, time }, this.known);
  }

  /** The prefix of the keys in the target. */
  private get prefix(): string {
    return this.request.options.prefix ?? this.request.options.only ?? "";
  }

  private options(target: Target | null | undefined) {
    const { into, moment, options } = this.request;
    // A new group has nothing to delete, and even a dry run of a rollback would create it.
    const exact = options.exact === true && target !== null;
    // The review has named the number of deletions.
    return { ...options, into, ...moment, exact, allow_empty: exact };
  }

  /** Refuses, or warns, before anything is written. */
  private async review(signal: AbortSignal): Promise<Target | null> {
    const { into, options } = this.request;
    const { only = "" } = options;
    const found = await readTarget(this.session, into, this.prefix);
    signal.throwIfAborted();
    const target = found === "deleted" ? await this.createAgain() : found;
    // A busy group changes all the time, so a change is reported only once.
    if (target !== null && (target.revision === this.warnedAt || this.hasWarnedOfChange)) return target;
    const plan = (this.plan = await this.session.admin.restore({ ...this.options(target), dry_run: true, signal }));
    const { created, replaced, deleted = 0 } = plan;
    const state = `The state of ${describeState(this.stateOf(plan))}`;
    // An empty state still opens a group that awaits its restore.
    if (keysOf(plan) + deleted === 0 && (only !== "" || into !== this.session.group)) {
      throw new Error(
        only === ""
          ? `${state} has no keys. Choose another state.`
          : `${state} has no key that begins with ${only}. Choose another prefix or state.`,
      );
    }
    if (target === null || target.keys === 0) return target;
    this.hasWarnedOfChange = this.warnedAt !== undefined;
    this.warnedAt = target.revision;
    const cause = this.hasWarnedOfChange ? `${into} has changed since the last summary.` : `${into} has keys already.`;
    const effect =
      keysOf(plan) === 0
        ? `has none of them, so the restore only deletes ${plural(deleted, "key")}`
        : `adds ${plural(created, "key")}, overwrites up to ${plural(replaced, "key")} and deletes ${plural(deleted, "key")}`;
    const later = this.hasWarnedOfChange ? ", whatever is written until then" : "";
    throw new Error(`${cause} ${state} ${effect}. Press ${this.action} again to do that${later}.`);
  }

  /** The new group refuses calls until all keys are restored, so that no program finds it empty. */
  private async createAgain(): Promise<null> {
    const { into, options } = this.request;
    if (into !== this.session.group || options.former !== true) {
      throw new Error(
        `${into} was deleted. Enter another name. To bring ${into} back, restore one of its own backups.`,
      );
    }
    await this.session.admin.putGroup(into, {}, { recreate: true, closed: options.only === undefined });
    return null;
  }

  private async write({ signal, report }: Work): Promise<ImportResult> {
    const { idempotencyKey, acceptsLoss, before, plan } = this;
    const onProgress = (counts: Restoration["counts"]): void => {
      const most = (name: keyof typeof counts): number => Math.max(counts[name], this.counts[name]);
      this.counts = { done: most("done"), written: most("written"), deleted: most("deleted") };
      const [all, { done, written, deleted }] = [plan === undefined ? 0 : keysOf(plan), this.counts];
      const step = done < all ? `${formatCount(done)} of ${plural(all, "key")} are done.` : "Checking the result…";
      report(`Wrote ${plural(written, "key")}${deleted === 0 ? "" : ` and deleted ${formatCount(deleted)}`}. ${step}`);
    };
    try {
      const options = { ...this.options(before), accept_loss: acceptsLoss, idempotencyKey, signal, onProgress };
      return await this.session.admin.restore(options);
    } catch (error) {
      const count = error instanceof RaftError ? error.facts["overwritten"] : undefined;
      if (typeof count !== "number") throw error;
      this.acceptsLoss = true;
      const cause = hasCode(error, "not_confirmed") ? "No backup has" : "A new backup has failed, so no backup has";
      const loss = `${cause} the present values of ${plural(count, "key")} in ${this.request.into}.`;
      throw new Error(`${loss} Press ${this.action} again to lose them.`, { cause: error });
    }
  }

  /** @param isInterrupted whether the server may still be writing */
  private async describeStop(isInterrupted: boolean): Promise<string> {
    const { into } = this.request;
    const written = await this.readWritten(isInterrupted);
    if (written === null) return this.describeLeast();
    if (written === this.counts.written) return `It has written ${plural(written, "key")} to ${into}${this.deletions}.`;
    if (written !== undefined) return `${this.describeLeast()} ${describeWritten(written)}`;
    if (this.counts.written + this.counts.deleted === 0) {
      const now = await readTarget(this.session, into, this.prefix);
      if (now === null || now === "deleted" || now.revision === this.before?.revision) return "No key has changed.";
    }
    return this.describeLeast();
  }

  private describeLeast(): string {
    return `It has written at least ${plural(this.counts.written, "key")} to ${this.request.into}${this.deletions}.`;
  }

  private get deletions(): string {
    return this.counts.deleted === 0 ? "" : `, and deleted at least ${formatCount(this.counts.deleted)}`;
  }

  /** The last event may lag behind the writes, so this asks the group. Undefined if that has no record of the restore. */
  private async readWritten(isInterrupted: boolean): Promise<number | null | undefined> {
    for (let [readings, last]: [number, (number | null | undefined)?] = [1]; ; readings += 1) {
      if (isInterrupted) await pause(settleMs, undefined);
      const restores = await readUnfinished(this.session, this.request.into);
      const written = restores.findLast(({ revision }) => revision === this.plan?.revision)?.written;
      if (!isInterrupted || (readings > 1 && written === last) || readings === maxReadings) return written;
      last = written;
    }
  }
}

function keysOf({ created, replaced, skipped, expired }: ImportResult): number {
  return created + replaced + skipped + expired;
}
