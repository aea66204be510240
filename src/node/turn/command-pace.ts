/**
 * Limits the work and the bytes of the commands that a leader proposes at a time.
 *
 * If a leader proposed all queued commands at once, a short write would wait until every large one before it was stored
 * and applied. Work is the number of rows that applying a command reads or writes (`StateMachine.workOf`), and is 0 for
 * most.
 */

/** The most work of commands that are proposed and not applied yet, unless it is a single one. */
const maxWork = 4096;
/**
 * Once the long commands of a batch have this many bytes, further long commands wait for a few milliseconds, because
 * all nodes have to store them.
 */
const maxBytes = 1024 * 1024;
/**
 * The same limit for prepared commands. Their next batch waits until this one is applied, so this is all that a round
 * trip carries.
 */
const maxPreparedBytes = 4 * maxBytes;
/** Commands up to this length are short, and do not count towards those limits. */
export const shortBytes = 1024;

/**
 * Only short commands without much work pass others. All others keep their order, because an attempt to repeat a command must
 * follow the earlier attempt.
 */
export class CommandPace {
  /** The commands with work that are proposed and not applied yet, in order. */
  private open: { readonly index: number; readonly work: number }[] = [];
  private term = 0;
  /** The work of the open commands, and of those that were taken since `begin`. */
  private work = 0;
  /** Whether a command with work has had to wait since `begin`. All later commands with work then wait too. */
  private isFull = false;
  private isBlocked = false;
  /** The bytes of the long commands that were taken since `begin`. */
  private bytes = 0;
  /** Whether a long command has had to wait since `begin`. All later long commands then wait too. */
  private isLong = false;

  /**
   * Called before a batch of commands is proposed. If the term has changed, the commands proposed earlier may be lost,
   * so their work no longer counts.
   *
   * @param isBlocked whether all commands with work have to wait
   * @param holdsLong whether all commands above `shortBytes` have to wait
   */
  begin(term: number, appliedIndex: number, isBlocked: boolean, holdsLong: boolean): void {
    this.open = term === this.term ? this.open.filter(({ index }) => index > appliedIndex) : [];
    this.term = term;
    this.work = this.open.reduce((sum, { work }) => sum + work, 0);
    this.isBlocked = isBlocked;
    this.isFull = false;
    this.bytes = 0;
    this.isLong = holdsLong;
  }

  /** Whether commands had to wait for others when commands were last proposed. */
  get isBusy(): boolean {
    return this.isFull || this.isLong;
  }

  /** Returns whether a command with this work and length can be proposed now. */
  take(work: number, bytes: number, isPrepared: boolean): boolean {
    return this.takeBytes(bytes, isPrepared ? maxPreparedBytes : maxBytes) && this.takeWork(work);
  }

  private takeBytes(bytes: number, limit: number): boolean {
    if (bytes <= shortBytes) return true;
    this.isLong ||= this.bytes >= limit;
    if (!this.isLong) this.bytes += bytes;
    return !this.isLong;
  }

  private takeWork(work: number): boolean {
    if (work === 0) return true;
    this.isFull ||= this.isBlocked || (this.work > 0 && this.work + work > maxWork);
    if (!this.isFull) this.work += work;
    return !this.isFull;
  }

  proposed(index: number, work: number): void {
    this.open.push({ index, work });
  }
}
