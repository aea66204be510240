/**
 * Refuses a method whose writes do not fit into the members' storages, which only its run can show.
 *
 * The size of a command says nothing about how much its method writes. So the leader runs the method, measures how the
 * database has grown, and has `Methods` undo the call if the members lack the space for that. The last few percent of a
 * storage are a "reserve", which keeps deletions and the library's own records possible.
 */

import type { FreeSpace } from "../../state-machine.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";

/** The reserve has space for a record or a result of this length. */
const smallBytes = 8 * 1024;

/**
 * Whether a batch should end because its entries are long for the free space. The log keeps a batch as a whole, in
 * space that the tables may need.
 */
export function isLongFor(free: FreeSpace | undefined, logBytes: number): boolean {
  return free !== undefined && logBytes > Math.max(smallBytes, free.forWrites / 16);
}

/**
 * Checks that each command of a batch fits. A committed entry that no node can store would stop all nodes, and even a
 * later deletion could not be applied. So a method that would enlarge the object beyond 95% of its limit is undone. For
 * a method that the class lists in `deletes`, the threshold is 97%.
 *
 * A scheduled method that does not fit is retried at least once a minute, and later schedules wait behind it. From 97%
 * on no effect is sent, because its result could not be stored. The record of a method that enlarges no table can
 * briefly exceed `maxBytes` by 32 MB, so a limit below 1 GB relies on a larger disk.
 */
export class SpaceCheck {
  /** How many runs it has refused. */
  refusals = 0;
  private readonly object: Pick<ReplicatedClass, "storedBytes" | "deletes">;
  private free: FreeSpace | undefined;
  /** The size of the database before the batch and before the present command. */
  private readonly before = { batch: 0, command: 0 };
  private earlierLogBytes = 0;

  constructor(object: SpaceCheck["object"]) {
    this.object = object;
  }

  /** Whether the last batch has found a member in its reserve. */
  get isInReserve(): boolean {
    return this.free !== undefined && this.free.forDeletions <= 0;
  }

  beginBatch(free: FreeSpace | undefined): void {
    this.free = free;
    if (free !== undefined) this.before.batch = this.object.storedBytes();
  }

  /** @param logBytes the length of the earlier entries of the batch */
  beginCommand(logBytes: number): void {
    this.earlierLogBytes = logBytes;
    if (this.free !== undefined) this.before.command = this.object.storedBytes();
  }

  /** Throws unless the command fits, with all that the method has just written. */
  require(method: string, recordBytes: number, resultBytes: number): void {
    if (this.fits(method, recordBytes, resultBytes)) return;
    this.refusals += 1;
    throw new Error("The store is full. The method runs again when there is space.");
  }

  fits(method: string, recordBytes: number, resultBytes: number): boolean {
    const { free } = this;
    if (free === undefined) return true;
    const storedBytes = this.object.storedBytes();
    const isDeletion = this.object.deletes.includes(method);
    const logBytes = this.earlierLogBytes + recordBytes + resultBytes;
    const enlarges = storedBytes + Math.max(0, resultBytes - smallBytes) > this.before.command;
    // A long record of changes takes space twice: in the log, and as stored pieces until its last piece has arrived.
    const peakBytes = logBytes + Math.max(recordBytes, storedBytes + resultBytes - this.before.batch);
    // A configured limit must not keep an object from shrinking. It can even be lowered below the size.
    if (!free.isDiskLimit && (!enlarges || (isDeletion && free.toLimit < 0))) return true;
    if (!enlarges) return recordBytes <= smallBytes || peakBytes < free.toLimit;
    return peakBytes < (isDeletion ? free.forDeletions : free.forWrites);
  }
}
