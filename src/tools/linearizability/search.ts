/**
 * Searches for an order in which operations can have taken effect one after the other.
 *
 * This is the core of the linearizability checker, and `check.ts` runs it on each part of a history. It is a
 * depth-first search: it appends an operation that the times allow next, asks the `Model` whether its response fits,
 * and goes back if none does. An operation is "unknown" if its client got no response. The model can give a completed
 * operation a "place", such as its revision. Operations with places must appear in the order of those.
 *
 * J. M. Wing and C. Gong, "Testing and verifying concurrent objects", 1993; G. Lowe, "Testing for linearizability",
 * 2017. A configuration is the set of operations in the order and the resulting state. The search skips one that it has
 * visited, except after a forced step. Three rules keep long histories with many unknown outcomes feasible:
 *
 * - An operation that fits and changes nothing is a "forced" step: it is appended at once, without alternatives. If it
 *   can come later, it can come now.
 * - Unknown operations are tried last and may be left out. The next operation must depend on them: otherwise the order
 *   without them is as good.
 * - If two configurations differ only in their unknown operations, the one that has used fewer allows all that the
 *   other does.
 */

import type { Completion, Operation } from "./history.ts";
import type { Model } from "./model.ts";

export interface SearchLimits {
  /** The search gives up after this many configurations. */
  readonly maxConfigurations: number;
}

export interface Deepest<State, Call, Answer> {
  /** The longest order that was found, and the state after each operation. */
  readonly order: readonly Placed<State, Call, Answer>[];
  /** The operations that do not fit after it. */
  readonly left: readonly Operation<Call, Answer>[];
}

export interface Placed<State, Call, Answer> {
  readonly operation: Operation<Call, Answer>;
  readonly state: State;
}

export interface SearchResult<State, Call, Answer> {
  readonly verdict: "linearizable" | "violated" | "gave up";
  readonly configurations: number;
  /**
   * The point where a violated history cannot continue. Null for other verdicts, and if `run` was called without
   * `explain`.
   */
  readonly deepest: Deepest<State, Call, Answer> | null;
}

/** One step of the search: an operation, and a possible state after it. */
interface Move<State> {
  /** The position of the operation among the completed or the unknown ones. */
  readonly position: number;
  readonly unknown: boolean;
  readonly state: State;
  /** No alternative to this step is needed. */
  readonly forced: boolean;
}

interface Frame<State> {
  readonly state: State;
  /**
   * If the last step was an unknown operation, this is the state without that step. The next operation must depend on
   * the unknown one.
   */
  readonly without: State | null;
  readonly moves: Move<State>[];
  /** The next operation must have been invoked before this time. */
  readonly untilMs: number;
  cursor: number;
  unknownAdded: boolean;
}

export class Search<State, Call, Answer> {
  private readonly model: Model<State, Call, Answer>;
  private readonly limits: SearchLimits;
  private readonly completed: Completed<Call, Answer>[] = [];
  private readonly unknown: Operation<Call, Answer>[] = [];
  /**
   * `next` and `previous` are a circular linked list of the completed operations that are not yet in the order, sorted
   * by invocation. Their items are positions in `completed`. The extra position `completed.length` is the list's head.
   */
  private readonly next: Int32Array;
  private readonly previous: Int32Array;
  private readonly ordered: Uint8Array;
  private orderedCount = 0;
  /**
   * The positions of the completed operations that have a place, sorted by it. "Ordinal" is another word for that
   * place, and an operation's `rank` is its index in this list.
   */
  private readonly byOrdinal: readonly number[];
  /** All operations before this rank of `byOrdinal` are in the order. */
  private lowestRank = 0;
  /** One bit for each unknown operation in the order. */
  private used = 0n;
  private readonly visited = new Map<string, Visit[]>();
  private configurations = 0;

  constructor(model: Model<State, Call, Answer>, operations: readonly Operation<Call, Answer>[], limits: SearchLimits) {
    this.model = model;
    this.limits = limits;
    const inferred = model.infer?.(operations) ?? new Map<Operation<Call, Answer>, Completion<Answer>>();
    for (const operation of operations.toSorted((one, other) => one.invokedAtMs - other.invokedAtMs)) {
      const { call, invokedAtMs } = operation;
      const completion = operation.completion ?? inferred.get(operation) ?? null;
      if (completion === null) this.unknown.push(operation);
      else {
        const place = model.place?.(call, completion.answer) ?? null;
        this.completed.push({ operation, call, invokedAtMs, ...completion, place, rank: Number.POSITIVE_INFINITY });
      }
    }
    this.byOrdinal = [...this.completed.keys()]
      .filter((position) => this.at(position).place !== null)
      .toSorted((one, other) => this.ordinalOf(one) - this.ordinalOf(other));
    for (const [rank, position] of this.byOrdinal.entries()) this.at(position).rank = rank;
    const { length } = this.completed;
    this.next = Int32Array.from({ length: length + 1 }, (_, position) => (position + 1) % (length + 1));
    this.previous = Int32Array.from({ length: length + 1 }, (_, position) => (position + length) % (length + 1));
    this.ordered = new Uint8Array(length);
  }

