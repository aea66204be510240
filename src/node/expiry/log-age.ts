/** Finds the commands of a log by their age, because no other entry has data of users. */

import type { Entry } from "../../raft/entry.ts";
import type { RaftLog } from "../../raft/log.ts";
import type { RemainsHooks } from "../contract/remains.ts";

/** Most logs begin with a command, or with a few short entries before it. */
const readBytes = 256;

/** Longer commands are not decoded. */
const maxShortBytes = 2048;

/** Returns the cluster time of the first command from this index on that may have data, or null if there is none. */
export function firstDataMs(log: RaftLog, machine: RemainsHooks, index = log.firstIndex): number | null {
  const hasData = ({ kind, data }: Entry): boolean =>
    kind === "command" && (data.length > maxShortBytes || machine.isWithoutData?.(data) !== true);
  for (let next = index; next <= log.lastIndex;) {
    const entries = log.read(next, log.lastIndex, readBytes);
    const command = entries.find(hasData);
    if (command !== undefined) return command.timeMs;
    next += entries.length;
  }
  return null;
}

/** Returns the index of the last command up to `index`, or 0 if there is none. */
export function lastCommandUpTo(log: RaftLog, index: number): number {
  for (let at = index; at >= log.firstIndex; at -= 1) if (log.read(at, at, 0)[0]?.kind === "command") return at;
  return 0;
}

/** Returns the index of the last applied entry that is not later than this cluster time. Stamps never decrease. */
export function appliedBy(log: RaftLog, timeMs: number): number {
  let [low, high] = [log.firstIndex - 1, log.appliedIndex];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (log.timeMs(middle) <= timeMs) low = middle;
    else high = middle - 1;
  }
  return low;
}
