/** Tests connections over WebSockets: unread data, stored resumptions and close codes. */

import { beforeEach, describe, expect, test } from "vitest";
import { Pacer } from "../../../src/node/streams/pacer.ts";
import {
  maxKeptBytes,
  type HibernatableSocket,
  requestKept,
  SocketConnection,
} from "../../../src/node/streams/socket-connection.ts";
import { SocketDrain } from "../../../src/node/streams/socket-drain.ts";
import { congestedBytes, UnreadBytes } from "../../../src/node/streams/unread-bytes.ts";
import { streamEnds } from "../../../src/node/protocol/stream.ts";
import { MemoryBudget } from "../../../src/support/memory/memory.ts";
import { withoutCredit } from "./without-credit.ts";

class TestSocket implements HibernatableSocket {
  readonly sent: (Uint8Array | string)[] = [];
  readonly closed: number[] = [];
  attachment: unknown = null;
  broken = false;

  send(message: Uint8Array | string): void {
    if (this.broken) throw new TypeError("Can't call WebSocket send() after close().");
    this.sent.push(message);
  }

  close(code: number): void {
    if (this.broken) throw new TypeError("Can't call WebSocket close() after close().");
    this.closed.push(code);
  }

  serializeAttachment(attachment: unknown): void {
    this.attachment = structuredClone(attachment);
  }

  deserializeAttachment(): unknown {
    return this.attachment;
  }
}

const clock = { nowMs: () => 0, schedule: () => undefined };
const drain = new SocketDrain(clock, new Pacer(clock));

let socket: TestSocket;
/** When the platform answered a ping last. */
let lastPingMs: number | null;
let gone: number;

beforeEach(() => {
  socket = new TestSocket();
  lastPingMs = null;
  gone = 0;
});

function connect(): SocketConnection {
  return new SocketConnection(socket, () => lastPingMs, {
    unread: withoutCredit(),
    drain,
    onGone: () => void (gone += 1),
  });
}

const request = Uint8Array.of(1, 2, 3);

describe("pending", () => {
  test("is all that was sent, as long as there was no ping, in bytes", () => {
    const connection = connect();
    connection.write("äöü");
    connection.write(new Uint8Array(10));
    expect(connection.pendingBytes).toBe(16);
    expect(socket.sent).toEqual(["äöü", new Uint8Array(10)]);
  });

  test("is what was sent since the last ping but one: to that one the client has had its answer", () => {
    const connection = connect();
    const send = (bytes: number): void => connection.write(new Uint8Array(bytes));
    send(1);
    lastPingMs = 100;
    // The answer to this ping follows the sent messages, but they may not have arrived yet.
    expect(connection.pendingBytes).toBe(1);
    send(20);
    expect(connection.pendingBytes).toBe(21);
    lastPingMs = 200;
    expect(connection.pendingBytes).toBe(20);
    send(300);
    lastPingMs = 300;
    expect(connection.pendingBytes).toBe(300);
    lastPingMs = 400;
    expect(connection.pendingBytes).toBe(0);
  });

  test("is known by another connection of the same socket, when the node was out of memory", () => {
    const before = connect();
    before.write(new Uint8Array(10));
    lastPingMs = 100;
    before.write(new Uint8Array(5));
    before.keep(request);
    const after = connect();
    expect(after.pendingBytes).toBe(15);
    lastPingMs = 200;
    expect(after.pendingBytes).toBe(5);
  });
});

