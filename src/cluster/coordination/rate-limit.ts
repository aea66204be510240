/**
 * Decides calls of rate limits: from the isolate's memory, or by one command.
 *
 * The route for limits creates a `LimitCall` for each request. The state of a limit is its window, a list of uses:
 * costs that were admitted, each with the time for which it still counts. Usually the store decides a call when it
 * applies a `limit` command. If the isolate has just seen the window full, it refuses the call itself (`FullWindows`).
 * Groups whose format has no such command use `limit-steps.ts`.
 */

import { encodeCommand } from "../../kv/command-codec.ts";
import type { LimitCommand, LimitUse, TxnOperation } from "../../kv/model.ts";
import { deleteOperation, single } from "../../kv/operations.ts";
import { costOf, keysOfLimit } from "../../kv/rate-window.ts";
import { decodeResult } from "../../kv/result-codec.ts";
import { mayWrite } from "../../settings/format.ts";
import { Deadline } from "../../support/time.ts";
import { authorized } from "../access/access.ts";
import { permitLimit } from "../access/guard.ts";
import type { ClusterClient, NodeAnswer } from "../client/cluster-client.ts";
import { ApiError } from "../base/errors.ts";
import type { Position } from "../routing/transport/node-call.ts";
import { type IdempotencyKey, nameOfWrite } from "../base/idempotency.ts";
import { outcomeIn, type StoreClient } from "../store/store.ts";
import { countInSteps, fingerprintOfLimit, needsSteps } from "./compat/limit-steps.ts";
import { FullWindows } from "./full-windows.ts";
import { type Counted, fitsInto, readWindow } from "./stored-window.ts";

export interface Decision {
  readonly allowed: boolean;
  readonly remaining: number;
  readonly retryAfterMs: number;
  readonly resetMs: number;
  readonly position: Position;
}

/** One call of a rate limit. A `take` with the cost 0 only reads. */
export class LimitCall {
  private readonly store: StoreClient;
  private readonly command: LimitCommand;
  private readonly once: IdempotencyKey;
  private readonly deadline: Deadline;
  /**
   * Whether the store may have counted this call already, in an earlier attempt. The window may then be full because of
   * this very call, so neither the memory nor a read can refuse it. Only a command with its idempotency key can.
   */
  private mayBeCounted: boolean;

  /** @param mayBeRetry whether an earlier request may have had this idempotency key */
  constructor(store: StoreClient, command: LimitCommand, once: IdempotencyKey, mayBeRetry: boolean) {
    this.store = store;
    this.command = command;
    this.once = once;
    this.deadline = new Deadline(store.target.timeoutMs);
    this.mayBeCounted = mayBeRetry;
  }

  async take(): Promise<Decision> {
    const { command, store } = this;
    if (command.cost === 0) {
      const seen = await readWindow(store, command);
      return decisionOf({ ...command, cost: 1 }, { ...seen, isCounted: costOf(seen.uses) < command.max });
    }
    const [windows, { group }, sentMs] = [fullWindowsOf(store), store.target, Date.now()];
    const known = this.mayBeCounted ? undefined : windows.find(group, command);
    if (known !== undefined && known !== "stale") {
      await this.permit();
      return decisionOf(command, { ...known, isCounted: false });
    }
    const counted = await this.count(known === "stale" || command.cost > command.max);
    if (counted.isCounted) windows.admitted(group, command);
    else windows.refused(group, command, counted, sentMs);
    return decisionOf(command, counted);
  }

  refund(): Promise<Position> {
    const { command, store } = this;
    return freeing(store, command.name, command.cost === 0 ? readWindow(store, command) : this.count(false));
  }

  /**
   * Checks the caller's rights. A call to the cluster would check them, but a refusal from the isolate's memory makes
   * no such call.
   */
  private permit(): Promise<void> {
    return authorized(this.store.target, async (access) => access && permitLimit(access, this.command));
  }

  /** @param expectsRefusal whether to read first, because a refusal by a read writes no rows */
  private async count(expectsRefusal: boolean): Promise<Counted> {
    const { command, store } = this;
    const counted = mayWrite(store.target.env, "0.5") ? await this.byCommand(expectsRefusal) : undefined;
    if (counted !== undefined) return counted;
    return await countInSteps(command, {
      read: () => readWindow(this.inTime, command),
      propose: (txn) => this.propose(txn),
      mayBeCounted: this.mayBeCounted,
    });
  }

  /** Returns undefined if the command has not decided the call. */
  private async byCommand(expectsRefusal: boolean): Promise<Counted | undefined> {
    const seen = expectsRefusal ? await readWindow(this.inTime, this.command) : undefined;
    if (seen !== undefined && !fitsInto(seen, this.command)) return { ...seen, isCounted: false };
    try {
      const answer = await this.propose(this.command);
      const result = decodeResult(answer.body);
      return needsSteps(result) ? undefined : outcomeIn("limit", result, answer);
    } catch (error) {
      // A full store takes no entry, but a read can still refuse the call.
      if (!(error instanceof ApiError) || error.code !== "store_full" || error.ambiguous) throw error;
      return undefined;
    }
  }

  private async propose(body: LimitCommand | TxnOperation): Promise<NodeAnswer> {
    const { command, once } = this;
    const bytes = encodeCommand({ body, idempotency: { ...once, fingerprint: await fingerprintOfLimit(command) } });
    const answer = await this.store.cluster.propose(this.inTime.target, bytes, true, await nameOfWrite(once));
    this.mayBeCounted = true;
    return answer;
  }

  private get inTime(): StoreClient {
    return this.store.withTimeout(this.deadline.timeoutMs);
  }
}

/** Deletes the counts of all windows with this stored name. */
export function resetLimit(store: StoreClient, name: Uint8Array, idempotencyKey: IdempotencyKey): Promise<Position> {
  return freeing(store, name, store.txn(single(deleteOperation(keysOfLimit(name))), { idempotencyKey }));
}

/** A write that fails may have taken effect, so it outdates the remembered refusals too. */
async function freeing(
  store: StoreClient,
  name: Uint8Array,
  write: Promise<{ readonly position: Position }>,
): Promise<Position> {
  try {
    return (await write).position;
  } finally {
    fullWindowsOf(store).freed(store.target.group, name);
  }
}

const fullWindows = new WeakMap<ClusterClient, FullWindows>();

function fullWindowsOf({ cluster }: StoreClient): FullWindows {
  const windows = fullWindows.get(cluster) ?? new FullWindows();
  fullWindows.set(cluster, windows);
  return windows;
}

function decisionOf(command: LimitCommand, { isCounted, uses, position }: Counted): Decision {
  return {
    allowed: isCounted,
    remaining: Math.max(0, command.max - costOf(uses)),
    retryAfterMs: isCounted ? 0 : waitMsOf(command, uses),
    resetMs: uses[0]?.leftMs ?? command.windowMs,
    position,
  };
}

/** The time until enough uses have ended for a call of this cost. A whole window if it never fits. */
function waitMsOf({ max, cost, windowMs }: LimitCommand, uses: readonly LimitUse[]): number {
  let excess = costOf(uses) + cost - max;
  for (const use of uses) {
    excess -= use.cost;
    if (excess <= 0) return use.leftMs;
  }
  return windowMs;
}
