/**
 * Finds a revision up to which all watches of a stream are complete, and beyond which none has sent anything.
 *
 * An etcd client can ask for the progress of its whole stream, and expects one revision in the response. `WatchSession`
 * then starts a "round" for the current revision. The round tracks the watches that are still behind it, and ends when
 * all have caught up or its time is over.
 *
 * For a round, the session asks the nearest node about up to 33 watches, five at a time. With that many watches, the
 * round ends in time only if the round trip to that node is below about 400 ms.
 */

/**
 * The time limit of a round. When it is over, the progress request gets no response, as in etcd while a watch is
 * behind.
 */
export const maxRoundMs = 3000;

/**
 * One round, which waits until all watches of a stream have reached `revision`.
 *
 * A client resumes all its watches from the revision that the stream reports as its progress. If a watch has not
 * reached that revision, the client loses events. If a watch has sent later events, the client gets them twice. Busy
 * watches are never at the same revision by themselves, so later events wait until the round is over.
 */
export class ProgressRound<Watch extends { readonly revision: number }> {
  readonly revision: number;
  /** The index of the log when the round began. */
  readonly minIndex: number;
  /** Resolves with whether all watches have reached the revision in time. */
  readonly outcome: Promise<boolean>;
  /** The watches that are behind, each with the revision of the last event that it may have to send. */
  private readonly behind = new Map<Watch, number>();
  private readonly controller = new AbortController();
  private readonly resolve: (isReached: boolean) => void;
  private readonly timer = setTimeout(() => this.end(false), maxRoundMs);

  constructor(revision: number, minIndex: number, watches: Iterable<Watch>) {
    this.revision = revision;
    this.minIndex = minIndex;
    ({ promise: this.outcome, resolve: this.resolve } = Promise.withResolvers<boolean>());
    for (const watch of watches) if (watch.revision < revision) this.behind.set(watch, revision);
    if (this.behind.size === 0) this.end(true);
  }

  /** Aborted at the end of the round. */
  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /**
   * Returns the watches that are behind. The iterator is live: it skips a watch that catches up during the iteration.
   */
  watchesBehind(): Iterable<Watch> {
    return this.behind.keys();
  }

  /** Notes that the watch has no events after `last`, up to the revision of the round. */
  expect(watch: Watch, last: number): void {
    if (this.behind.has(watch)) this.behind.set(watch, last);
    this.check(watch);
  }

  /** Call it when the revision of the watch has grown. */
  check(watch: Watch): void {
    if (watch.revision >= (this.behind.get(watch) ?? 0)) this.drop(watch);
  }

  drop(watch: Watch): void {
    if (this.behind.delete(watch) && this.behind.size === 0) this.end(true);
  }

  end(isReached: boolean): void {
    clearTimeout(this.timer);
    this.behind.clear();
    this.resolve(isReached);
    this.controller.abort();
  }
}
