/**
 * Opens the real WebSocket for one that a wrapped class has accepted, at the node nearest to the client.
 *
 * Below `RAFT_FORMAT = "0.5"`, the `fetch` of a class from `replicate()` accepts only a stand-in, and its response
 * carries a `Ticket` for that. The calling Worker presents the ticket to a node, whose `SocketRelay` then serves the
 * connection.
 */

import type { Target } from "../../../cluster/access/target.ts";
import { clientOf } from "../../calls/object-calls.ts";

/** The node also keeps it while it hibernates. */
export interface Ticket {
  readonly id: string;
  /** The number of the last row of `Messages` that the socket does not need. */
  readonly after: number;
}

export function encodeTicket({ id, after }: Ticket): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ id, after }));
}

export function decodeTicket(bytes: Uint8Array): Ticket {
  return JSON.parse(new TextDecoder().decode(bytes)) as Ticket;
}

export async function openSocket(target: Target, ticket: Ticket, headers: HeadersInit): Promise<Response> {
  const { webSocket } = await clientOf(target).subscribeSocket(target, { request: encodeTicket(ticket) });
  return new Response(null, { status: 101, headers, webSocket });
}
