/** Restores one state into one group, once the user has seen all that this overwrites. */

import { hasCode } from "../../../client/base/errors.ts";
import { pause } from "../../../client/base/limit.ts";
import { type ImportResult, RaftError } from "../../../client/index.ts";
import { formatCount, plural } from "../../../support/format.ts";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { describeState, type Moment, type State } from "./states.ts";
import { countKeys, readTarget, type Target } from "./target.ts";

export interface Request {
  readonly into: string;
  readonly moment: Moment;
  readonly only: string;
  readonly isExact: boolean;
}

/** The server notices within a quarter of a second that the page has left, and then ends its current write. */
const settleMs = 750;
/** Other clients may keep the group changing. */
const maxReadings = 4;

/** `run` throws each warning once. The next call accepts it, or continues an interrupted restore. */
export class Restoration {
  private readonly session: Session;
  private readonly request: Request;
  private readonly idempotencyKey = crypto.randomUUID();
  /** The revision of the target that the user was warned about. */
  private warnedAt: number | undefined;
  private hasWarnedOfChange = false;
  private acceptsLoss = false;
  /** The target before the first write. Undefined until then. */
  private before: Target | null | undefined;
  /** Whether all keys are written, so that another restore needs another idempotency key. */
  isComplete = false;

  constructor(session: Session, request: Request) {
    this.session = session;
    this.request = request;
  }

  /** Returns the restored state. */
  async run({ signal, report }: Work): Promise<State> {
    const { into } = this.request;
    if (this.before === undefined) {
      report("No key has changed yet.");
      this.before = await this.review(signal);
    }
    report(`Writing to ${into} has begun.`);
    const result = await this.write(signal).catch(async (error: unknown) => {
      report(await this.progress(signal.aborted || (error instanceof RaftError && error.ambiguous)));
      signal.throwIfAborted();
      throw error;
    });
    this.isComplete = true;
    report(`Wrote the state of ${describeState(stateOf(result))}.`);
    const { verified = false, differing = 0, warning } = result;
    if (differing > 0 || (this.isExact(this.before) && !verified)) {
      const cause = "Another program wrote in the meantime, or the backup does not have the TTL of a key.";
      throw new Error(`${into} differs from the backup. ${cause} Look at it in Data, or press Restore again.`);
    }
    if (warning !== undefined && keysOf(result) > 0) {
      throw new Error(`The restore has ended with a warning. ${warning}`);
    }
    return stateOf(result);
  }

  /** A new group has nothing to delete, and even a dry run of a rollback would create it. */
  private isExact(target: Target | null | undefined): boolean {
    return this.request.isExact && target !== null;
  }

  private options(target: Target | null | undefined) {
    const { into, moment, only } = this.request;
    // The review has named the number of deletions.
    return {
      into,
      ...moment,
      ...(only !== "" && { only }),
      ...(this.isExact(target) && { exact: true, allow_empty: true }),
    };
  }

  /** Refuses, or warns, before anything is created or written. */
  private async review(signal: AbortSignal): Promise<Target | null> {
    const { into, only } = this.request;
    const target = await readTarget(this.session, into, only);
    signal.throwIfAborted();
    // A busy group changes all the time, so a change is reported only once.
    if (target !== null && (target.revision === this.warnedAt || this.hasWarnedOfChange)) return target;
    const plan = await this.session.admin.restore({ ...this.options(target), dry_run: true, signal });
    const { created, replaced, deleted = 0 } = plan;
    const state = `The state of ${describeState(stateOf(plan))}`;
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
    throw new Error(`${cause} ${state} ${effect}. Choose another name, or press Restore again to do that${later}.`);
  }

  private async write(signal: AbortSignal): Promise<ImportResult> {
    const { idempotencyKey, acceptsLoss, before } = this;
    try {
      const options = { ...this.options(before), ...(acceptsLoss && { accept_loss: true }), idempotencyKey, signal };
      return await this.session.admin.restore(options);
    } catch (error) {
      const count = error instanceof RaftError ? error.facts["overwritten"] : undefined;
      if (typeof count !== "number") throw error;
      this.acceptsLoss = true;
      const cause = hasCode(error, "not_confirmed") ? "No backup has" : "A new backup has failed, so no backup has";
      const loss = `${cause} the present values of ${plural(count, "key")} in ${this.request.into}.`;
      throw new Error(`${loss} Choose another name, or press Restore again to lose them.`, { cause: error });
    }
  }

  /** @param isInterrupted whether the server may still be writing */
  private async progress(isInterrupted: boolean): Promise<string> {
    const { into, only } = this.request;
    const reading = isInterrupted ? this.settled() : readTarget(this.session, into, only);
    const now = await reading.catch(() => undefined);
    if (now === undefined) return `${into} may be partly restored.`;
    if (now === null || now.revision === this.before?.revision) return "No key has changed.";
    const keys = `${plural(now.keys, "key")}${only === "" ? "" : " with this prefix"}`;
    return `${into} may be partly restored. It now has ${keys}, and had ${formatCount(this.before?.keys ?? 0)}.`;
  }

  /** Asks the group itself, because the directory may not list one whose first restore was interrupted. */
  private async settled(): Promise<Target> {
    const read = (): Promise<Target> => countKeys(this.session, this.request.into, this.request.only);
    let last: Target | undefined;
    for (let readings = 1; ; readings += 1) {
      await pause(settleMs, undefined);
      const now = await read();
      if (now.revision === last?.revision || readings === maxReadings) return now;
      last = now;
    }
  }
}

function stateOf({ revision = 0, time = "" }: ImportResult): State {
  return { revision, time };
}

function keysOf({ created, replaced, skipped, expired }: ImportResult): number {
  return created + replaced + skipped + expired;
}
