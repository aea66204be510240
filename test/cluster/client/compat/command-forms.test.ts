/** Tests how commands with an origin reach a group that does not know origins yet. */

import { expect, test } from "vitest";
import { ApiError } from "../../../../src/cluster/base/errors.ts";
import type { Send } from "../../../../src/cluster/client/batch-rounds.ts";
import { sendWithFallbacks } from "../../../../src/cluster/client/compat/command-forms.ts";
import { decodeCommand, encodeCommand, withOrigin } from "../../../../src/kv/command-codec.ts";
import type { Origin } from "../../../../src/kv/model.ts";
import { encodeResult } from "../../../../src/kv/result-codec.ts";
import { elapse, useVirtualTime } from "../../virtual-time.ts";

useVirtualTime();

const named: Origin = { author: "ann", quota: null };
const limited: Origin = { author: "ann", quota: { prefixes: [], maxKeys: 1, maxBytes: 0 } };
const commands = ["1", "2"].map((id) => {
  return encodeCommand({ body: { kind: "leaseGrant", id, ttlMs: 1000 }, idempotency: null });
});
const opening = encodeCommand({ body: { kind: "sessionOpen", ttlMs: 1000 }, idempotency: null });
const position = { node: "n1", term: "1", index: "7", leader: "n1", generation: 0 };

function sendWithOrigin(origin: Origin, plain: readonly Uint8Array[], timeoutMs: number, send: Send) {
  const forms = {
    commands: plain.map((one) => withOrigin(one, origin)),
    areLines: false,
    unnamed: { commands: plain, origin },
  };
  return sendWithFallbacks(forms, timeoutMs, send);
}

/** A group that knows origins from a certain time on. Returns the authors of the commands that took effect. */
function groupFrom(knownAtMs: number): { send: Send; authors: (string | undefined)[] } {
  const authors: (string | undefined)[] = [];
  const send: Send = async (sent) =>
    sent.map((command) => {
      const author = decodeCommand(command)?.origin?.author;
      const isRefused = author !== undefined && Date.now() < knownAtMs;
      if (!isRefused) authors.push(author);
      const body = isRefused
        ? encodeResult({ status: "refused", revision: 1, refusal: { reason: "malformed" } })
        : encodeResult({ status: "revoked", revision: 1 });
      return { body, position, ambiguous: false };
    });
  return { send, authors };
}

test("commands have their origin", async () => {
  const { send, authors } = groupFrom(0);
  await sendWithOrigin(limited, commands, 1000, send);
  expect(authors).toEqual(["ann", "ann"]);
});

test("without a quota they are sent again without it", async () => {
  const { send, authors } = groupFrom(Number.POSITIVE_INFINITY);
  const { value, elapsedMs } = await elapse(sendWithOrigin(named, commands, 1000, send));
  expect(authors).toEqual([undefined, undefined]);
  expect(value.map((answer) => answer instanceof ApiError)).toEqual([false, false]);
  expect(elapsedMs).toBe(0);
});

test("with a quota they wait until the group can check them", async () => {
  const { send, authors } = groupFrom(Date.now() + 300);
  await elapse(sendWithOrigin(limited, commands, 1000, send));
  expect(authors).toEqual(["ann", "ann"]);
});

test("a new session waits until the group can bind it to its author", async () => {
  const { send, authors } = groupFrom(Date.now() + 300);
  await elapse(sendWithOrigin(named, [opening], 1000, send));
  expect(authors).toEqual(["ann"]);
});

test("with a quota they never take effect unchecked", async () => {
  const { send, authors } = groupFrom(Number.POSITIVE_INFINITY);
  const { value, elapsedMs } = await elapse(sendWithOrigin(limited, commands, 1000, send));
  expect(authors).toEqual([]);
  expect(value).toEqual([expect.objectContaining({ code: "unavailable" }), expect.anything()]);
  expect(elapsedMs).toBe(1000);
});
