/** Refuses a method whose writes do not fit into the members' storages, which only its run can show. */

import type { FreeSpace } from "../state-machine.ts";
import type { ReplicatedClass } from "./replicated-class.ts";

/** The reserve has space for a record or a result of this length. */
const smallBytes = 8 * 1024;

/** Whether a batch should end. The log keeps it as a whole, in space that the tables may need. */
export function isLongFor(free: FreeSpace | undefined, logBytes: number): boolean {
  return free !== undefined && logBytes > Math.max(smallBytes, free.forWrites / 16);
}

/** A committed entry that no node can store would stop all of them, and no deletion could pass it. */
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
    if (this.free === undefined || this.fits(this.free, method, recordBytes, resultBytes)) return;
    this.refusals += 1;
    const message =
      "The store is full: it has no space for what this method writes. Delete data, or write less at once.";
    throw Object.assign(new Error(message), { code: "store_full" });
  }

  private fits(free: FreeSpace, method: string, recordBytes: number, resultBytes: number): boolean {
    const storedBytes = this.object.storedBytes();
    const isDeletion = this.object.deletes.includes(method);
    const logBytes = this.earlierLogBytes + recordBytes + resultBytes;
    const enlarges = storedBytes + Math.max(0, resultBytes - smallBytes) > this.before.command;
    // A limit can be lowered below the size, and is then not that of the disk.
    if (free.toLimit < 0) return isDeletion || !enlarges;
    if (!enlarges) return isDeletion || recordBytes <= smallBytes || logBytes < free.toLimit;
    const addedBytes = Math.max(0, storedBytes + resultBytes - this.before.batch);
    return logBytes + addedBytes < (isDeletion ? free.forDeletions : free.forWrites);
  }
}
