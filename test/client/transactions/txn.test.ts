/** Tests the builder of transactions: what it sends, and the types of its results. */

import { expect, expectTypeOf, test } from "vitest";
import { connect, type ClientEntry, key } from "../../../src/client/index.ts";

/** A client whose transactions succeed with these results, and the bodies that it sends. */
function answering(...results: readonly object[]) {
  const sent: string[] = [];
  const fetch = async (_: string, { body }: RequestInit): Promise<Response> => {
    sent.push(body as string);
    return Response.json({ succeeded: true, results, revision: 7 });
  };
  return { raft: connect({ fetch }), sent };
}

test("a transaction has a result for each operation, in order and with its type", async () => {
  const write = { created: false, create_revision: 1, mod_revision: 7, version: 2 };
  const { raft, sent } = answering({ put: write }, { increment: { ...write, value: "3" } });
  const booked = await raft
    .txn()
    .if(key("seat").version.is(3), key("seat").value.isNot("taken"), key("closed").isAbsent())
    .then(key("seat").put("alice", { ttlMs: 1000 }))
    .then(key("sold").increment(2, { max: 100 }))
    .else(key("seat").get(), { delete: { prefix: "queue/" } })
    .commit();
  expect(sent).toEqual([
    '{"if":[{"key":"seat","target":"version","op":"=","to":3},{"key":"seat","target":"value","op":"!=","to":"taken"},' +
      '{"key":"closed","exists":false}],' +
      '"then":[{"put":{"ttl":"1000ms","key":"seat","value":"alice"}},{"increment":{"max":100,"key":"sold","by":2}}],' +
      '"else":[{"get":{"key":"seat"}},{"delete":{"prefix":"queue/"}}]}',
  ]);

  type Failure = Extract<typeof booked, { readonly succeeded: false }>["results"];
  expectTypeOf<Failure["length"]>().toEqualTypeOf<2>();
  expectTypeOf<Failure[0]["entries"]>().toEqualTypeOf<readonly ClientEntry[]>();
  expectTypeOf<Failure[1]["deleted"]>().toEqualTypeOf<number>();
  if (!booked.succeeded) throw new Error("the transaction succeeded");
  expect(booked.results.length satisfies 2).toBe(2);
  expect(booked.results[0].version satisfies number).toBe(2);
  expect(booked.results[1].value satisfies bigint).toBe(3n);
});

test("a list of operations gives a list of results", async () => {
  const { raft } = answering({ delete: { deleted: 1 } }, { delete: { deleted: 0 } });
  const deletions = ["a", "b"].map((name) => key(name).delete());
  const { results } = await raft
    .txn()
    .then(...deletions)
    .commit();
  expect(results.map(({ deleted }) => deleted)).toEqual([1, 0]);
});

test("a transaction that is awaited without commit() says so, here and in the compiler", async () => {
  const { raft, sent } = answering();
  // @ts-expect-error -- It is no promise.
  const begun: PromiseLike<unknown> = raft.txn().then(key("a").put("1"));
  await expect(Promise.resolve(begun)).rejects.toThrow("commit()");
  expect(sent).toEqual([]);
});

test("a condition compares a property with its own type", () => {
  // @ts-expect-error -- A version is a number.
  expect(key("a").version.isAbove("3")).toEqual({ key: "a", target: "version", op: ">", to: "3" });
});
