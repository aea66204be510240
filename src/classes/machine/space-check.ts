/**
 * Refuses a method whose writes do not fit into the members' storages, which only its run can show.
 *
 * The size of a command says nothing about how much its method writes. So the leader runs the method, measures how the
 * database has grown, and has `Methods` undo the call if the members lack the space for that. The last few percent of a
 * storage are a "reserve", which keeps deletions and the library's own records possible.
 */

import type { FreeSpace } from "../../node/contract/preparation.ts";
import type { ReplicatedClass } from "../base/replicated-class.ts";
import type { Change } from "../tables/change.ts";

/** The reserve has space for a record or a result of this length. */
export const smallBytes = 8 * 1024;

/** What the present command has written, up to the end of its last run. */
interface Writes {
  readonly recordBytes: number;
  /** The length of the result that the nodes keep. Missing if the run has no caller. */
  readonly resultBytes?: number | undefined;
  /** Returns the changes of the last run. */
  readonly changes?: () => readonly Change[];
}

/**
 * Whether a batch should end because its entries are long for the free space. The log keeps a batch as a whole, in
 * space that the tables may need.
 */
export function isLongFor(free: FreeSpace | undefined, logBytes: number): boolean {
  return free !== undefined && logBytes > Math.max(smallBytes, free.forWrites / 16);
}

/**
 * Checks that each command of a batch fits. A committed entry that no node can store would stop all nodes, and even a
 * later deletion could not be applied. So a call that enlarges the object is undone once the object is 90% full, and any
 * method that would enlarge it beyond 95%. A deletion can enlarge it too, as in a full-text index, and may reach 97%.
 * From there on a call must free space, because its kept result takes some.
 *
 * A scheduled method that does not fit is retried at least once a minute, and its later schedules wait behind it. From 97%
 * on no effect is sent, because its result could not be stored. The record of a method that enlarges no table can
 * briefly exceed `maxBytes` by 32 MB, so a limit below 1 GB relies on a larger disk.
 */
export class SpaceCheck {
  /** How many runs it has refused. */
  refusals = 0;
  private readonly object: Pick<ReplicatedClass, "storedBytes" | "awaits">;
  private free: FreeSpace | undefined;
  /** The size of the database before the batch and before the present command. */
  private readonly before = { batch: 0, command: 0 };
  private earlierLogBytes = 0;
  private earlierKeptBytes = 0;
  private resultCopies = 1;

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

  /**
   * @param logBytes the length of the earlier entries of the batch
   * @param keptBytes what their results are going to take, which the trial run does not store
   */
  beginCommand(logBytes: number, keptBytes: number): void {
    this.earlierLogBytes = logBytes;
    this.earlierKeptBytes = keptBytes;
    this.resultCopies = 1;
    if (this.free !== undefined) this.before.command = this.object.storedBytes();
  }

  /** Call it if the result of the present command is kept under a key too. */
  keepsTwice(): void {
    this.resultCopies = 2;
  }

  /** Throws unless the command fits, with all that the method has just written. */
  require(writes: Writes): void {
    if (this.fits(writes)) return;
    this.refusals += 1;
    throw new Error("The store is full. The method runs again when there is space.");
  }

  /** Refuses a call that has thrown, if there is no space to keep its error. Returns whether it did. */
  refusesError(): boolean {
    if (!this.keepsResults) this.refusals += 1;
    return !this.keepsResults;
  }

  fits({ recordBytes, resultBytes: keptBytes, changes }: Writes): boolean {
    const { free, before } = this;
    if (free === undefined) return true;
    const [storedBytes, resultBytes] = [this.object.storedBytes(), (keptBytes ?? 0) * this.resultCopies];
    const isDeletion = deletes(changes?.() ?? []);
    // A call of a wrapped class that has only read keeps no result.
    const isKept = keptBytes !== undefined && (recordBytes > 0 || this.object.awaits !== true);
    if (isKept && !this.keepsResults && !isDeletion && storedBytes >= before.command) return false;
    const logBytes = this.earlierLogBytes + recordBytes + resultBytes;
    const enlarges = storedBytes + (isKept ? Math.max(0, resultBytes - smallBytes) : 0) > before.command;
    // A long record of changes takes space twice: in the log, and as stored pieces until its last piece has arrived.
    const peakBytes =
      logBytes + Math.max(recordBytes, storedBytes + this.earlierKeptBytes + resultBytes - before.batch);
    // A configured limit must not keep an object from shrinking. It can even be lowered below the size.
    if (!free.isDiskLimit && (!enlarges || (isDeletion && free.toLimit < 0))) return true;
    if (!enlarges) return recordBytes <= smallBytes || peakBytes < free.toLimit;
    if (isDeletion) return peakBytes < free.forDeletions;
    return peakBytes < free.forWrites && !(isKept && free.toFull <= 0);
  }

  /** Beyond a limit that was lowered below the size, no reserve is left to protect. */
  private get keepsResults(): boolean {
    const { free } = this;
    return free === undefined || !this.isInReserve || (!free.isDiskLimit && free.toLimit < 0);
  }
}

/** Whether the changes delete rows or values of the class, and write little else. */
function deletes(changes: readonly Change[]): boolean {
  let [hasDeleted, otherBytes] = [false, 0];
  for (const { statement, bindings } of changes) {
    if (/^\s*DELETE\s+FROM\s+(?!\s|raft_|replicated_(?!values))/i.test(statement)) hasDeleted = true;
    else otherBytes += bindings.length;
  }
  return hasDeleted && otherBytes <= smallBytes;
}
