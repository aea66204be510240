/**
 * Stores the WebSockets of a wrapped class and its messages to them.
 *
 * A wrapped class is one from `replicate()`. Below `RAFT_FORMAT = "0.5"`, the leader runs its handlers, but a client's
 * real socket can end at any node. So each socket is a replicated row with its tags and attachment, and each `send`
 * becomes a row of `Messages`, which that node delivers (`SocketRelay`). The class accepts a socket before the client
 * has connected. The node that gets the connection then "claims" it with a report of its sockets.
 */

import { type ByteReader, ByteWriter } from "../../../bytes/records.ts";
import type { Sql } from "../../../state-machine.ts";
import type { CommandContext, Part } from "../../base/parts.ts";
import type { Messages } from "../../sockets/messages.ts";

/** The call that takes the id of a socket and a `SocketEvent`. No class can have a method of this name. */
export const socketMethod = "#socket";

export type Ending = readonly [code: number, reason: string, wasClean: boolean];
export type SocketEvent =
  | { readonly message: string | ArrayBuffer }
  | { readonly close: Ending }
  | { readonly error: string }
  /** The class has called `close` outside of a call. */
  | { readonly closeLate: readonly [code: number, reason: string] };

/** Bytes are in base64. */
export type Payload = { readonly text: string } | { readonly bytes: string } | { readonly close: Ending };
/**
 * A payload with the ids of the sockets that receive it, so that a broadcast stores its payload only once. Each row of
 * `Messages` is a list of deliveries.
 */
export type Delivery = readonly [payload: Payload, to: string[]];

export interface SocketState {
  readonly tags: readonly string[];
  /** From `encodeValue`, in base64. */
  readonly attachment: string;
  readonly isClosing: boolean;
}

interface Settings {
  readonly autoResponse: readonly [request: string, response: string];
}

export const restarted: Ending = [1012, "Connect again.", false];

/** A new socket is removed unless a node claims it within this time. */
const claimMs = 10_000;
const maxRowLength = 256 * 1024;

const sockets = "replicated_presence WHERE topic = 'socket'";

/**
 * The sockets are stored in the tables of `PresentConnections`, a feature that a wrapped class does not use. Until a
 * node claims a socket, the column `node` has the socket's own id.
 */
export class SocketRows implements Part {
  readonly messages: Messages;
  private readonly sql: Sql;
  private readonly dropHolder: (ids: readonly string[]) => void;

  constructor(sql: Sql, messages: Messages, dropHolder: (ids: readonly string[]) => void) {
    this.dropHolder = dropHolder;
    this.sql = sql;
    this.messages = messages;
  }

  all(): (readonly [id: string, state: SocketState])[] {
    const rows = this.sql.exec<{ id: string; data: string }>(`SELECT id, data FROM ${sockets} ORDER BY id`).toArray();
    return rows.map(({ id, data }) => [id, JSON.parse(data) as SocketState]);
  }

  stateOf(id: string): SocketState | undefined {
    const [row] = this.sql.exec<{ data: string }>(`SELECT data FROM ${sockets} AND id = ?`, id).toArray();
    return row && (JSON.parse(row.data) as SocketState);
  }

  /** The nodes that have claimed sockets. */
  nodes(): string[] {
    const select = `SELECT DISTINCT node FROM ${sockets} AND node != id`;
    return Array.from(this.sql.exec<{ node: string }>(select), ({ node }) => node);
  }

  idsAt(node: string): string[] {
    return Array.from(this.sql.exec<{ id: string }>(`SELECT id FROM ${sockets} AND node = ?`, node), ({ id }) => id);
  }

  nodeOf(id: string): string | undefined {
    return this.sql.exec<{ node: string }>(`SELECT node FROM ${sockets} AND id = ?`, id).toArray()[0]?.node;
  }

  /** The time by which a node must report its sockets, if it has to. */
  deadlineOf(node: string): number | undefined {
    const select = "SELECT until_ms FROM replicated_attendance WHERE node = ?";
    return this.sql.exec<{ until_ms: number }>(select, node).toArray()[0]?.until_ms;
  }

