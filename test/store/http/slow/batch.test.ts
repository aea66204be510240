/** `POST /v1/batch`: one result per line, and no effect if a line is invalid. */

import { describe, expect, test } from "vitest";
import { failure, TestClient } from "../client.ts";
import { type Fault, faults, on } from "../../../group/faults.ts";
import { maxBatchOperations } from "../../../../src/store/http/routes/batch.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";

type Line = Record<string, Record<string, unknown>> & { readonly revision?: number };

function post(client: TestClient, body: string, headers: Record<string, string> = {}): Promise<Response> {
  return client.send("POST", "/v1/batch", { body, headers });
}

async function lines(response: Response): Promise<Line[]> {
  const text = await response.text();
  expect(text.endsWith("\n")).toBe(true);
  return text
    .slice(0, -1)
    .split("\n")
    .map((line) => JSON.parse(line) as Line);
}

const whole = "Each line must be one whole operation, without a comma.";
const put = (key: string, value = "1"): string => JSON.stringify({ put: { key, value } });

describe("a batch", () => {
  test("returns a result for each line, with one call for the writes and one for the reads", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/word", "one");
    const body = [
      put("a"),
      '{"increment":{"key":"word"}}',
      '{"get":{"key":"a"}}',
      '{"delete":{"key":"a"}}',
      put("b"),
    ].join("\n");
    const response = await post(client, body);
    expect([response.status, response.headers.get("content-type")]).toEqual([200, "application/x-ndjson"]);
    expect(await lines(response)).toMatchObject([
      { put: { key: "a", created: true, mod_revision: 3 }, revision: 3 },
      { error: { code: "not_a_number", ambiguous: false } },
      { get: { items: [{ key: "a", value: "1" }], count: 1 }, revision: 3 },
      { delete: { deleted: 1 }, revision: 4 },
      { put: { key: "b" }, revision: 5 },
    ]);
    expect(client.nodes.asked()).toEqual(["n1", "n1", "n1"]);
    expect(response.headers.get("x-raft-index")).toBe("6");
  });

  test("reads between its writes as if all were done in order", async () => {
    const get = '{"get":{"all":true,"count_only":true}}';
    const nested = '{"txn":{"if":[{"key":"a","exists":true}],"then":[{"get":{"key":"a"}}]}}';
    const remove = '{"delete":{"key":"a"}}';
    const answers = await lines(
      await post(new TestClient(), [get, nested, put("a"), nested, get, remove, get].join("\n")),
    );
    expect(answers).toMatchObject([
      { get: { count: 0 }, revision: 1 },
      { txn: { succeeded: false }, revision: 1 },
      { put: { created: true }, revision: 2 },
      { txn: { succeeded: true, results: [{ get: { count: 1 } }] }, revision: 2 },
      { get: { count: 1 }, revision: 2 },
      { delete: { deleted: 1 }, revision: 3 },
      { get: { count: 0 }, revision: 3 },
    ]);
  });

  test("reads no later write, even if all earlier ones are refused", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/b", "old");
    client.group.refusals = 1;
    const get = '{"get":{"key":"b"}}';
    expect(await lines(await post(client, [put("a"), get, put("b", "new"), get].join("\n")))).toMatchObject([
      { error: { code: "store_full" } },
      { get: { items: [{ value: "old" }] }, revision: 2 },
      { put: { created: false }, revision: 3 },
      { get: { items: [{ value: "new" }] }, revision: 3 },
    ]);
  });

  test("of reads alone adds nothing to the log", async () => {
    const client = new TestClient();
    const before = (await client.put("/v1/kv/a", "1")).headers.get("x-raft-index");
    const read = await post(client, '{"get":{"key":"a"}}\n{"get":{"all":true}}');
    expect(await lines(read)).toMatchObject([{ get: { count: 1 } }, { get: { count: 1 } }]);
    expect(read.headers.get("x-raft-index")).toBe(before);
  });

  test.each(["\n", "\r\n"])("accepts %j as line end, also after the last line", async (end) => {
    const response = await post(new TestClient(), [put("a"), put("b"), ""].join(end));
    expect(await lines(response)).toHaveLength(2);
  });

  test("divides the size limit among its writes, and refuses reads that no longer fit", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/large", "x".repeat(1024 * 1024));
    const get = '{"get":{"key":"large"}}';
    expect(await lines(await post(client, [get, get].join("\n")))).toMatchObject([
      { get: { count: 1 } },
      { get: { count: 1 } },
    ]);
    const swap = '{"put":{"key":"large","value":"small","previous":true}}';
    const many = await lines(await post(client, [swap, ...Array<string>(32).fill(get), put("a")].join("\n")));
    const codes = many.map((line) => line["error"]?.["code"]);
    const fitting = codes.slice(1, -1).filter((code) => code === undefined).length;
    expect(fitting).toBe(7);
    expect(codes).toEqual([
      "answer_too_large",
      ...Array<undefined>(fitting).fill(undefined),
      ...Array<string>(32 - fitting).fill("answer_too_large"),
      undefined,
    ]);
    expect(await (await client.get("/v1/kv/large")).text()).toHaveLength(1024 * 1024);
  });

  test("of a thousand lines is the largest", async () => {
    const client = new TestClient();
    const all = Array.from({ length: 1000 }, (_, number) => put(`key ${number}`));
    expect(await lines(await post(client, all.join("\n")))).toHaveLength(1000);
    const more = await post(client, [...all, put("more")].join("\n"));
    expect(await failure(more)).toEqual({ status: 413, code: "too_large", ambiguous: false });
    expect((await client.get("/v1/kv/more")).status).toBe(404);
  });

  test("with too many operations in all its lines is refused before any write", async () => {
    const client = new TestClient();
    const nested = `{"txn":{"then":[${Array<string>(125).fill('{"txn":{}}').join(",")}]}}`;
    const line = `{"txn":{"then":[${nested}],"else":[${nested}]}}`;
    const body = [put("a"), ...Array<string>(Math.ceil(maxBatchOperations / 253)).fill(line)].join("\n");
    expect(await failure(await post(client, body))).toEqual({ status: 413, code: "too_large", ambiguous: false });
    expect((await client.get("/v1/kv/a")).status).toBe(404);
  });

  test.each([
    ["with empty lines", `\n${put("a")}\n\n  \n${put("b")}\n\n`],
    ["with the line ends of Windows", `${put("a")}\r\n\r\n${put("b")}\r\n`],
    ["of two files with a byte order mark each", `\uFEFF${put("a")}\r\n\uFEFF${put("b")}\r\n`],
    ["with the line ends of old spreadsheets", `${put("a")}\r${put("b")}\r`],
  ])("%s has a result for each operation", async (_, body) => {
    const client = new TestClient();
    expect((await lines(await post(client, body))).map(({ put: { key } = {} }) => key)).toEqual(["a", "b"]);
  });

  test.each([
    ["", "invalid_body", "The body must have one or more lines of JSON."],
    ["\n", "invalid_body", "The body must have one or more lines of JSON."],
    [`${put("a")}\n{"put":`, "invalid_body", `Line 2 must be JSON. Unexpected end of JSON input. ${whole}`],
    [`{\n  "put":`, "invalid_body", `Line 1 must be JSON. ${parserMessage("{")}. ${whole}`],
    [`${put("a")},\n${put("b")}`, "invalid_body", `Line 1 must be JSON. ${parserMessage(`${put("a")},`)}. ${whole}`],
    [`${put("a")}\n\n7`, "invalid_body", "Line 3 must be a JSON object."],
    [`[\n${put("a")}\n]`, "invalid_body", "The body must have one operation per line, not a list."],
    [`${put("a")}${put("b")}`, "invalid_body", expect.stringContaining("--data-binary") as string],
    [`${put("a")}\n7`, "invalid_body", "Line 2 must be a JSON object."],
    [`${put("a")}\n{"put":{"key":"b"}}`, "invalid_body", "Line 2.put.value is required."],
    [`${put("a")}\n{}`, "invalid_body", "Line 2 must have exactly one of put, get, delete, increment, txn."],
    [
      `${put("a")}\n{"put":{"key":"b","value":"1","ttl":"x"}}`,
      "invalid_body",
      "Line 2.put.ttl must be a duration in ms, s, m, h or d, from 1ms to 9000000000s.",
    ],
  ])("%j is refused as a whole", async (body, code, message) => {
    const client = new TestClient();
    const response = await post(client, body);
    const { error } = await response.clone().json<{ error: { message: string } }>();
    expect(error.message).toEqual(message);
    expect(await failure(response)).toEqual({ status: 400, code, ambiguous: false });
    expect(client.nodes.calls).toEqual([]);
  });

  test("applies each line once under an Idempotency-Key", async () => {
    const client = new TestClient();
    const headers = { "idempotency-key": "batch 1" };
    const body = '{"increment":{"key":"n"}}\n{"increment":{"key":"n"}}\n';
    const first = await lines(await post(client, body, headers));
    expect(first).toMatchObject([{ increment: { value: "1" } }, { increment: { value: "2" } }]);
    expect(await lines(await post(client, body, headers))).toEqual(first);
    const other = await lines(await post(client, '{"increment":{"key":"n"}}\n{"delete":{"key":"n"}}', headers));
    expect(other).toMatchObject([{ increment: { value: "1" } }, { error: { code: "idempotency_key_reused" } }]);
    expect(await (await client.get("/v1/kv/n")).text()).toBe("2");
    const long = await post(client, body, { "idempotency-key": "x".repeat(252) });
    expect(await failure(long)).toMatchObject({ status: 400, code: "invalid_header" });
  });

  test("reports each line as ambiguous when the response is lost", async () => {
    const client = new TestClient();
    client.group.faults.set("n1", on(internalPath.proposeAll, faults.losing));
    const response = await post(client, `${put("a")}\n${put("b")}`);
    expect([response.status, await lines(response)]).toMatchObject([
      200,
      [{ error: { code: "unavailable", ambiguous: true } }, { error: { ambiguous: true } }],
    ]);
  });

  test.each([
    ["first", []],
    ["after a read", ['{"get":{"key":"a"}}']],
  ])("has no result for a read after a write with an unknown outcome that comes %s", async (_, before) => {
    const client = new TestClient();
    client.group.faults.set("n1", on(internalPath.proposeAll, faults.losing));
    const answers = await lines(await post(client, [...before, put("a"), '{"get":{"key":"a"}}'].join("\n")));
    expect(answers).toMatchObject([
      ...before.map(() => ({ get: { count: 0 } })),
      { error: { code: "unavailable", ambiguous: true } },
      { error: { code: "unavailable", ambiguous: false } },
    ]);
  });

  test("refuses conditions", async () => {
    const response = await post(new TestClient(), put("a"), { "if-none-match": "*" });
    expect(await failure(response)).toMatchObject({ status: 400, code: "invalid_header" });
  });
});

