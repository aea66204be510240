/**
 * Finds the verdicts that a leader of 0.10.0 has appended to the log.
 *
 * A verdict is a `noop` that names a command on which a majority has thrown. That command must have no effect, even if
 * today's code would not throw.
 */

import type { Raft } from "../../../raft/raft.ts";
import { ByteReader } from "../../../support/bytes/records.ts";
import type { Skip } from "../note.ts";

const scanBytes = 1024 * 1024;

export class Verdicts {
  private searchedIndex = 0;

  /** Returns the skips of the verdicts that were committed since the last call. Call it before entries are applied. */
  take({ log }: Raft): readonly Skip[] {
    const skips: Skip[] = [];
    this.searchedIndex = Math.max(this.searchedIndex, log.appliedIndex);
    while (this.searchedIndex < log.commitIndex) {
      for (const { index, kind, data } of log.read(this.searchedIndex + 1, log.commitIndex, scanBytes)) {
        this.searchedIndex = index;
        if (kind !== "noop" || data.length === 0) continue;
        const reader = new ByteReader(data);
        skips.push({ index: reader.u53(), term: reader.u53(), isDecided: true, verdict: index });
      }
    }
    return skips;
  }
}
