/** An argument may have its fields as getters of a class, or inherit them. */

import { afterEach, expect, test, vi } from "vitest";
import { connect, key, RaftAdmin, type RaftClient } from "../../src/client/index.ts";

type Shape = <const Fields extends object>(fields: Fields) => Fields;
type Call = (raft: RaftClient, as: Shape) => Promise<unknown>;

const inherited: Shape = (fields) => Object.create(fields) as typeof fields;
const getters: Shape = (fields) => {
  const prototype = { describe: () => "a method" };
  for (const [name, value] of Object.entries(fields)) {
    Object.defineProperty(prototype, name, { get: (): unknown => value });
  }
  return Object.create(prototype) as typeof fields;
};

const once = { idempotencyKey: "once" };
const calls: Readonly<Record<string, Call>> = {
  put: (raft, as) => raft.put("a", "1", as({ ifAbsent: true, ttlMs: 5, ...once })),
  putJson: (raft, as) => raft.putJson("a", 1, as({ ifRevision: 2, ...once })),
  take: (raft, as) => raft.take("a", as({ ifRevision: 2, ...once })),
  deleteMany: (raft, as) => raft.deleteMany(as({ start: "a", end: "b" }), as(once)),
  txn: (raft, as) => raft.txn(as({ if: [as(key("a").isAbsent())], success: [key("a").delete()] }), once),
  batch: (raft, as) => raft.batch([{ delete: as({ start: "a", end: "b" }) }], as(once)),
  restore: (raft, as) => new RaftAdmin(raft).restore(as({ into: "a", exact: true, dry_run: true })),
  createToken: (raft, as) =>
    new RaftAdmin(raft).createToken(as({ name: "a", role: "writer", prefixes: ["a/"], quotas: as({ keys: 1 }) })),
};

async function requestsOf(call: Call, as: Shape, stream: boolean): Promise<unknown[]> {
  const requests: unknown[] = [];
  vi.stubGlobal("WebSocket", EventTarget);
  vi.stubGlobal("fetch", async (input: string, { headers, body }: RequestInit) => {
    requests.push([input.replace(/timeout=\w+/, ""), headers, body]);
    return new Response(null, { status: 400 });
  });
  await expect(call(connect({ stream }), as)).rejects.toMatchObject({ code: "unexpected_response" });
  return requests;
}

afterEach(() => void vi.unstubAllGlobals());

test.each(Object.entries(calls))("%s sends the same request as for plain objects", async (_, call) => {
  const plain = await requestsOf(call, (fields) => fields, false);
  for (const as of [inherited, getters]) {
    for (const stream of [false, true]) expect(await requestsOf(call, as, stream)).toEqual(plain);
  }
});
