/** Tests the encoding of snapshot pages and their answers, and the refusal of invalid bytes. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { MalformedError } from "../../../src/support/bytes/records.ts";
import { type Frame, FrameVersionError } from "../../../src/node/transport/frame.ts";
import {
  decodeSnapshotPage,
  decodePageAnswer,
  encodeSnapshotPage,
  encodePageAnswer,
  type PageAnswer,
  type SnapshotPage,
} from "../../../src/node/transport/snapshot-page.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { InstallSnapshot, Message } from "../../../src/raft/message.ts";

const snapshot = { index: 7, term: 2, timeMs: 99, configuration: simpleConfiguration(["n1", "n2"], ["n3"]) };
const message: InstallSnapshot = { type: "installSnapshot", from: "n1", to: "n2", term: 3, round: 4, snapshot };
const reply: Message = { type: "appendReply", from: "n2", to: "n1", term: 3, round: 4, index: 7, rejection: null };

function frame(from: string, to: string, messages: readonly Message[]): Frame {
  return { groupId: "f00d", from, to, storageId: "beef", incarnation: 5, toStorageId: "", messages };
}

const whole = fc.nat();
const part: fc.Arbitrary<SnapshotPage> = fc.record({
  message: fc.constant(message),
  cutId: fc.string(),
  sequence: whole,
  checksum: whole,
  page: fc.record({ bytes: fc.uint8Array({ maxLength: 50 }), done: fc.boolean() }),
});
const answer: fc.Arbitrary<PageAnswer> = fc.record({
  result: fc.constantFrom("staged", "installed", "refused", "corrupt"),
  sequence: whole,
  detail: fc.string(),
  messages: fc.constantFrom<readonly Message[]>([], [reply]),
});

describe("a page", () => {
  const sent = frame("n1", "n2", [message]);

  test("comes out as it went in", async () => {
    await fc.assert(
      fc.property(part, (given) => {
        expect(decodeSnapshotPage(encodeSnapshotPage(sent, given))).toEqual({ frame: sent, part: given });
      }),
    );
  });

  test("is refused when it is cut short, goes on, or is anything else", async () => {
    await fc.assert(
      fc.property(part, fc.nat(), (given, length) => {
        const bytes = encodeSnapshotPage(sent, given);
        expect(() => decodeSnapshotPage(bytes.slice(0, length % bytes.length))).toThrow(MalformedError);
        expect(() => decodeSnapshotPage(new Uint8Array([...bytes, 0]))).toThrow(MalformedError);
      }),
    );
  });

  test("that is spoilt in any byte is refused or read, and never breaks the reader", async () => {
    await fc.assert(
      fc.property(part, fc.nat(), fc.integer({ min: 1, max: 255 }), (given, at, change) => {
        const bytes = encodeSnapshotPage(sent, given);
        bytes[at % bytes.length]! ^= change;
        expect(["read", "MalformedError", "FrameVersionError"]).toContain(endOf(() => decodeSnapshotPage(bytes)));
      }),
      { numRuns: 1000 },
    );
  });

  test("of another version is distinguished from invalid bytes", async () => {
    const bytes = encodeSnapshotPage(sent, (await fc.sample(part, { numRuns: 1 }))[0]!);
    bytes[2] = 9;
    expect(() => decodeSnapshotPage(bytes)).toThrow(FrameVersionError);
  });

  test.each([
    ["no message", []],
    ["another message", [reply]],
    ["two messages", [message, message]],
  ] as const)("carries one message, that of its snapshot, and not %s", async (_, messages) => {
    const bytes = encodeSnapshotPage(frame("n1", "n2", messages), (await fc.sample(part, { numRuns: 1 }))[0]!);
    expect(() => decodeSnapshotPage(bytes)).toThrow(MalformedError);
  });
});

describe("an answer", () => {
  test("comes out as it went in", async () => {
    await fc.assert(
      fc.property(answer, (given) => {
        const sent = frame("n2", "n1", given.messages);
        expect(decodePageAnswer(encodePageAnswer(sent, given))).toEqual({ frame: sent, answer: given });
      }),
    );
  });

  test("is refused when it is cut short or goes on", async () => {
    await fc.assert(
      fc.property(answer, fc.nat(), (given, length) => {
        const bytes = encodePageAnswer(frame("n2", "n1", given.messages), given);
        expect(() => decodePageAnswer(bytes.slice(0, length % bytes.length))).toThrow(MalformedError);
        expect(() => decodePageAnswer(new Uint8Array([...bytes, 0]))).toThrow(MalformedError);
      }),
    );
  });
});

function endOf(read: () => unknown): string {
  try {
    read();
    return "read";
  } catch (error) {
    return error instanceof Error ? error.name : String(error);
  }
}
