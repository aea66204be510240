/** Tests connections over WebSockets: unread data, stored resumptions and close codes. */

import { beforeEach, describe, expect, test } from "vitest";
import { Pacer } from "../../../src/node/streams/pacer.ts";
import {
  maxKeptBytes,
  type OutletSocket,
  requestKept,
  type SocketCredit,
  SocketOutlet,
} from "../../../src/node/streams/socket-outlet.ts";
import { SocketRoom } from "../../../src/node/streams/socket-room.ts";

class TestSocket implements OutletSocket {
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
const room = new SocketRoom(clock, new Pacer(clock));

let socket: TestSocket;
let credit: SocketCredit;
/** When the platform answered a ping last. */
let lastPingMs: number | null;
let gone: number;

beforeEach(() => {
  socket = new TestSocket();
  credit = { bytes: 0 };
  lastPingMs = null;
  gone = 0;
});

function connect(): SocketOutlet {
  return new SocketOutlet(socket, () => lastPingMs, { credit, room, onGone: () => void (gone += 1) });
}

const request = Uint8Array.of(1, 2, 3);

describe("pending", () => {
  test("is all that was sent, as long as there was no ping, in bytes", () => {
    const outlet = connect();
    outlet.write("äöü");
    outlet.write(new Uint8Array(10));
    expect(outlet.pendingBytes).toBe(16);
    expect(socket.sent).toEqual(["äöü", new Uint8Array(10)]);
  });

  test("is what was sent since the last ping but one: to that one the client has had its answer", () => {
    const outlet = connect();
    const send = (bytes: number): void => outlet.write(new Uint8Array(bytes));
    send(1);
    lastPingMs = 100;
    // The answer to this ping follows the sent messages, but they may not have arrived yet.
    expect(outlet.pendingBytes).toBe(1);
    send(20);
    expect(outlet.pendingBytes).toBe(21);
    lastPingMs = 200;
    expect(outlet.pendingBytes).toBe(20);
    send(300);
    lastPingMs = 300;
    expect(outlet.pendingBytes).toBe(300);
    lastPingMs = 400;
    expect(outlet.pendingBytes).toBe(0);
  });

  test("is known by another outlet of the same socket, when the node was out of memory", () => {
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

describe("the credit of a client that never sends a ping", () => {
  const send = (outlet: SocketOutlet, bytes: number): void => outlet.write(new Uint8Array(bytes));

  test("is shared by all sockets of the node, and returns when one closes", () => {
    credit.bytes = 100;
    const [one, other] = [connect(), connect()];
    send(one, 70);
    send(other, 70);
    expect([one.pendingBytes, other.pendingBytes]).toEqual([0, 40]);
    one.end();
    send(other, 60);
    expect([other.pendingBytes, credit.bytes]).toEqual([40, 10]);
  });

  test("ends with its second ping, which proves that it reads", () => {
    credit.bytes = 100;
    const outlet = connect();
    send(outlet, 70);
    lastPingMs = 100;
    expect([outlet.pendingBytes, credit.bytes]).toEqual([0, 30]);
    send(outlet, 20);
    expect(outlet.pendingBytes).toBe(20);
    lastPingMs = 200;
    expect([outlet.pendingBytes, credit.bytes]).toEqual([20, 100]);
  });
});

describe("how a stream goes on", () => {
  test("is kept with the socket, until it is closed", () => {
    const outlet = connect();
    expect(requestKept(socket)).toBeNull();
    outlet.keep(request);
    expect(requestKept(socket)).toEqual(request);
    outlet.end();
    expect([requestKept(socket), socket.closed]).toEqual([null, [1000]]);
    outlet.keep(request);
    expect(requestKept(socket)).toBeNull();
  });

  test("is stored alone, if it is a part of a larger buffer", () => {
    connect().keep(new Uint8Array(50_000).subarray(0, 3));
    expect(requestKept(socket)?.buffer.byteLength).toBe(3);
  });

  test("must not be too long to be kept", async () => {
    const outlet = connect();
    outlet.keep(new Uint8Array(maxKeptBytes));
    expect(socket.closed).toEqual([]);
    outlet.keep(new Uint8Array(maxKeptBytes + 1));
    // The failure does not interrupt the current write.
    expect([socket.closed, gone]).toEqual([[1009], 0]);
    await Promise.resolve();
    expect(gone).toBe(1);
  });
});

describe("a socket", () => {
  test("is closed once, with the code that says why", () => {
    const outlet = connect();
    outlet.breakOff();
    outlet.end();
    outlet.write("late");
    expect([socket.closed, socket.sent]).toEqual([[1012], []]);
  });

  test("that has failed is reported, but not in the middle of a write", async () => {
    const outlet = connect();
    socket.broken = true;
    outlet.write("one");
    outlet.write("two");
    expect(gone).toBe(0);
    await Promise.resolve();
    expect(gone).toBe(1);
    outlet.breakOff();
  });
});

describe("pings that the node has not seen", () => {
  function sendToPingingClient(): SocketOutlet {
    lastPingMs = Date.now();
    const outlet = connect();
    outlet.write(new Uint8Array(3_000_000));
    outlet.keep(request);
    return outlet;
  }

  test("do not stall a client after a pause, also after hibernation", () => {
    const outlet = sendToPingingClient();
    lastPingMs = Date.now() + 30_000;
    expect([outlet.pendingBytes, connect().pendingBytes]).toEqual([0, 0]);
  });

  test("are not assumed for a ping that crosses the data", () => {
    const beforeMs = Date.now();
    const outlet = sendToPingingClient();
    lastPingMs = beforeMs - 1;
    expect(outlet.pendingBytes).toBe(3_000_000);
  });
});
