/** Tests that the server's errors about a field name it as the caller has written it. */

import { expect, test } from "vitest";
import { connect, type Fetch, RaftError } from "../../../src/client/index.ts";
import { maxKeyBytes } from "../../../src/store/model/limits.ts";
import { TestWorker } from "../../group/test-worker.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect({ fetch });
const put = (more: object): never => ({ put: { key: "a", value: "1", ...more } }) as never;
const keyRule = `invalid_key: A key must be 1 to ${maxKeyBytes} bytes long.`;
const longKey = "k".repeat(maxKeyBytes + 1);
const typeRule = "must be at most 256 ASCII characters.";

test.each<[string, () => Promise<unknown>]>([
  [keyRule, () => raft.put(longKey, "1")],
  [keyRule, () => raft.getMany([longKey])],
  [keyRule, () => raft.transaction((tx) => void tx.put(longKey, "1"))],
  [`invalid_body: \`contentType\` ${typeRule}`, () => raft.put("a", "1", { contentType: "é" })],
  [
    `invalid_body: \`contentType\` ${typeRule}`,
    () => raft.transaction((tx) => void tx.put("a", "1", { contentType: "é" })),
  ],
  [`invalid_body: Line 1.put.contentType ${typeRule}`, () => raft.batch([put({ contentType: "é" })])],
  ["invalid_body: `ttlMs` can't be combined with keepLease.", () => raft.put("a", "1", { ttlMs: 5, keepLease: true })],
  ["invalid_body: `expiresAt` is in the past.", () => raft.put("a", "1", { expiresAt: new Date(5) })],
  [
    "invalid_body: failure[0].txn.success[0].put.ttlMs can't be combined with keepLease.",
    () => raft.txn({ failure: [{ txn: { success: [put({ ttlMs: 5, keepLease: true })] } }] }),
  ],
  [
    "invalid_body: if[0].target must be one of value, version, createRevision, modRevision, lease.",
    () => raft.txn({ if: [{ key: "a", target: "size", to: 1 } as never] }),
  ],
  [
    "invalid_body: success[0].put has an unknown field timeToLive: use key, keyEncoding, ",
    () => raft.txn({ success: [put({ timeToLive: 5 })] }),
  ],
  [
    "too_large: success[0].put.value must be at most 1048576 bytes long.",
    () => raft.txn({ success: [put({ value: "x".repeat(2 ** 20 + 1) })] }),
  ],
  ["invalid_body: to must differ from key, unless revision is given.", () => raft.copy("a", "a")],
])("%s", async (message, call) => {
  const error = (await call().catch((error_: unknown) => error_)) as RaftError;
  expect(error).toBeInstanceOf(RaftError);
  expect(error.message.slice(0, message.length)).toBe(message);
  expect(error.facts).toStrictEqual({});
});

test("a message without terms stays as it is, and a wrong key still has its code", async () => {
  const refusing = (message: string): Promise<unknown> => {
    const error = { code: "invalid_body", message, ambiguous: false };
    return connect({ fetch: async () => Response.json({ error }, { status: 400 }) }).put("a", "1");
  };
  await expect(refusing("then[0].put.expires_at is in the past.")).rejects.toThrow(
    "invalid_body: then[0].put.expires_at is in the past.",
  );
  await expect(refusing("then[0].put.key must be 1 to 2048 bytes long.")).rejects.toThrow(keyRule);
});
