/**
 * Closes the WebSockets of a wrapped class that a node of 0.9.0 still relays, because no later leader serves them.
 *
 * Without `RAFT_FORMAT`, 0.9.0 held such a socket at any node, listed it in a row, and sent it the object's `Messages`.
 * That node closes its sockets with 1012 when it applies a gap in those messages.
 */

import type { Sql } from "../../../support/sql/sql.ts";
import type { Messages, SendingTime } from "../messages.ts";

/** @param sql is recorded */
export function closeRelayedSockets(sql: Sql, messages: Messages, time: SendingTime): void {
  if (sql.exec("SELECT 1 FROM replicated_presence WHERE topic = 'socket' LIMIT 1").toArray().length === 0) return;
  sql.exec("DELETE FROM replicated_presence WHERE topic = 'socket'");
  messages.restart(time);
}
