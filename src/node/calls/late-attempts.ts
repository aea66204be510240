/**
 * Refuses a delayed attempt of a write if the leader has already accepted a later attempt.
 *
 * Suppose that an attempt of a write hangs in the network, and the Worker sends another. The second attempt is refused,
 * for example because the store is full, and the client is told so. If the first attempt then arrived and took effect,
 * the client would have been told something false.
 *
 * A client can send one write in several requests, and the Worker can make several attempts for each request. So each
 * attempt names its write, its request, its number and the highest log index that its caller has seen (`Attempt`). An
 * accepted attempt is called "taken".
 */

import type { Attempt } from "../protocol/calls.ts";
import type { Raft } from "../../raft/raft.ts";
import { refusal, type Refused } from "../base/refusals.ts";

/** The number of writes whose last attempt a leader remembers. */
const maxWrites = 50_000;
/**
 * How many writes a leader still remembers when memory is short. If it remembered fewer writes than are in progress,
 * their callers would have to try again.
 */
const minWrites = 1000;
const bytesPerWrite = 240;
/** The number of recent attempts that the leader lists in its `AttemptSummary` when it becomes idle. */
const keptAttempts = 256;

/**
 * What an idle leader stores about the attempts that it has taken, for its next instance. For each write it has a
 * bound: an index that is at least the end of the log when the write's last attempt was taken.
 */
export interface AttemptSummary {
  /** The bound for the writes that are not listed. */
  readonly forgottenIndex: number;
  /** The bounds of the latest writes, the oldest first. Writes with the same tag (`tagOf`) share the later bound. */
  readonly latest: readonly (readonly [tag: string, lastIndex: number])[];
}

/**
 * A short form of a write's name, for the stored summary. The name ends with random digits, or with those of a hash.
 */
function tagOf(write: string): string {
  return write.slice(-6);
}

interface Taken extends Pick<Attempt, "request" | "number"> {
  /** The last index of the leader's log before the attempt. No node had applied more at that time. */
  readonly lastIndex: number;
}

type LogPosition = Pick<Raft["log"], "lastIndex" | "appliedIndex">;

/**
 * The Worker repeats a write after an attempt with an unknown outcome, and so does a client. The caller gets the
 * outcome of the last attempt, so an earlier attempt must not take effect after it. A leader takes an attempt only in
 * the term that the attempt names. That leaves two cases for an attempt that arrives late.
 *
 * If it names an earlier term than the last attempt, every leader since then refuses it. The leader of the earlier term
 * can commit nothing that was not in the log before the last attempt, because the last attempt was committed in a later
 * term.
 *
 * If it names the same term, it reaches the same leader, which remembers the last attempt and where the log ended at
 * that time. Within one request, the late attempt has a lower number. If it belongs to an earlier request, it was sent
 * before the last attempt was taken, so its `seenIndex` can't be beyond that end of the log. The leader therefore
 * refuses an attempt of another request unless its `seenIndex` is higher. This can also refuse a caller that is still
 * waiting, which then learns the index and tries again.
 *
 * An attempt that was taken before the last one precedes it in the log. There the idempotency key and the state detect
 * it. For a write that the leader no longer remembers, it compares `seenIndex` with `forgottenIndex`: the end of the
 * log that it had recorded for the write that it dropped most recently.
 */
export class LateAttempts {
  /** The last taken attempt of each write, by the write's id, the oldest first. */
  private readonly taken = new Map<string, Taken>();
  private readonly limit: number;
  private forgottenIndex: number;
  /** The bounds from the `AttemptSummary` of this leader's earlier instances, by tag. */
  private readonly inherited: ReadonlyMap<string, number>;
  private readonly next: { forgottenIndex: number; readonly latest: AttemptSummary["latest"][number][] };

  /** @param earlier covers all attempts that earlier instances have taken in this term */
  constructor(limit = maxWrites, earlier: AttemptSummary = { forgottenIndex: -1, latest: [] }) {
    this.forgottenIndex = earlier.forgottenIndex;
    this.inherited = new Map(earlier.latest);
    this.next = { forgottenIndex: earlier.forgottenIndex, latest: [...earlier.latest] };
    this.limit = limit;
  }

  /** Takes an attempt that names the term of this leadership. Returns null if it may be proposed. */
  take({ write, request, number, seenIndex }: Attempt, { lastIndex, appliedIndex }: LogPosition): Refused | null {
    const last = this.taken.get(write);
    const tag = tagOf(write);
    const takenIndex = last?.lastIndex ?? Math.max(this.forgottenIndex, this.inherited.get(tag) ?? -1);
    if (last?.request === request) {
      if (number <= last.number) return number === last.number ? repeated : tooLate;
    } else if (seenIndex <= takenIndex) return appliedIndex <= takenIndex ? underWay : tooLate;
    this.taken.delete(write);
    this.taken.set(write, { request, number, lastIndex });
    if (this.taken.size > this.limit) this.keepNewest(this.limit);
    const { next } = this;
    if (next.latest.push([tag, lastIndex]) > keptAttempts) next.forgottenIndex = next.latest.shift()?.[1] ?? lastIndex;
    return null;
  }

  /** The summary that an idle leader stores for its next instance. */
  get summary(): AttemptSummary {
    return { ...this.next, latest: [...this.next.latest] };
  }

  get cachedBytes(): number {
    return Math.max(0, this.taken.size - minWrites) * bytesPerWrite;
  }

  trimCache(maxBytes: number): void {
    this.keepNewest(minWrites + maxBytes / bytesPerWrite);
  }

  private keepNewest(count: number): void {
    for (const [write, { lastIndex }] of this.taken) {
      if (this.taken.size <= count) return;
      this.forgottenIndex = lastIndex;
      this.taken.delete(write);
    }
  }
}

const tooLate = refusal("superseded", "a later attempt of this write was accepted after this one was sent");

/**
 * For a call that was delivered twice. It is ambiguous, because its receiver does not know the outcome of the first
 * delivery.
 */
const repeated = refusal("superseded", "this attempt was accepted before", true);

export const underWay = refusal("timeout", "another attempt of this write is not committed yet", true);
