/** Accounts for the memory of a backup or a restore that a client has requested. */

import { RequestMemory } from "../api/body/request-memory.ts";
import { ApiError } from "../cluster/errors.ts";
import { isolate } from "../support/memory.ts";

/** An object of the bucket that is being expanded or compressed, and the keys of one call to the leader. */
const bufferBytes = 6 * 1024 * 1024;

/** Apart from the memory of its request, because a restore with events continues after its response has begun. */
export class ArchiveMemory {
  private readonly memory = new RequestMemory();

  constructor(waitMs: number) {
    Object.assign(this.memory, { waitMs, use: "imports" });
  }

  /**
   * Waits for the buffers and the changed keys, in place of the former amount. Throws `overloaded` if that takes too long, and
   * `too_large` if no isolate can hold them.
   */
  async reserve(changedBytes = 0): Promise<void> {
    if (changedBytes > isolate.memory().limitBytes) {
      const cause = "The keys that changed between the last copy and that moment do not fit in a Worker's memory.";
      throw new ApiError("too_large", `${cause} Restore one prefix at a time with only, or choose a later backup.`);
    }
    await this.memory.reserve(bufferBytes + changedBytes);
  }

  release(): void {
    this.memory.releaseBody();
  }
}
