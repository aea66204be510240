/** Remembers the results of calls that have stored nothing, so that a repetition does not meet the fields a second time. */

/** Beyond it the oldest results go, and a repetition of their calls runs again. */
const maxBytes = 512 * 1024;
/** What a result takes beside its bytes. */
const entryBytes = 256;

export class RecentReads {
  private readonly results = new Map<string, Uint8Array>();
  private bytes = 0;

  find(call: string): Uint8Array | undefined {
    return this.results.get(call);
  }

  add(call: string, result: Uint8Array): void {
    // One long result must not push out all the others.
    if (result.length > maxBytes / 8) return;
    this.results.set(call, result.slice());
    this.bytes += entryBytes + result.length;
    for (const [oldest, { length }] of this.results) {
      if (this.bytes <= maxBytes) return;
      this.results.delete(oldest);
      this.bytes -= entryBytes + length;
    }
  }
}
