/** Tests how far the responses of a stream run ahead of the connection. */

import { expect, test } from "vitest";
import { aheadBytes, writeAhead } from "../../../src/cli/grpc/write-ahead.ts";
import { Buffer } from "./node-buffer.ts";

test("short responses are handed over together and in order, and a connection that stalls stops their sender", () => {
  const handedOver: number[] = [];
  const unwritten: (() => void)[] = [];
  const connection = {
    sendMetadata: () => {},
    sendMessage: (message: Buffer, onWritten: () => void) => {
      handedOver.push(message[0]!);
      unwritten.push(onWritten);
    },
  };
  const call = writeAhead({ responseStream: true } as never, connection as never);
  const sendFrom = (index: number): void =>
    call.sendMessage(Buffer.alloc(aheadBytes / 4, index), () => sendFrom(index + 1));
  sendFrom(0);
  expect(handedOver).toEqual([0, 1, 2, 3]);
  for (const onWritten of unwritten.splice(0)) onWritten();
  expect(handedOver).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
});
