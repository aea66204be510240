/** Tests that the first code that comes to mind gets errors that name its mistakes. */

import { expect, test } from "vitest";
import { z } from "zod";
import { connect, type Fetch, type RaftError } from "../../src/client/index.ts";
import { TestWorker } from "../group/test-worker.ts";

const worker = new TestWorker();
const fetch: Fetch = (input, init) => worker.send(init.method ?? "GET", input, init);
const raft = connect("http://localhost:8787", { fetch });

test("the cursor of a reverse list needs `reverse`, to continue or to turn back", async () => {
  const orders = raft.collection("orders/", z.number(), { keyType: "number" });
  for (const id of [1, 2, 3]) await orders.put(id, id);
  const secondPage = async (first: { reverse?: boolean }, second: { reverse?: boolean }) => {
    const { cursor } = await orders.list({ ...first, pageSize: 2 });
    return (await orders.list({ ...second, cursor })).entries.map(({ key }) => key);
  };
  expect(await secondPage({ reverse: true }, { reverse: true })).toEqual([1]);
  expect(await secondPage({ reverse: true }, { reverse: false })).toEqual([3]);
  expect(await secondPage({}, {})).toEqual([3]);
  expect(await secondPage({}, { reverse: true })).toEqual([1]);
  await expect(secondPage({ reverse: true }, {})).rejects.toThrow("set reverse to true to continue, or to false");
});

const fieldsOf = (write: Promise<unknown>): Promise<unknown> =>
  write.catch((error: unknown) =>
    ((error as RaftError).facts["issues"] as { field: string }[]).map(({ field }) => field),
  );

test("`facts.issues` names each invalid field, for all combinations of valid and invalid ones", async () => {
  const schema = z.object({ user: z.string(), state: z.enum(["held"]), row: z.number(), tags: z.array(z.string()) });
  const seats = raft.collection("typed/", schema);
  const valid = { user: "ada", state: "held", row: 1, tags: ["a"] };
  const wrong = Object.entries({ user: 1, state: undefined, row: "1", tags: [true] });
  for (let mask = 1; mask < 16; mask += 1) {
    const chosen = wrong.filter((_, at) => (mask >> at) % 2 === 1);
    const value = { ...valid, ...Object.fromEntries(chosen) } as never;
    const expected = chosen.map(([name]) => (name === "tags" ? "tags[0]" : name));
    await seats.put("a", valid as never);
    expect(await fieldsOf(seats.put("a", value))).toEqual(expected);
    expect(await fieldsOf(seats.update("a", () => value))).toEqual(expected);
  }
});

test("`facts.issues` of an update omits the numbers that the schema itself parses from text", async () => {
  const parsed = z.string().transform(Number);
  const carts = raft.collection("carts/", z.object({ prices: z.array(parsed), name: z.string(), note: z.string() }));
  await carts.put("a", { prices: ["1"], name: "Ada", note: "" });
  const update = carts.update("a", (cart) => ({ prices: [...cart!.prices, 2], name: 7 }) as never);
  expect(await fieldsOf(update)).toEqual(["name", "note"]);
});
