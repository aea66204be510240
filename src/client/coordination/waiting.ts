/** The shared parts of the calls that wait for a place. */

import type { Api } from "../transport/api.ts";
import { endedError, isTransient, RaftError } from "../base/errors.ts";
import { Limit, pause } from "../base/limit.ts";
import type { Bytes, Change, WatchOptions } from "../base/types.ts";
import { RaftWatch } from "../watches/watch.ts";

export interface Contender {
  readonly kind: "locks" | "elections" | "permits" | "once";
  readonly name: string;
  readonly slots?: number;
  readonly value?: Bytes | undefined;
  /** The end of the wait, by `Date.now()`. */
  readonly endMs: number;
}

interface QueuedKey {
  readonly key: string;
  readonly token: number;
  readonly mod_revision?: number;
}

/**
 * Whether the caller's place is admitted (`held`), and otherwise how many callers are ahead of it. `place` is null if
 * the caller was refused. `ahead` is null if the store could not be reached.
 */
export type QueueStatus =
  | { readonly held: true; readonly place: QueuedKey }
  | { readonly held: false; readonly ahead: number | null; readonly place: QueuedKey | null };

/** The longest wait of one request. A longer wait takes several, and the caller keeps its position in the queue. */
export const maxPollMs = 30_000;

interface Wait {
  /** By `Date.now()`. */
  readonly endMs: number;
  readonly signal: AbortSignal | undefined;
}

const retryMs = 1000;

/**
 * Watches keys until `isEnough` accepts a change, the wait is over, or the watch fails temporarily. The caller must
 * then read the keys again.
 */
export async function untilChanged(
  api: Api,
  watched: WatchOptions,
  { endMs, signal }: Wait,
  isEnough: (change: Change) => boolean,
): Promise<void> {
  const end = new Limit(signal, endMs - Date.now());
  try {
    // This watch uses server-sent events. If its node hangs, a WebSocket is silent for 15 seconds or more, whereas the
    // server moves a stream of events to another node much sooner.
    const watch = new RaftWatch(api.server, { ...watched, signal: end.signal }, { usesSocket: false });
    for await (const message of await watch.start()) {
      if (message.type === "changes" && message.changes.some(isEnough)) return;
    }
  } catch (error) {
    if (!end.isOver && !(error instanceof RaftError && (isTransient(error) || error.code === "compacted"))) throw error;
    await pause(retryMs * Math.random(), end.signal);
  } finally {
    end.release();
  }
  if (signal?.aborted === true) throw endedError(signal, false);
}