  put(id: string, state: SocketState, { clusterMs }: CommandContext): void {
    if (this.nodeOf(id) === undefined) this.expect(id, clusterMs + claimMs);
    const upsert =
      "INSERT INTO replicated_presence VALUES ('socket', ?, ?, ?) ON CONFLICT DO UPDATE SET data = excluded.data";
    this.sql.exec(upsert, id, id, JSON.stringify(state));
  }

  delete(id: string): void {
    this.sql.exec(`DELETE FROM ${sockets} AND id = ?`, id);
  }

  get<Name extends keyof Settings>(name: Name): Settings[Name] | null {
    const select = "SELECT data FROM replicated_presence WHERE topic = 'setting' AND id = ?";
    return JSON.parse(this.sql.exec<{ data: string }>(select, name).toArray()[0]?.data ?? "null") as Settings[Name];
  }

  set<Name extends keyof Settings>(name: Name, value: Settings[Name] | null): void {
    const data = JSON.stringify(value);
    if (data === JSON.stringify(this.get(name))) return;
    this.sql.exec("INSERT OR REPLACE INTO replicated_presence VALUES ('setting', ?, '', ?)", name, data);
  }

  send(deliveries: readonly Delivery[], context: CommandContext): void {
    const rows: string[] = [];
    for (const text of deliveries.map((delivery) => JSON.stringify(delivery))) {
      const fits = (rows.at(-1)?.length ?? Infinity) + text.length <= maxRowLength;
      rows.push(fits ? `${rows.pop()},${text}` : text);
    }
    for (const row of rows) this.messages.add("socket", "message", `[${row}]`, context);
  }

  /** Takes what `encodeReport` has made. */
  apply(command: ByteReader, context: CommandContext): void {
    const [node, present] = [command.text(), new Set(command.list(() => command.text()))];
    const move = "UPDATE replicated_presence SET node = ? WHERE topic = 'socket' AND id = ?";
    const missing = this.idsAt(node).filter((id) => !present.delete(id));
    this.forget(missing, context);
    for (const id of present) this.sql.exec(move, node, id);
    for (const one of [node, ...present]) this.sql.exec("DELETE FROM replicated_attendance WHERE node = ?", one);
  }

  nextTimerMs(): number | null {
    const next = "SELECT min(until_ms) AS next_ms FROM replicated_attendance";
    return this.sql.exec<{ next_ms: number | null }>(next).toArray()[0]?.next_ms ?? null;
  }

  timeHasCome(context: CommandContext): void {
    const late = "replicated_attendance WHERE until_ms <= ?";
    const select = `SELECT id FROM ${sockets} AND node IN (SELECT node FROM ${late})`;
    const ids = Array.from(this.sql.exec<{ id: string }>(select, context.clusterMs), ({ id }) => id);
    this.forget(ids, context);
    this.sql.exec(`DELETE FROM ${late}`, context.clusterMs);
  }

  /**
   * Removes sockets that neither their clients nor the class have closed. A plain object loses such sockets only in a
   * restart, which runs no handler. We run none either, because a class that cleans up after its last client would
   * erase its data.
   *
   * If the instance has met one of these sockets, it is dropped, because its fields can refer to that socket. Otherwise
   * it stays: after a deploy it can already be serving the clients that have returned.
   */
  forget(ids: readonly string[], context: CommandContext): void {
    if (ids.length === 0) return;
    // Their node may only be slow.
    this.send([[{ close: restarted }, [...ids]]], context);
    for (const id of ids) this.delete(id);
    this.dropHolder(ids);
  }

  /** Removes all sockets and the automatic response, as the restart of an ordinary Durable Object does. */
  restart(context: CommandContext): void {
    const ids = this.all().map(([id]) => id);
    this.forget(ids, context);
    this.set("autoResponse", null);
  }

  private expect(node: string, untilMs: number): void {
    this.sql.exec("INSERT OR REPLACE INTO replicated_attendance VALUES (?, ?)", node, untilMs);
  }
}

/** Lists all sockets that end at a node. */
export function encodeReport(node: string, ids: readonly string[]): Uint8Array<ArrayBuffer> {
  return new ByteWriter()
    .text(node)
    .list(ids, (writer, id) => writer.text(id))
    .finish();
}
