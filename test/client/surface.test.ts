/** Compares the methods of the client with those of the binding `Raft`: the compiler does it, for `npm run check`. */

import type { WorkerEntrypoint } from "cloudflare:workers";
import { expect, test } from "vitest";
import type { Raft } from "../../src/store/binding/entrypoint.ts";
import { connect, type RaftClient } from "../../src/client/index.ts";

type Method = Exclude<keyof Raft, keyof WorkerEntrypoint>;
/** These return objects of the platform, with the same methods. */
type Stream = "watch" | "observe";

/** Code that calls the binding can call the client in its place. */
const methods: Pick<Raft, Exclude<Method, Stream>> = connect();
const watch: Pick<Awaited<ReturnType<Raft["watch"]>>, "revision" | "next" | "close"> | null = null as Awaited<
  ReturnType<RaftClient["watch"]>
> | null;
const observer: Pick<Awaited<ReturnType<Raft["observe"]>>, "next" | "close"> | null = null as Awaited<
  ReturnType<RaftClient["observe"]>
> | null;

test("the client can take the place of the binding", () => {
  const names = ["get", "put", "txn", "lock"] as const satisfies readonly Method[];
  for (const name of names) expect(methods[name]).toBeInstanceOf(Function);
  expect([watch, observer]).toEqual([null, null]);
});
