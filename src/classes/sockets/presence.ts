/**
 * Tracks the clients that are connected to each node of an object.
 *
 * A client's WebSocket ends at the nearest node, but a method on the leader should be able to list the clients of a
 * topic that were connected with `present`. So each node proposes the changes of those connections as an `Attendance`
 * (`PresenceReporter`), and `apply` stores them in a replicated table. It also sends the topic a message that they have
 * joined or left. A node that crashes reports nothing, so its connections expire unless it keeps reporting.
 */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { type LiveRequest, undeclared } from "./live-request.ts";
import type { Messages } from "./messages.ts";
import type { CommandContext, Part } from "../base/parts.ts";

/** A connection, as the methods of the object and other connections see it. */
export interface Connection<Data = unknown> {
  /** The same after the connection was lost and has come back. */
  readonly id: string;
  /** What the Worker has passed to `connect()`: its `data` in `onMessage`, and its `present` in `connected()`. */
  readonly data: Data;
}

/** A connection in one of its topics. */
export interface Presence {
  readonly topic: string;
  readonly id: string;
  /** JSON. */
  readonly data: string;
}

/** What a node says about the connections that end there. */
export interface Attendance {
  readonly node: string;
  readonly joined: readonly Presence[];
  readonly left: readonly Pick<Presence, "topic" | "id">[];
}

/** A node that says nothing for this long has lost its connections. */
export const attendanceMs = 15_000;
/** The most connections of lost nodes that one command removes, so that calls come in between. */
const leavingPerCommand = 100;

/**
 * The most bytes that all listed connections of an object may take. The limit exists because each node holds its own
 * connections in memory for a report, and a client can get the whole list in one message.
 */
export const maxPresenceBytes = 4_000_000;
const rowBytes = 100;

const encoder = new TextEncoder();

/**
 * Precedes the JSON that a program has declared public, because rows and messages of 0.9.0 have the private data of their
 * connections. The mark is white space, so that it can stay in a message.
 */
const publicMark = " ";
/** All connections of a message come from one report, so the first one stands for all. */
const publicList = new RegExp(`^\\[\\{"id":"[^"]*","data":${publicMark}`);

/** Returns the rows that list a connection. */
export function presencesOf({ id, topics, shown }: LiveRequest): Presence[] {
  return shown === null ? [] : topics.map((topic) => ({ topic, id, data: publicMark + shown }));
}

/** What a connection counts towards `maxPresenceBytes`. */
export function presenceBytesOf({ topics, shown }: LiveRequest): number {
  if (shown === null) return 0;
  return (
    topics.length * (rowBytes + encoder.encode(publicMark + shown).length) + encoder.encode(topics.join("")).length
  );
}

/** Returns the body of a `joined` message as clients may see it. */
export function publicJoined(body: string): string {
  if (publicList.test(body)) return body;
  return listJson((JSON.parse(body) as Connection[]).map(({ id }) => ({ id, data: undeclared })));
}

type PresenceRow = { topic: string; id: string; node: string; data: string };

export class PresentConnections implements Part {
  private readonly sql: Sql;
  private readonly messages: Messages;

