/**
 * Remembers an instance's calls that have stored nothing, so that a repetition does not change its fields again.
 *
 * A caller that gets no response sends its call again. A call that has written has its result in the log. But a call of
 * a class from `replicate()` that stores nothing gets no entry, and can still change fields, as `this.count += 1` does.
 * So the leader keeps those results in memory, and `CommandRunner` looks here before it runs a call. All objects of the
 * isolate share two pools, one for short results and one for long ones.
 */

import { encodeResult } from "../codec/call-codec.ts";
import { interrupted } from "../codec/claim.ts";

/** The limit of each pool. Beyond it the oldest results are deleted, and a repetition of their calls fails. */
const maxBytes = 4 * 1024 * 1024;
/** A few long results must not push out all the others, so they have a pool of their own. */
const maxShortBytes = 64 * 1024;
/** The memory that is counted for each result, in addition to its bytes. */
const entryBytes = 256;
/**
 * The isolate remembers the ids of at least this many of its latest calls, and at most twice as many. So it recognizes
 * a repetition even after the result has been deleted.
 */
const minCalls = 16_384;

const newPool = () => ({ results: new Map<string, Uint8Array>(), bytes: 0 });
const [short, long, created] = [newPool(), newPool(), { instances: 0 }];
let [calls, olderCalls] = [new Set<string>(), new Set<string>()];

export class RecentReads {
  /**
   * Keeps the calls of each instance apart. An earlier instance may have computed its results on a deposed leader, so
   * they may never have been valid.
   */
  private readonly prefix = `${(created.instances += 1)} `;

  find(call: string): Uint8Array | undefined {
    const key = this.prefix + call;
    const result = short.results.get(key) ?? long.results.get(key);
    if (result !== undefined || !(calls.has(key) || olderCalls.has(key))) return result;
    const cause = new Error("It has stored nothing. Its response was lost, and the object has no copy of the result.");
    return encodeResult({ kind: "threw", error: interrupted(cause) }, "");
  }

  add(call: string, result: Uint8Array): void {
    const key = this.prefix + call;
    if (calls.size >= minCalls) [olderCalls, calls] = [calls, new Set()];
    calls.add(key);
    const recent = result.length > maxShortBytes ? long : short;
    recent.results.set(key, result.slice());
    recent.bytes += entryBytes + result.length;
    for (const [oldest, { length }] of recent.results) {
      if (recent.bytes <= maxBytes) return;
      recent.results.delete(oldest);
      recent.bytes -= entryBytes + length;
    }
  }
}
