/** Keys and values over HTTP. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { failure, tag, TestClient } from "./client.ts";

const binary = Uint8Array.of(0, 0xff, 0x80, 0x0a);

describe("a put", () => {
  test("returns 201 for a new key and 200 for an existing one, with the revisions", async () => {
    const client = new TestClient();
    const created = await client.put("/v1/kv/a", "1");
    expect(created.status).toBe(201);
    expect(await created.json()).toEqual({ key: "a", revision: 2, create_revision: 2, mod_revision: 2, version: 1 });
    const replaced = await client.put("/v1/kv/a", "1");
    expect([replaced.status, tag(replaced)]).toEqual([200, '"3"']);
    expect(await replaced.json()).toEqual({ key: "a", revision: 3, create_revision: 2, mod_revision: 3, version: 2 });
  });

  test("stores any bytes, also an empty value, with their type", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/a", binary, { "content-type": "image/x-own" });
    const got = await client.get("/v1/kv/a");
    expect(got.headers.get("content-type")).toBe("image/x-own");
    expect(new Uint8Array(await got.arrayBuffer())).toEqual(binary);
    await client.send("PUT", "/v1/kv/empty");
    const empty = await client.get("/v1/kv/empty");
    expect([empty.status, empty.headers.get("content-type")]).toEqual([200, "application/octet-stream"]);
    expect((await empty.arrayBuffer()).byteLength).toBe(0);
  });

  test("with the same Idempotency-Key takes effect once", async () => {
    const client = new TestClient();
    const headers = { "idempotency-key": "order 1" };
    const first = await client.put("/v1/kv/a", "1", headers);
    await client.put("/v1/kv/a", "2");
    const second = await client.put("/v1/kv/a", "1", headers);
    expect([second.status, await second.json()]).toEqual([first.status, await first.json()]);
    expect(await (await client.get("/v1/kv/a")).text()).toBe("2");
    for (const other of [
      client.put("/v1/kv/a", "3", headers),
      client.put("/v1/kv/b", "1", headers),
      client.put("/v1/kv/a", "1", { ...headers, "content-type": "text/html" }),
      client.put("/v1/kv/a", "1", { ...headers, "if-match": "*" }),
      client.delete("/v1/kv/a", headers),
    ]) {
      expect(await failure(await other)).toEqual({ status: 409, code: "idempotency_key_reused", ambiguous: false });
    }
  });
});

describe("keys", () => {
  test("are any bytes, percent-encoded", async () => {
    const client = new TestClient();
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 8 }), async (key) => {
        const path = `/v1/kv/${Array.from(key, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("")}`;
        // A segment that is nothing but dots is resolved before anything of this API sees it.
        fc.pre(!/^(?:%2e){1,2}$/.test(path.slice("/v1/kv/".length)));
        await client.put(path, key);
        expect(new Uint8Array(await (await client.get(path)).arrayBuffer())).toEqual(key);
      }),
      { numRuns: 200 },
    );
  });

  test.each([
    ["/v1/kv/a/b", "a/b"],
    ["/v1/kv/a%2Fb", "a/b"],
    ["/v1/kv/%2Fa%2F/", "/a//"],
    ["/v1/kv/a+b", "a+b"],
    ["/v1/kv/%E2%82%AC", "€"],
    ["/v1/kv/€", "€"],
    ["/v1/kv/a%2F..%2Fb", "a/../b"],
    ["/v1/groups/default/kv/x/kv/y", "x/kv/y"],
    ["/v1/groups/kv/kv/groups", "groups"],
  ])("%s names %j", async (path, key) => {
    const client = new TestClient();
    expect(await (await client.put(path, "1")).json()).toMatchObject({ key });
    expect(await (await client.get(`${path}?format=json`)).json()).toMatchObject({ key, value: "1" });
  });

  test.each(["/v1/kv/%", "/v1/kv/%4", "/v1/kv/%zz", "/v1/kv/a%e2%8", "/v1/kv/", `/v1/kv/${"x".repeat(2049)}`])(
    "%s is refused without a call to a node",
    async (path) => {
      const client = new TestClient();
      for (const method of ["GET", "PUT", "DELETE"]) {
        expect(await failure(await client.send(method, path))).toMatchObject({ status: 400, code: "invalid_key" });
      }
      expect(client.nodes.calls).toEqual([]);
    },
  );

  test("of 2,048 bytes are the longest, however long their encoding", async () => {
    expect((await new TestClient().put(`/v1/kv/${"%ff".repeat(2048)}`, "1")).status).toBe(201);
  });
});

describe("a get", () => {
  test("returns revision, term, index and leader, and keeps browsers from running stored content", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "<script>", { "content-type": "text/html" });
    const { headers } = await client.get("/v1/kv/a");
    expect(Object.fromEntries(headers)).toMatchObject({
      etag: '"2"',
      "content-type": "text/html",
      "x-raft-term": "1",
      "x-raft-index": "2",
      "x-raft-leader": "n1",
      "x-content-type-options": "nosniff",
      "content-security-policy": "default-src 'none'; sandbox",
      "cache-control": "private, no-cache, no-transform",
    });
  });

  test("of a missing key is a 404 with the position of a node", async () => {
    const response = await new TestClient().get("/v1/kv/a");
    expect(response.headers.get("x-raft-leader")).toBe("n1");
    expect(await failure(response)).toEqual({ status: 404, code: "key_not_found", ambiguous: false });
  });

  test("as JSON shows UTF-8 as text, and other bytes in base64", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/text", "\uFEFFgrün \uFFFD", { "content-type": "text/plain" });
    expect(await (await client.get("/v1/kv/text?format=json")).json()).toEqual({
      key: "text",
      value: "\uFEFFgrün \uFFFD",
      encoding: "utf8",
      value_bytes: 12,
      content_type: "text/plain",
      create_revision: 2,
      mod_revision: 2,
      version: 1,
      updated_at: "2023-11-14T22:13:20.000Z",
      revision: 2,
    });
    await client.put("/v1/kv/%ff", binary);
    expect(await (await client.get("/v1/kv/%ff?format=json")).json()).toMatchObject({
      key: "/w==",
      key_encoding: "base64",
      value: "AP+ACg==",
      encoding: "base64",
      content_type: "application/octet-stream",
      revision: 3,
    });
  });

  test("with HEAD returns only headers, and reads no value from a node", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "12345");
    const response = await client.send("HEAD", "/v1/kv/a");
    expect([response.status, tag(response), response.headers.get("content-length")]).toEqual([200, '"2"', "5"]);
    expect(await response.text()).toBe("");
    expect((await client.send("HEAD", "/v1/kv/missing")).status).toBe(404);
  });
});

describe("a delete", () => {
  test("returns its own revision and the key's last ones", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "1");
    const response = await client.delete("/v1/kv/a");
    expect(response.status).toBe(200);
    expect(await response.json()).toEqual({ key: "a", revision: 3, create_revision: 2, mod_revision: 2, version: 1 });
    expect((await client.get("/v1/kv/a")).status).toBe(404);
  });

  test("with previous=true returns the deleted item, again if it is repeated with its Idempotency-Key", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/code", "secret", { "content-type": "text/plain", "x-raft-metadata": '{"for":"ann"}' });
    const revisions = { create_revision: 2, mod_revision: 2, version: 1 };
    const content = { value: "secret", encoding: "utf8", value_bytes: 6, content_type: "text/plain" };
    const previous = { key: "code", ...content, metadata: { for: "ann" }, ...revisions };
    for (let count = 0; count < 2; count += 1) {
      const taken = await client.delete("/v1/kv/code?previous=true", { "idempotency-key": "mine" });
      expect([taken.status, await taken.json()]).toEqual([200, { key: "code", revision: 3, ...revisions, previous }]);
    }
    const other = await client.delete("/v1/kv/code?previous=true", { "idempotency-key": "other" });
    expect(await failure(other)).toMatchObject({ status: 404, code: "key_not_found" });
  });

  test.each(["previous=", "previous=yes", "prev=true"])("with ?%s is refused", async (query) => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "1");
    const answer = await failure(await client.delete(`/v1/kv/a?${query}`));
    expect(answer).toMatchObject({ status: 400, code: "invalid_parameter" });
    expect((await client.get("/v1/kv/a")).status).toBe(200);
  });

  test("of a missing key is a 404", async () => {
    const answer = await failure(await new TestClient().delete("/v1/kv/a"));
    expect(answer).toEqual({ status: 404, code: "key_not_found", ambiguous: false });
  });
});

describe("conditions on writes", () => {
  test("If-None-Match: * creates, and never replaces", async () => {
    const client = new TestClient();
    expect((await client.put("/v1/kv/a", "1", { "if-none-match": "*" })).status).toBe(201);
    const again = await client.put("/v1/kv/a", "2", { "if-none-match": "*" });
    expect([tag(again), await failure(again)]).toEqual([
      '"2"',
      { status: 412, code: "precondition_failed", ambiguous: false },
    ]);
  });

  test("If-Match: * replaces, and never creates", async () => {
    const client = new TestClient();
    const missing = await client.put("/v1/kv/a", "1", { "if-match": "*" });
    expect([missing.status, tag(missing)]).toEqual([412, ""]);
    await client.put("/v1/kv/a", "1");
    expect((await client.put("/v1/kv/a", "2", { "if-match": "*" })).status).toBe(200);
  });

  test("If-Match with an ETag lets the first of two writers through, for put and delete", async () => {
    const client = new TestClient();
    const seen = tag(await client.put("/v1/kv/a", "1"));
    const won = await client.put("/v1/kv/a", "2", { "if-match": seen });
    const lost = await client.put("/v1/kv/a", "3", { "if-match": seen });
    expect([won.status, lost.status, tag(lost)]).toEqual([200, 412, tag(won)]);
    expect((await client.delete("/v1/kv/a", { "if-match": seen })).status).toBe(412);
    expect((await client.delete("/v1/kv/a", { "if-match": tag(won) })).status).toBe(200);
    expect((await client.delete("/v1/kv/a", { "if-match": tag(won) })).status).toBe(412);
  });

  test("If-Match takes the weak ETag of a body in JSON, which changes with the store", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "1");
    const first = await client.get("/v1/kv/a?format=json");
    await client.put("/v1/kv/b", "1");
    const second = await client.get("/v1/kv/a?format=json");
    expect([tag(first), tag(second)]).toEqual(['W/"2"', 'W/"2"']);
    expect(await first.text()).not.toBe(await second.text());
    expect((await client.put("/v1/kv/a", "2", { "if-match": tag(first) })).status).toBe(200);
    expect((await client.put("/v1/kv/a", "3", { "if-match": tag(first) })).status).toBe(412);
  });

  test.each<Record<string, string>>([
    { "if-match": '"2", "3"' },
    { "if-match": "2" },
    { "if-match": '"x"' },
    { "if-match": '"-1"' },
    { "if-match": '"9007199254740993"' },
    { "if-match": "" },
    { "if-none-match": '"2"' },
    { "if-none-match": "" },
    { "if-match": "*", "if-none-match": "*" },
    { "if-unmodified-since": "Sat, 29 Oct 1994 19:43:31 GMT" },
  ])("%o is not supported, so the write is refused", async (headers) => {
    const client = new TestClient();
    for (const method of ["PUT", "DELETE"]) {
      expect(await failure(await client.send(method, "/v1/kv/a", { headers }))).toMatchObject({
        code: "invalid_header",
      });
    }
    expect(client.nodes.calls).toEqual([]);
  });
});

test.each(["a//b", "/a///b", "a//", "//"])(
  "a path with the key %s is refused, and the advised one names that key",
  async (key) => {
    const client = new TestClient();
    for (const [method, end] of [
      ["GET", ""],
      ["DELETE", ""],
      ["POST", "/increment"],
      ["PUT", ""],
    ] as const) {
      const { error } = await (await client.send(method, `/v1/kv/${key}${end}`)).json<{ error: { message: string } }>();
      const [, advised] = /^Cloudflare may fold.* as (.*)\.$/.exec(error.message) ?? [];
      const answer = await client.send(
        end === "" ? "PUT" : method,
        `/v1/kv/${advised}`,
        end === "" ? { body: "1" } : {},
      );
      expect(await answer.json()).toMatchObject({ key });
    }
  },
);

test.each([
  ["application/x-www-form-urlencoded", "text", "text/plain; charset=utf-8"],
  ["application/x-www-form-urlencoded", Uint8Array.of(0xff), "application/x-www-form-urlencoded"],
  ["text/html", "<b>", "text/html"],
])("a browser gets %s with %s as %s, and other clients as it was stored", async (type, body, shown) => {
  const client = new TestClient();
  await client.put("/v1/kv/a", body, { "content-type": type });
  const page = await client.get("/v1/kv/a", { accept: "text/html,*/*;q=0.8" });
  expect(page.headers.get("content-type")).toBe(shown);
  expect((await client.get("/v1/kv/a", { accept: "*/*" })).headers.get("content-type")).toBe(type);
});

