/** Observes the leader of an election, through outages. */

import { callOptions, checked } from "../base/arguments.ts";
import { holderOf, pathOf, type WaiterJson } from "./coordination.ts";
import { errorOf } from "../base/errors.ts";
import { type CallOptions, type Server, unexpected } from "../transport/http.ts";
import type { JsonObject } from "../base/json.ts";
import { Limit, timeoutOf } from "../base/limit.ts";
import { firstTimeout, openEvents, resume } from "../transport/resume.ts";
import type { Holder } from "../base/types.ts";
import { messagesOf } from "../watches/watch.ts";

/** The state of an election. */
export interface Leadership {
  /** The leader, or null if there was none. */
  readonly leader: Holder | null;
  /** The store's revision at that time. */
  readonly revision: number;
}

/**
 * Reports the leaders of an election. It closes when you leave its loop, call `close`, or leave the scope in which you
 * declared it with `using`.
 */
export class RaftObserver implements AsyncIterable<Leadership> {
  private readonly end: Limit;
  private readonly changes: AsyncGenerator<Leadership, void>;

  /** @hidden */
  constructor(server: Server, name: string, options: CallOptions) {
    const given = checked(options, callOptions);
    const [end, timeoutMs] = [new Limit(given.signal), timeoutOf(given, server.timeoutMs)];
    this.end = end;
    let lastId: string | undefined;
    let wasVacant = false;
    const open = async function* (): AsyncGenerator<Leadership, void> {
      const query = lastId === undefined ? firstTimeout(timeoutMs) : {};
      for await (const events of openEvents(
        server,
        `${pathOf("elections", name)}/observe`,
        query,
        lastId,
        end.signal,
      )) {
        for (const { event, id, data } of events) {
          if (event === "failure") throw errorOf(data as JsonObject);
          if (event !== "leader" && event !== "vacant") throw unexpected(false);
          lastId = id;
          const { revision } = data as { readonly revision: number };
          const leader = event === "leader" ? holderOf(data as WaiterJson) : null;
          // After a reconnection, the server does not report the same leader again, but it does repeat that there is no
          // leader. That repetition is dropped here.
          if (leader !== null || !wasVacant) yield { leader, revision };
          wasVacant = leader === null;
        }
      }
    };
    this.changes = resume(open, end, timeoutMs);
  }

  /**
   * Returns the current leader first. Each later call waits for another leader or another value of the leader. Returns null
   * after `close`.
   */
  async next(): Promise<Leadership | null> {
    return (await this.changes.next()).value ?? null;
  }

  /** Ends the observer. */
  close(): void {
    this.end.abort();
  }

  [Symbol.asyncIterator](): AsyncGenerator<Leadership, void> {
    return messagesOf(this);
  }

  [Symbol.dispose](): void {
    this.close();
  }
}
