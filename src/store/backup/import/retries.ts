/**
 * Sends commands again until each has a result.
 *
 * A long import should outlast an election or a moment of overload. So `Retries` repeats the commands that got a
 * temporary error. It gives up only after a minute in which none has succeeded.
 */

import type { NodeAnswer } from "../../../group/client/cluster-client.ts";
import { ApiError, notUnderstood } from "../../../group/base/errors.ts";
import { Backoff, Deadline } from "../../../support/time/time.ts";

/** The attempts end after this long without a success. An election around the world takes half a minute. */
const patienceMs = 60_000;
const firstPauseMs = 50;
const maxPauseMs = 1000;

const temporary: ReadonlySet<string> = new Set(["overloaded", "no_leader", "timeout", "unavailable"]);

export class Retries {
  /** The error of the last attempt. */
  private failure: ApiError = notUnderstood();
  private deadline = new Deadline(patienceMs);
  private readonly backoff = new Backoff(firstPauseMs, maxPauseMs);

  /** Calls `send` until it returns no items to send again. Throws the last failure when nothing has succeeded for a while. */
  async run<Item>(items: readonly Item[], send: (open: readonly Item[]) => Promise<readonly Item[]>): Promise<void> {
    let open = items;
    while (open.length > 0) {
      const rest = await send(open);
      if (rest.length < open.length) this.succeeded();
      open = rest;
      if (open.length > 0) await this.pause();
    }
  }

  /** Returns the answer to a command, or null if it has to be sent again. Throws if that would not help. */
  answered(answer: NodeAnswer | ApiError | undefined): NodeAnswer | null {
    if (!(answer instanceof ApiError)) return answer ?? null;
    if (!temporary.has(answer.code)) throw answer;
    this.failure = answer;
    return null;
  }

  /** Returns what a read finds, or null if it has to be made again. Throws if that would not help. */
  async read<Found>(read: () => Promise<Found>): Promise<Found | null> {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.answered(error);
      return null;
    }
  }

  private succeeded(): void {
    this.deadline = new Deadline(patienceMs);
    this.backoff.reset();
  }

  private async pause(): Promise<void> {
    if (this.deadline.remainingMs <= 0) throw this.failure;
    await this.backoff.wait();
  }
}