describe("conditions on reads", () => {
  test.each([
    ['"2"', 304],
    ['W/"2"', 304],
    ['"1", W/"2"', 304],
    ["*", 304],
    ['"1"', 200],
    ['"22"', 200],
    ["2", 200],
  ])("If-None-Match: %s returns %i", async (header, status) => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "1");
    const response = await client.get("/v1/kv/a", { "if-none-match": header });
    expect([response.status, tag(response)]).toEqual([status, '"2"']);
    expect(await response.text()).toBe(status === 304 ? "" : "1");
  });

  test("If-Match returns that revision or an error", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/a", "1");
    expect((await client.get("/v1/kv/a", { "if-match": '"2"' })).status).toBe(200);
    expect((await client.get("/v1/kv/a", { "if-match": '"3"' })).status).toBe(412);
    expect((await client.get("/v1/kv/a", { "if-match": '"2", "3"' })).status).toBe(400);
  });
});

describe("limits", () => {
  const mebibyte = 1024 * 1024;

  /** A body of unknown length that counts what is taken from it. */
  function stream(bytes: number): { body: ReadableStream; taken: () => number } {
    let taken = 0;
    const body = new ReadableStream({
      pull(controller) {
        const chunk = new Uint8Array(Math.min(65_536, bytes - taken));
        taken += chunk.length;
        if (chunk.length > 0) controller.enqueue(chunk);
        else controller.close();
      },
    });
    return { body, taken: () => taken };
  }

  test("a value of 1 MiB is accepted, with or without Content-Length", async () => {
    const client = new TestClient();
    const length = { "content-length": String(mebibyte) };
    expect((await client.put("/v1/kv/a", new Uint8Array(mebibyte), length)).status).toBe(201);
    const init = { body: stream(mebibyte).body, duplex: "half" } as RequestInit;
    expect((await client.send("PUT", "/v1/kv/a", init)).status).toBe(200);
    expect((await (await client.get("/v1/kv/a")).arrayBuffer()).byteLength).toBe(mebibyte);
  });

  test("one byte more is refused, and no further bytes are read", async () => {
    const client = new TestClient();
    const announced = await client.put("/v1/kv/a", "1", { "content-length": String(mebibyte + 1) });
    expect(await failure(announced)).toEqual({ status: 413, code: "too_large", ambiguous: false });
    const { body, taken } = stream(100 * mebibyte);
    const streamed = await client.send("PUT", "/v1/kv/a", { body, duplex: "half" } as RequestInit);
    expect(streamed.status).toBe(413);
    expect(taken()).toBeLessThan(2 * mebibyte);
    expect(client.nodes.calls).toEqual([]);
  });

  test("a body that breaks off writes nothing", async () => {
    const client = new TestClient();
    const body = new ReadableStream({ pull: (controller) => controller.error(new Error("the sender is gone")) });
    const response = await client.send("PUT", "/v1/kv/a", { body, duplex: "half" } as RequestInit);
    expect(await failure(response)).toMatchObject({ status: 400, code: "invalid_body" });
    expect(client.nodes.calls).toEqual([]);
  });

  test.each([
    ["content-type", "x".repeat(257), 400],
    ["content-type", "text/\u00fc", 400],
    ["idempotency-key", "x".repeat(257), 400],
    ["idempotency-key", "", 400],
    ["idempotency-key", "\u00fc", 400],
    ["content-range", "bytes 0-1/2", 400],
    ["content-encoding", "gzip", 415],
    ["content-encoding", "identity, br", 415],
  ])("%s: %s returns %#: %i", async (name, value, status) => {
    const client = new TestClient();
    expect((await client.put("/v1/kv/a", "1", { [name]: value })).status).toBe(status);
    expect(client.nodes.calls).toEqual([]);
  });

  test("the longest headers and the identity encoding are accepted", async () => {
    const headers = {
      "content-type": "x".repeat(256),
      "idempotency-key": "y".repeat(256),
      "content-encoding": "Identity",
    };
    expect((await new TestClient().put("/v1/kv/a", "1", headers)).status).toBe(201);
  });
});

test("first_bytes cuts the value of a JSON read, and is refused for other reads", async () => {
  const client = new TestClient();
  await client.put("/v1/kv/a", "abcdef");
  const cut = await client.get("/v1/kv/a?format=json&first_bytes=2");
  expect(await cut.json()).toMatchObject({ value: "ab", value_bytes: 6 });
  for (const query of ["first_bytes=2", "first_bytes=2&history", "first_bytes=0&format=json"]) {
    expect(await failure(await client.get(`/v1/kv/a?${query}`))).toMatchObject({ code: "invalid_parameter" });
  }
});
