/**
 * The request for a live connection, which the node also keeps while it hibernates.
 *
 * A live connection is the WebSocket of a client that uses `durable-raft/live`. The Worker encodes this request in
 * `connect()`, and the node's `Live` decodes it.
 */

export interface LiveRequest {
  /** Names the connection to others. */
  readonly id: string;
  /** Known to the client and the Worker alone. */
  readonly key: string;
  /** JSON: what the Worker says about the connection. */
  readonly data: string;
  readonly topics: readonly string[];
  /** Whether others see that it is connected. */
  readonly isPresent: boolean;
  /** The read method whose result the client gets first. */
  readonly state: string | null;
  /** The last message that the client has seen; null for a new one. */
  readonly after: number | null;
  /** Whether the client takes several frames in one message of the WebSocket, one a line. */
  readonly takesLines?: boolean;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function encodeLiveRequest(request: LiveRequest): Uint8Array {
  return encoder.encode(JSON.stringify(request));
}

/** Throws a `SyntaxError` for other bytes. Only this library's Worker sends them. */
export function decodeLiveRequest(bytes: Uint8Array): LiveRequest {
  return JSON.parse(decoder.decode(bytes)) as LiveRequest;
}