describe("a batch in a session whose answer is lost", () => {
  async function openSession(client: TestClient): Promise<string> {
    return (await (await client.send("POST", "/v1/sessions")).json<{ id: string }>()).id;
  }

  /** The first call for a batch is answered by `first`, all others as they should be. */
  function once(client: TestClient, first: Fault): void {
    const fault: Fault = (call, proceed) => {
      client.group.faults.delete("n1");
      return first(call, proceed);
    };
    client.group.faults.set("n1", on(internalPath.proposeAll, fault));
  }

  test("takes effect once, even if another write precedes its retry", async () => {
    const client = new TestClient();
    const session = await openSession(client);
    const increments = (name: string): Promise<Response> => {
      const headers = { "idempotency-key": name, "idempotency-session": session };
      return post(client, `{"increment":{"key":"${name}"}}\n`.repeat(1000), headers);
    };
    once(client, async (_, proceed) => {
      proceed();
      await increments("b");
      return faults.throwing();
    });
    const told = await lines(await increments("a"));
    expect(await (await client.get("/v1/kv/a")).text()).toBe("1000");
    const errors = told.flatMap(({ error }) => (error === undefined ? [] : [[error["code"], error["ambiguous"]]]));
    expect(errors.length).toBeGreaterThan(0);
    expect(errors).toEqual(errors.map(() => ["result_forgotten", true]));
  });

  test("takes effect once, even if its results are large", async () => {
    const client = new TestClient();
    const session = await openSession(client);
    const puts = (value: string, more = ""): string =>
      Array.from({ length: 500 }, (_, at) => `{"put":{"key":"k${at}","value":"${value}"${more}}}`).join("\n");
    await post(client, puts("x".repeat(16_700)));
    once(client, faults.losing);
    const headers = { "idempotency-key": "once", "idempotency-session": session };
    const answer = await post(client, `{"increment":{"key":"n"}}\n${puts("new", ',"previous":true')}`, headers);
    expect((await lines(answer))[0]).toMatchObject({ error: { code: "result_forgotten", ambiguous: true } });
    expect(await (await client.get("/v1/kv/n")).text()).toBe("1");
  });
});

function parserMessage(text: string): string {
  try {
    return `valid: ${typeof JSON.parse(text)}`;
  } catch (error) {
    return (error as Error).message;
  }
}
