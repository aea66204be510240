/** The contract between the ways out of a class and what holds them back. */

/** Returns a namespace whose calls count towards those that a node may make at once. */
export type LimitCalls = (namespace: DurableObjectNamespace) => DurableObjectNamespace;

export interface CallQueue {
  /** Calls `work` when its turn has come. Throws at once if there is no memory for it. */
  run<Result>(bytes: number, work: (limit: LimitCalls) => Promise<Result>): Promise<Result>;
  /** Calls `work`, which makes one call of any service, when a slot of the node is free. Such calls begin in order. */
  call(work: () => Promise<void>): Promise<void>;
}

/** One use of a way out. */
export interface DeferredCall {
  /** Its errors reach the promise that the method got, or nothing. */
  make(callQueue?: CallQueue): void;
  /** Rejects the promise of its result. */
  refuse(error: Error): void;
  /** What it will take of the isolate's memory, if the library makes it. */
  readonly bytes?: number;
  /** Whether it is a chunk of an outgoing call that has left. Such calls are not fenced, so it needs no proof of leadership. */
  readonly isUpload?: boolean;
}

/** Both gates stay shut once their instance is dropped. */
export interface Gates {
  /** False within `storage.transaction()`, which has to end in its turn. */
  readonly mayWait: boolean;
  /** The output gate. Makes the calls in order, each when a majority has all that the instance wrote before it. */
  hold(call: DeferredCall): void;
  /**
   * The input gate. Resolves at the start of a turn. It is called in the async context of the code that waits.
   *
   * @param kind `posted` for the event of a socket, which also waits while a commit is under way
   */
  nextSegment(kind?: "posted"): Promise<void>;
  /** A timer, a call or a connection is pending until the returned function is called. Throws to refuse it. */
  busy(): () => void;
}