  /** @param explain keeps the longest order, which takes time */
  run(explain = false): SearchResult<State, Call, Answer> {
    const answers = this.completed.map(({ answer }) => answer);
    const frames = [this.frame(this.model.begin?.(answers) ?? this.model.initial, null)];
    let deepest: Deepest<State, Call, Answer> | null = null;
    let [most, fewest] = [-1, 0];
    for (;;) {
      if (this.orderedCount === this.completed.length) return this.result("linearizable");
      if (this.configurations > this.limits.maxConfigurations) return this.result("gave up");
      const frame = frames.at(-1);
      if (frame === undefined) return this.result("violated", deepest);
      const move = this.nextMove(frame);
      if (move !== undefined) {
        this.place(move);
        const without = move.unknown ? frame.state : null;
        if (move.forced || this.isNew(move.state)) frames.push(this.frame(move.state, without));
        else this.takeBack(move);
        continue;
      }
      // Among equally long orders, the one with the fewest unknown operations explains the most.
      const longer = this.orderedCount > most || (this.orderedCount === most && frames.length < fewest);
      if (explain && longer) {
        [most, fewest] = [this.orderedCount, frames.length];
        deepest = this.describe(frames);
      }
      frames.pop();
      const before = frames.at(-1);
      const made = before?.moves[before.cursor - 1];
      if (made !== undefined) this.takeBack(made);
    }
  }

  private result(
    verdict: SearchResult<State, Call, Answer>["verdict"],
    deepest: Deepest<State, Call, Answer> | null = null,
  ): SearchResult<State, Call, Answer> {
    return { verdict, configurations: this.configurations, deepest };
  }

  private frame(state: State, without: State | null): Frame<State> {
    this.configurations += 1;
    const { length } = this.completed;
    const candidates: number[] = [];
    // An operation that was invoked after the earliest response must follow the operation with that response.
    let untilMs = Number.POSITIVE_INFINITY;
    const lowest = this.lowestOrdinal();
    for (let position = this.next[length] ?? length; position !== length; position = this.next[position] ?? length) {
      const { invokedAtMs, atMs, place } = this.at(position);
      if (invokedAtMs > untilMs) break;
      if (place === null || place <= lowest) candidates.push(position);
      untilMs = Math.min(untilMs, atMs);
    }
    const forced = candidates.find((position) => this.fitsUnchanged(state, position));
    const moves =
      forced === undefined
        ? this.movesOf(state, without, candidates)
        : [{ position: forced, unknown: false, state, forced: true }];
    return { state, without, moves, untilMs, cursor: 0, unknownAdded: forced !== undefined };
  }

  /** The lowest known place among the operations that are not yet in the order. */
  private lowestOrdinal(): number {
    const { byOrdinal, ordered } = this;
    while (this.lowestRank < byOrdinal.length && ordered[byOrdinal[this.lowestRank] ?? 0] === 1) this.lowestRank += 1;
    const lowest = byOrdinal[this.lowestRank];
    return lowest === undefined ? Number.POSITIVE_INFINITY : this.ordinalOf(lowest);
  }

  private ordinalOf(position: number): number {
    return this.at(position).place ?? Number.POSITIVE_INFINITY;
  }

  private fitsUnchanged(state: State, position: number): boolean {
    const { call, answer } = this.at(position);
    return this.model.observes(call, answer) && this.model.step(state, call, answer)[0] === state;
  }

  private movesOf(state: State, without: State | null, candidates: readonly number[]): Move<State>[] {
    const ranked = candidates.length === 1 ? candidates : candidates.toSorted((one, other) => this.compare(one, other));
    return ranked.flatMap((position) => {
      const { call, answer } = this.at(position);
      const states = this.model.step(state, call, answer).filter((after) => this.differs(after, without, call, answer));
      return states.map((after) => ({ position, unknown: false, state: after, forced: false }));
    });
  }

  private compare(one: number, other: number): number {
    const [left, right] = [this.at(one), this.at(other)];
    return (
      this.model.rank(left.call, left.answer) - this.model.rank(right.call, right.answer) || left.atMs - right.atMs
    );
  }

