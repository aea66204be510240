/** Limits what a node does for watches. */

/** A watch that asks for this interval of progress messages also gets one as soon as it has caught up. */
export const promptProgressMs = 1;

export interface WatchLimits {
  /**
   * A watch falls behind when more bytes than this wait for its reader. It then gets no new events, and later reads the
   * missed ones from the history.
   */
  readonly maxPendingBytes: number;
  /** The same for all readers together. By default only the memory of the isolate limits them (`Sink.pendingBytes`). */
  readonly maxTotalPendingBytes: number;
  /** A watch whose reader stays full for this long is canceled as `slow`. */
  readonly maxFullMs: number;
  /** A watch that this node has no time to continue for this long is canceled as `slow` too. */
  readonly maxIdleMs: number;
  /**
   * Once a message has this size, the next revision begins a new message. If the watch allows fragments, the next event
   * does.
   */
  readonly messageBytes: number;
  /** A larger revision is split into fragments, even if the watch did not ask for them. */
  readonly maxWholeBytes: number;
  /**
   * A revision is also split if its JSON takes more memory than this. Escapes can make the JSON many times as long as
   * the values.
   */
  readonly maxTextBytes: number;
  /** Like `messageBytes` and `maxWholeBytes`, for the number of events. */
  readonly messageEvents: number;
  /** How many rows of the history are read at a time, at most. */
  readonly windowRows: number;
  /** How much history is read for one watch before the next one continues. */
  readonly watchRows: number;
  readonly watchBytes: number;
  /** Sending an event takes as long as reading this many rows, and counts as such. */
  readonly rowsPerEvent: number;
  /** How much history is read for all watches in one turn of the node. */
  readonly turnRows: number;
  /** Also limits the large messages that live streams get at once. */
  readonly turnBytes: number;
  /** How much is encoded for live watches at once. An event counts again for each different request that wants it. */
  readonly liveEvents: number;
  readonly liveBytes: number;
}

export const defaultWatchLimits: WatchLimits = {
  maxPendingBytes: 1024 * 1024,
  maxTotalPendingBytes: Number.POSITIVE_INFINITY,
  maxFullMs: 60_000,
  maxIdleMs: 10_000,
  messageBytes: 256 * 1024,
  maxWholeBytes: 16 * 1024 * 1024,
  maxTextBytes: 24 * 1024 * 1024,
  messageEvents: 1000,
  windowRows: 2048,
  watchRows: 16_384,
  watchBytes: 512 * 1024,
  rowsPerEvent: 16,
  turnRows: 65_536,
  turnBytes: 4 * 1024 * 1024,
  liveEvents: 32_768,
  liveBytes: 16 * 1024 * 1024,
};
