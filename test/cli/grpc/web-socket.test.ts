/** Tests how the proxy reads frames, and what it does when its client does not read. */

import { Duplex } from "node:stream";
import * as fc from "fast-check";
import { afterEach, expect, test, vi } from "vitest";
import { maxUnreadBytes, StoreSocket } from "../../../src/cli/grpc/web-socket.ts";
import { serverFrame } from "./fake-store.ts";
import { Buffer } from "./node-buffer.ts";

function open(): { readonly socket: StoreSocket; readonly connection: Duplex; readonly opcodes: number[] } {
  const opcodes: number[] = [];
  const connection = new Duplex({
    read: () => {},
    write: (frame: Buffer, _, done) => {
      opcodes.push(frame[0]! & 0x0f);
      done();
    },
  });
  return { socket: new StoreSocket(connection, Buffer.alloc(0), new AbortController().signal), connection, opcodes };
}

afterEach(() => void vi.useRealTimers());

test("messages arrive whole, however frames and chunks divide them", async () => {
  const texts = fc.array(
    fc.constantFrom(0, 1, 62, 63, 64, 32_767, 32_768, 70_000).map((length) => "é".repeat(length)),
    { maxLength: 5 },
  );
  await fc.assert(
    fc.asyncProperty(texts, fc.nat(3), fc.array(fc.nat(12)), async (sent, cut, chunkSizes) => {
      const { socket, connection } = open();
      const frames = sent
        .map((text) => Buffer.from(text))
        .flatMap((bytes) => {
          if (cut === 0) return [serverFrame(0x81, bytes)];
          return [
            serverFrame(0x01, bytes.subarray(0, cut)),
            serverFrame(0x89, Buffer.of(1)),
            serverFrame(0x80, bytes.subarray(cut)),
          ];
        });
      let rest = Buffer.concat([...frames, serverFrame(0x88, Buffer.alloc(0))]);
      for (const size of [...chunkSizes, rest.length]) {
        connection.push(rest.subarray(0, size));
        rest = rest.subarray(size);
      }
      const received: string[] = [];
      for await (const text of socket.texts) received.push(text);
      expect(received).toEqual(sent);
    }),
  );
});

test("a client that falls behind gets its messages without a gap, and then the end", async () => {
  const { socket, connection } = open();
  for (let index = 0; index < 12; index += 1) {
    connection.push(serverFrame(0x81, Buffer.alloc(maxUnreadBytes / 8, 65 + index)));
  }
  await vi.waitFor(() => expect(connection.destroyed).toBe(true));
  let firsts = "";
  for await (const text of socket.texts) firsts += text[0];
  expect(firsts).toBe("ABCDEFGHI");
});

test("a connection that stays silent after a ping is closed", () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  const { connection, opcodes } = open();
  vi.advanceTimersByTime(20_000);
  connection.emit("data", serverFrame(0x8a, Buffer.alloc(0)));
  vi.advanceTimersByTime(20_000);
  expect(connection.destroyed).toBe(false);
  vi.advanceTimersByTime(20_000);
  expect([connection.destroyed, opcodes]).toEqual([true, [9, 9, 8]]);
});
