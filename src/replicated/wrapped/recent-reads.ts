/** Remembers the results of an instance's calls that have stored nothing, so that a repetition does not change its fields again. */

/** For all objects of the isolate. Beyond it the oldest results go, and a repetition of their calls runs again. */
const maxBytes = 4 * 1024 * 1024;
/** A few long results must not push out all the others. */
const maxResultBytes = 64 * 1024;
/** What a result takes beside its bytes. */
const entryBytes = 256;

const recent = { results: new Map<string, Uint8Array>(), bytes: 0, instances: 0 };

export class RecentReads {
  /** A result of an earlier instance may come from a deposed leader, and so was never valid. */
  private readonly prefix = `${(recent.instances += 1)} `;

  find(call: string): Uint8Array | undefined {
    return recent.results.get(this.prefix + call);
  }

  add(call: string, result: Uint8Array): void {
    if (result.length > maxResultBytes) return;
    recent.results.set(this.prefix + call, result.slice());
    recent.bytes += entryBytes + result.length;
    for (const [oldest, { length }] of recent.results) {
      if (recent.bytes <= maxBytes) return;
      recent.results.delete(oldest);
      recent.bytes -= entryBytes + length;
    }
  }
}