  constructor(sql: Sql, messages: Messages) {
    this.sql = sql;
    this.messages = messages;
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_presence (topic TEXT NOT NULL, id TEXT NOT NULL, node TEXT NOT NULL,
      data TEXT NOT NULL, PRIMARY KEY (topic, id)) WITHOUT ROWID`);
    sql.exec("CREATE INDEX IF NOT EXISTS replicated_presence_node ON replicated_presence (node)");
    sql.exec(`CREATE TABLE IF NOT EXISTS replicated_attendance (node TEXT PRIMARY KEY, until_ms INTEGER NOT NULL)
      WITHOUT ROWID`);
  }

  in(topic: string): Connection[] {
    return JSON.parse(this.jsonOf(topic)) as Connection[];
  }

  jsonOf(topic: string): string {
    const select = "SELECT id, data FROM replicated_presence WHERE topic = ? ORDER BY id";
    const rows = this.sql.exec<{ id: string; data: string }>(select, topic).toArray();
    return listJson(rows.map(({ id, data }) => ({ id, data: data.startsWith(publicMark) ? data : undeclared })));
  }

  /** The sum of `presenceBytesOf` for the connections of all nodes. */
  totalBytes(): number {
    const select = "SELECT total(? + octet_length(topic) + octet_length(data)) AS bytes FROM replicated_presence";
    return this.sql.exec<{ bytes: number }>(select, rowBytes).toArray()[0]?.bytes ?? 0;
  }

  /** The connections of a node, as far as the object knows. */
  of(node: string): Presence[] {
    const select = "SELECT topic, id, data FROM replicated_presence WHERE node = ?";
    return this.sql.exec<{ topic: string; id: string; data: string }>(select, node).toArray();
  }

  has(topic: string, id: string): boolean {
    return this.find(topic, id) !== undefined;
  }

  apply(command: ByteReader, context: CommandContext): void {
    const { node, joined, left } = decodeAttendance(command);
    this.tell(
      "joined",
      joined.filter((presence) => this.join(presence, node)),
      context,
    );
    // A connection may have come back at another node.
    this.leave(
      left.filter(({ topic, id }) => this.find(topic, id)?.node === node),
      context,
    );
    const isAlone =
      this.sql.exec("SELECT 1 FROM replicated_presence WHERE node = ? LIMIT 1", node).toArray().length === 0;
    if (isAlone) this.sql.exec("DELETE FROM replicated_attendance WHERE node = ?", node);
    else {
      const untilMs = context.clusterMs + attendanceMs;
      this.sql.exec("INSERT OR REPLACE INTO replicated_attendance VALUES (?, ?)", node, untilMs);
    }
  }

  nextTimerMs(): number | null {
    const next = "SELECT min(until_ms) AS next_ms FROM replicated_attendance";
    return this.sql.exec<{ next_ms: number | null }>(next).toArray()[0]?.next_ms ?? null;
  }

  /** Lets the connections of lost nodes leave. */
  timeHasCome(context: CommandContext): void {
    const { sql } = this;
    const lost = `SELECT node FROM replicated_attendance WHERE until_ms <= ?`;
    const gone = sql
      .exec<PresenceRow>(
        `SELECT * FROM replicated_presence WHERE node IN (${lost}) ORDER BY node, topic, id LIMIT ?`,
        context.clusterMs,
        leavingPerCommand,
      )
      .toArray();
    this.leave(gone, context);
    if (gone.length === leavingPerCommand) return;
    sql.exec("DELETE FROM replicated_attendance WHERE until_ms <= ?", context.clusterMs);
  }

  private find(topic: string, id: string): PresenceRow | undefined {
    const select = "SELECT * FROM replicated_presence WHERE topic = ? AND id = ?";
    return this.sql.exec<PresenceRow>(select, topic, id).toArray()[0];
  }

  /** Returns false for a connection that only comes back at another node, which is not announced. */
  private join({ topic, id, data }: Presence, node: string): boolean {
    const before = this.find(topic, id);
    if (before?.node !== node || before.data !== data) {
      this.sql.exec("INSERT OR REPLACE INTO replicated_presence VALUES (?, ?, ?, ?)", topic, id, node, data);
    }
    return before?.data !== data;
  }

  private leave(left: Attendance["left"], context: CommandContext): void {
    for (const { topic, id } of left) {
      this.sql.exec("DELETE FROM replicated_presence WHERE topic = ? AND id = ?", topic, id);
    }
    this.tell("left", left, context);
  }

  /** Sends each topic one message, however many have come or gone. */
  private tell(event: "joined" | "left", all: readonly Partial<Presence>[], context: CommandContext): void {
    const topics = Map.groupBy(all, ({ topic = "" }) => topic);
    for (const [topic, connections] of topics) this.messages.add(topic, event, listJson(connections), context);
  }
}

function listJson(connections: readonly Partial<Presence>[]): string {
  const bodies = connections.map(
    ({ id, data }) => `{"id":${JSON.stringify(id)}${data === undefined ? "" : `,"data":${data}`}}`,
  );
  return `[${bodies.join(",")}]`;
}

export function encodeAttendance({ node, joined, left }: Attendance): Uint8Array<ArrayBuffer> {
  return new ByteWriter()
    .text(node)
    .list(joined, (writer, { topic, id, data }) => writer.text(topic).text(id).text(data))
    .list(left, (writer, { topic, id }) => writer.text(topic).text(id))
    .finish();
}

function decodeAttendance(reader: ByteReader): Attendance {
  const node = reader.text();
  const joined = reader.list(() => ({ topic: reader.text(), id: reader.text(), data: reader.text() }));
  const left = reader.list(() => ({ topic: reader.text(), id: reader.text() }));
  reader.end();
  return { node, joined, left };
}