describe("in the memory of an isolate", () => {
  const kibi = 1024;
  const send = (connection: SocketConnection, kibibytes: number): void =>
    connection.write(new Uint8Array(kibibytes * kibi));
  let budget: MemoryBudget;
  /** Each at another object. Together they may leave 1,000 KiB unread, 800 of them on credit. */
  const connectAnother = (lastPing = () => lastPingMs): SocketConnection =>
    new SocketConnection(new TestSocket(), lastPing, {
      unread: new UnreadBytes("o", undefined, budget),
      drain,
      onGone() {},
    });
  beforeEach(() => {
    budget = new MemoryBudget(2000 * kibi);
  });

  test("clients that never send a ping share a credit, which returns when one closes", () => {
    const [one, other] = [connectAnother(), connectAnother()];
    send(one, 700);
    send(other, 200);
    expect([one.pendingBytes, other.pendingBytes]).toEqual([0, 100 * kibi]);
    one.end();
    send(other, 500);
    expect([other.pendingBytes, budget.usedBytes("unread")]).toEqual([100 * kibi, 700 * kibi]);
  });

  test("the credit ends with the second ping, which proves that the client reads", () => {
    const connection = connectAnother();
    send(connection, 700);
    lastPingMs = 100;
    send(connection, 200);
    expect([connection.pendingBytes, budget.usedBytes("unread")]).toEqual([200 * kibi, 900 * kibi]);
    lastPingMs = 200;
    expect([connection.pendingBytes, budget.usedBytes("unread")]).toEqual([200 * kibi, 200 * kibi]);
  });

  test("clients that do not read stop each other, then new ones, and last those that send pings", () => {
    const [deaf, fresh, reader] = [connectAnother(), connectAnother(), connectAnother(() => 1)];
    send(deaf, 1000);
    for (const connection of [fresh, reader]) send(connection, 1);
    expect([deaf, fresh, reader].map(({ pendingBytes }) => pendingBytes)).toEqual([congestedBytes, kibi, kibi]);
    send(deaf, 300);
    expect([deaf, fresh, reader].map(({ pendingBytes }) => pendingBytes)).toEqual([
      congestedBytes,
      congestedBytes,
      kibi,
    ]);
    deaf.release();
    expect(fresh.pendingBytes).toBe(kibi);
  });

  test("what a client has not read still counts when it is closed as slow", () => {
    const connection = connectAnother();
    send(connection, 1000);
    connection.close(streamEnds.slow, "");
    expect(budget.usedBytes("unread")).toBe(1000 * kibi);
  });
});

describe("how a stream goes on", () => {
  test("is kept with the socket, until it is closed", () => {
    const connection = connect();
    expect(requestKept(socket)).toBeNull();
    connection.keep(request);
    expect(requestKept(socket)).toEqual(request);
    connection.end();
    expect([requestKept(socket), socket.closed]).toEqual([null, [1000]]);
    connection.keep(request);
    expect(requestKept(socket)).toBeNull();
  });

  test("is stored alone, if it is a part of a larger buffer", () => {
    connect().keep(new Uint8Array(50_000).subarray(0, 3));
    expect(requestKept(socket)?.buffer.byteLength).toBe(3);
  });

  test("must not be too long to be kept", async () => {
    const connection = connect();
    connection.keep(new Uint8Array(maxKeptBytes));
    expect(socket.closed).toEqual([]);
    connection.keep(new Uint8Array(maxKeptBytes + 1));
    // The failure does not interrupt the current write.
    expect([socket.closed, gone]).toEqual([[1009], 0]);
    await Promise.resolve();
    expect(gone).toBe(1);
  });
});

describe("a socket", () => {
  test("is closed once, with the code that says why", () => {
    const connection = connect();
    connection.breakOff();
    connection.end();
    connection.write("late");
    expect([socket.closed, socket.sent]).toEqual([[1012], []]);
  });

  test("that has failed is reported, but not in the middle of a write", async () => {
    const connection = connect();
    socket.broken = true;
    connection.write("one");
    connection.write("two");
    expect(gone).toBe(0);
    await Promise.resolve();
    expect(gone).toBe(1);
    connection.breakOff();
  });
});

describe("pings that the node has not seen", () => {
  function sendToPingingClient(): SocketConnection {
    lastPingMs = Date.now();
    const connection = connect();
    connection.write(new Uint8Array(3_000_000));
    connection.keep(request);
    return connection;
  }

  test("do not stall a client after a pause, also after hibernation", () => {
    const connection = sendToPingingClient();
    lastPingMs = Date.now() + 30_000;
    expect([connection.pendingBytes, connect().pendingBytes]).toEqual([0, 0]);
  });

  test("are not assumed for a ping that crosses the data", () => {
    const beforeMs = Date.now();
    const connection = sendToPingingClient();
    lastPingMs = beforeMs - 1;
    expect(connection.pendingBytes).toBe(3_000_000);
  });
});