  private nextMove(frame: Frame<State>): Move<State> | undefined {
    if (frame.cursor === frame.moves.length && !frame.unknownAdded) {
      frame.unknownAdded = true;
      frame.moves.push(...this.unknownMoves(frame));
    }
    frame.cursor += 1;
    return frame.moves[frame.cursor - 1];
  }

  private unknownMoves({ state, without, untilMs }: Frame<State>): Move<State>[] {
    const moves: Move<State>[] = [];
    const lowest = this.lowestOrdinal();
    for (const [position, { call, invokedAtMs }] of this.unknown.entries()) {
      if (invokedAtMs > untilMs) break;
      if ((this.used >> BigInt(position)) & 1n) continue;
      for (const after of this.model.step(state, call, null)) {
        if (after === state || this.model.mayFollow?.(after, lowest) === false) continue;
        if (!this.differs(after, without, call, null)) continue;
        moves.push({ position, unknown: true, state: after, forced: false });
      }
    }
    return moves;
  }

  /**
   * Returns whether a call depends on the unknown operation before it, because it could not have led to `after` from
   * the state `without` that operation. True if no unknown operation precedes it.
   */
  private differs(after: State, without: State | null, call: Call, answer: Answer | null): boolean {
    if (without === null) return true;
    const result = this.model.fingerprint(after);
    return this.model.step(without, call, answer).every((other) => this.model.fingerprint(other) !== result);
  }

  private place({ position, unknown }: Move<State>): void {
    if (unknown) {
      this.used |= 1n << BigInt(position);
      return;
    }
    const [before, after] = [this.previous[position] ?? 0, this.next[position] ?? 0];
    this.next[before] = after;
    this.previous[after] = before;
    this.ordered[position] = 1;
    this.orderedCount += 1;
  }

  private takeBack({ position, unknown }: Move<State>): void {
    if (unknown) {
      this.used &= ~(1n << BigInt(position));
      return;
    }
    this.next[this.previous[position] ?? 0] = position;
    this.previous[this.next[position] ?? 0] = position;
    this.ordered[position] = 0;
    this.lowestRank = Math.min(this.lowestRank, this.at(position).rank);
    this.orderedCount -= 1;
  }

  /** Returns false for a configuration that was visited before, with the same or fewer unknown operations. */
  private isNew(state: State): boolean {
    const key = `${this.orderedKey()} ${this.model.fingerprint(state)}`;
    const { used } = this;
    const burden = this.model.burden?.(state) ?? 0;
    const known = this.visited.get(key);
    if (known === undefined) {
      this.visited.set(key, [{ used, burden }]);
      return true;
    }
    if (known.some((other) => (other.used & ~used) === 0n && other.burden <= burden)) return false;
    known.push({ used, burden });
    return true;
  }

  /** Encodes which completed operations are in the order: all before the first missing one, and some after it. */
  private orderedKey(): string {
    const { length } = this.completed;
    const head = this.next[length] ?? length;
    if (head === length) return "";
    const untilMs = this.at(head).atMs;
    let [key, bits, count] = [`${head}.`, 0, 0];
    for (let position = head + 1; position < length && this.at(position).invokedAtMs <= untilMs; position += 1) {
      bits |= (this.ordered[position] ?? 0) << count;
      count += 1;
      if (count === bitsACharacter) {
        key += String.fromCharCode(bits);
        [bits, count] = [0, 0];
      }
    }
    return count === 0 ? key : key + String.fromCharCode(bits);
  }

  private describe(frames: readonly Frame<State>[]): Deepest<State, Call, Answer> {
    const order = frames.slice(0, -1).flatMap(({ moves, cursor }) => {
      const move = moves[cursor - 1];
      const operation =
        move?.unknown === true ? this.unknown[move.position] : this.completed[move?.position ?? 0]?.operation;
      return move === undefined || operation === undefined ? [] : [{ operation, state: move.state }];
    });
    const left = this.completed.filter((_, position) => this.ordered[position] === 0).map(({ operation }) => operation);
    return { order, left };
  }

  private at(position: number): Completed<Call, Answer> {
    const found = this.completed[position];
    if (found === undefined) throw new Error(`there is no operation ${position}`);
    return found;
  }
}

interface Completed<Call, Answer> {
  readonly operation: Operation<Call, Answer>;
  readonly call: Call;
  readonly answer: Answer;
  readonly invokedAtMs: number;
  readonly atMs: number;
  /** Null if the place is unknown. */
  readonly place: number | null;
  /** Its rank in the order of places. */
  rank: number;
}

/** The part of a configuration besides its key. */
interface Visit {
  /** One bit for each unknown operation in the order. */
  readonly used: bigint;
  readonly burden: number;
}

const bitsACharacter = 15;
