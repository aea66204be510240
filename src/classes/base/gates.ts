/**
 * The contract between the wrappers of `fetch`, timers and bindings, and the code that delays what passes through them.
 *
 * Suppose that a method stores an order and then calls a payment service. If the call left at once and the write failed
 * to commit, the customer would be charged for no order. So each way out hands its call to the output gate, which makes
 * it once a majority has the earlier writes. If the class may wait for the result, that returns through the input gate.
 */

/** Returns a namespace whose calls count towards those that a node may make at once. */
export type LimitCalls = (namespace: DurableObjectNamespace) => DurableObjectNamespace;

export interface CallQueue {
  /**
   * Calls `work` when the earlier calls have begun and the node has a free slot. Throws at once if there is no memory
   * for it.
   */
  run<Result>(bytes: number, work: (limit: LimitCalls) => Promise<Result>): Promise<Result>;
  /** Calls `work`, which makes one call of any service, when a slot of the node is free. Such calls begin in order. */
  call(work: () => Promise<void>): Promise<void>;
}

/** One call of a class to the outside, which has not been made yet. */
export interface DeferredCall {
  /** Makes the call. If it fails, the promise that the method has got for it rejects, if there is one. */
  make(callQueue?: CallQueue): void;
  /** Rejects the promise of its result. */
  refuse(error: Error): void;
  /** What it will take of the isolate's memory, if the library makes it. */
  readonly bytes?: number;
  /**
   * Whether it is a chunk of the body of a request that has already left. It needs no proof of leadership, because such
   * a request is not fenced against a later leader anyway.
   */
  readonly isUpload?: boolean;
}

/** Both gates stay shut once their instance is dropped. */
export interface Gates {
  /** False within `storage.transaction()`, which has to end in its segment. */
  readonly mayWait: boolean;
  /** The output gate. Makes the calls in order, each when a majority has all that the instance wrote before it. */
  hold(call: DeferredCall): void;
  /**
   * The input gate. Resolves at the start of a segment. It is called in the async context of the code that waits.
   *
   * @param kind `posted` for the event of a socket, which also waits while a commit is under way
   */
  nextSegment(kind?: "posted"): Promise<void>;
  /** A timer, a call or a connection is pending until the returned function is called. Throws to refuse it. */
  busy(): () => void;
  /** Fails the call to which the running code belongs, even if that code catches the error. */
  refuse(error: Error): void;
}
