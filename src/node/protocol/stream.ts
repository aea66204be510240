/**
 * The contract between a client's stream of commands and the node that serves it.
 *
 * A client with many writes can send them over one WebSocket to the leader, without waiting for each answer. The node
 * serves that socket (`CommandStream`), but does not know the format of the messages. The key-value store supplies a
 * `MessageReader`, which parses them and proposes their commands through `StreamNode`. Answers come in the order of the
 * commands, so after a close the client continues with the first unanswered one.
 */

import type { CallOutcome } from "./calls.ts";

/**
 * The most commands of a stream that have no answer yet. A client's session, by which the store recognizes repeated
 * commands, remembers as many results.
 */
export const maxOpenCommands = 1000;
/** The most characters of one message. */
export const maxMessageLength = 4 * 1024 * 1024;
/** The most characters of all messages of a stream that have no answer yet. */
export const maxOpenLength = 2 * maxMessageLength;

/** How long a command may take. */
export const commandTimeoutMs = 10_000;

/**
 * An outage can lose the end of a connection, and then no event reports that the reader has left. So the sender of a streamed
 * response gives up a reader that has taken nothing for this long. A reader that is still there resumes with a new stream.
 */
export const maxUntakenMs = 120_000;

/**
 * Why a node closes a stream, with the code of the WebSocket (RFC 6455, section 7.4.1, and its registry). The client continues
 * at the next leader after 1012 and 1013.
 */
export const streamEnds = {
  /** The node does not lead any more. */
  moved: 1012,
  /** A majority has not confirmed a command in time. */
  timeout: 1012,
  /** The node has restarted. */
  restarted: 1012,
  /** The client does not read its answers. */
  slow: 1013,
  /** The node has no memory for further commands. */
  overloaded: 1013,
  /**
   * The node has refused a write, and can't record that refusal in the log. A repetition of the write could then take
   * effect after later commands, so the stream takes none.
   */
  stopped: 1013,
  /** The client's access has to be authorized again, by the Worker that opens its next stream. */
  expired: 1012,
  /** Another stream with the same session has begun. */
  replaced: 1008,
  /** More commands are unanswered than a stream may have. */
  too_many_commands: 1008,
  too_large: 1009,
  /** Bytes that are not UTF-8. */
  invalid_text: 1007,
  internal: 1011,
} as const;

/** The reason of a closed stream, as JSON. */
export interface StreamEnd {
  readonly code: keyof typeof streamEnds;
  /** Whether commands without an answer may have taken effect, or may still do so. */
  readonly ambiguous: boolean;
  /** How many commands of this connection were answered. Missing if that is unknown. */
  readonly answered?: number;
}

/**
 * A stream's name is in base64url, and gets this prefix if the client has limited rights or a quota. A node of a
 * release that does not know such limits must not serve the stream. It refuses this name, because the dot is not in
 * base64url.
 */
export const limitedMarker = "limited.";

/**
 * A header of the request that opens a WebSocket: the time at which the client has to be authorized again, in
 * milliseconds since 1970. The node closes the socket when the first message after that time arrives, so that an idle
 * socket costs nothing. Without the header, the socket does not expire.
 */
export const endsAtHeader = "x-raft-ends-at-ms";

/**
 * The end of a subscription to which `apply` has written. A WebSocket closes with the reason, which may have 123 bytes. A streamed
 * response has the note before its end mark. No term has that number, and a Worker of 0.10.0 sees a plain end.
 */
export const earlyMessage = {
  note: 0,
  reason:
    "The state machine called sink.write() in apply(), whose command may be undone. Send messages from publish().",
} as const;

/** Request for a stream: the caller can decode `Sink.storages` in a message. A node of 0.10.0 sends them only then. */
export const storagesHeader = "x-raft-storages";

/** Request for a stream or a WebSocket: the id of the client's token, for `internalPath.disconnect`. */
export const callerHeader = "x-raft-caller";

export interface StreamNode {
  /** Whether the node has refused a command of a repeatable stream, and therefore refuses all later ones. */
  readonly isStopped: boolean;
  /** Lets a stopped stream propose commands again. All earlier ones must have their outcome. */
  proceed(): void;
  /** Proposes commands, in their order and after those of earlier calls. */
  propose(commands: readonly Uint8Array[]): Promise<readonly CallOutcome[]>;
  /** Resolves when a majority has confirmed that this node still leads. */
  confirm(): Promise<CallOutcome>;
  /** Counts a request of a client with this `internalHeader.rate`. Returns false if the client has sent too many. */
  takeRequest(rate: string): boolean;
  /** Reads the present state of this node. */
  query(query: Uint8Array): Promise<CallOutcome>;
}

/** Reads a client's messages. Each stream has its own. */
export interface MessageReader {
  /** A new stream replaces an earlier one with this name. Empty for none. Missing: the name that the stream was opened with. */
  readonly name?: string;
  /** The time after which the stream accepts no messages, in milliseconds since 1970. Missing: never. */
  readonly endsAtMs?: number;
  /** Whether the client may send commands again over its next stream. Missing: it does not. */
  readonly isRepeatable?: boolean;
  /** The memory of the reader itself. Missing: little. */
  readonly heldBytes?: number;
  /** Called if an earlier reader has answered messages of the same connection, before its node left memory. */
  resumed?(): void;
  /**
   * Parses a message into its commands. Returns null if it has more than `maxOpenCommands`, which need not be parsed.
   *
   * @param fits is called with the memory that the parsed commands take so far (`StreamedCommands.builtBytes`). If it
   * returns false, the rest is not parsed, and the result is null
   */
  read(text: string, fits?: (builtBytes: number) => boolean): StreamedCommands | null;
}

/** The commands of one message. */
export interface StreamedCommands {
  readonly count: number;
  /** The memory of the commands that their length does not show. Missing: none. */
  readonly builtBytes?: number;
  /** Proposes the commands. Call it for one message after the other. */
  start(node: StreamNode): Promise<void>;
  /** Returns the answers. Call it after `start`, and when all earlier messages are answered. */
  answer(): Promise<StreamedAnswers>;
}

export interface StreamedAnswers {
  /** Empty if there are none. It may be written only when it is read, because it can be far longer than the results. */
  readonly text: string;
  readonly count: number;
  /** Why the other commands have no answer. Later commands of the stream have none either. Null if all have one. */
  readonly lost: (Pick<StreamEnd, "ambiguous"> & { readonly code: "moved" | "timeout" | "stopped" }) | null;
}
