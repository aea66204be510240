/** The subscribers of a state machine. */

/** For streams of messages about the state. */
export interface StreamHooks {
  /**
   * Opens a stream of messages about the state, on the node that the subscriber has reached. Never throws: for an
   * invalid request it writes a message with the reason, and ends the stream. The node holds messages back until it has
   * stored the state that they describe.
   */
  subscribe?(request: Uint8Array, sink: Sink): Subscription;

  /** Called after commands were applied and stored. Sends subscribers what is new. */
  publish?(): void;

  /**
   * Returns true while a subscriber's connection was too full for messages that are still to come. The node then
   * continues to call `tick`.
   */
  hasPendingMessages?(): boolean;
}

/** The connection that receives the messages of a subscription. */
export interface Sink {
  /**
   * How many bytes of earlier messages the subscriber's connection has not taken yet. While the isolate has no memory
   * for further messages, it is at least 2 MiB.
   */
  readonly pendingBytes: number;
  /** Identifies the storages of the group's members, as far as this node knows them. @internal */
  readonly storages?: string | undefined;
  /**
   * Sends one message. A string is sent as text if the connection distinguishes text from bytes.
   * It needs at least one byte. In `apply` it sends nothing, and the stream ends with an error. Use `publish`.
   */
  write(message: Uint8Array | string): void;
  /** Ends the stream with the error for a message from `apply`. It calls no code of the state machine within the turn. @internal */
  refuse?(): void;
  /** Ends the stream. Call nothing after it. */
  end(): void;
  /**
   * Calls `proceed` once when the connection has drained, in an event of its own. So a long stream flows
   * as fast as its reader takes it, in pieces that leave time for commands. Without this method, continue in `tick`.
   */
  onRoom?(proceed: () => void): void;
  /**
   * Calls `receive` with each message that the subscriber sends. Without this call, such a message closes a WebSocket with 1003. The
   * node stays in memory until the promise resolves. Missing: this connection takes no messages.
   */
  onMessage?(receive: (message: string | ArrayBuffer) => Promise<void>): void;
  /**
   * For a client with a protocol of its own: the node does not answer `ping` for it, or count its `pendingBytes`. Returns a
   * function that closes the socket with a code, before `end`. Missing: this connection is not a WebSocket.
   */
  adoptSocket?(): (code: number, reason: string) => void;
}

/** A stream that the state machine's `subscribe` has opened. */
export interface Subscription {
  /**
   * The request that continues the stream after the last written message, without a new opening message. The node
   * passes it to the next state machine when this one is replaced.
   * The tables may already be replaced, so return it from memory. Advance it with the state even if no message was sent,
   * because older history may be compacted. For a WebSocket it has at most 15,000 bytes.
   */
  resumption(): Uint8Array;
  /** Called about once a second, for messages such as progress. A node with only idle WebSockets does not wake for it. */
  tick?(nowMs: number): void;
  /** The subscriber has disconnected, or the node no longer serves it. Not called after `Sink.end`. */
  close(): void;
}
