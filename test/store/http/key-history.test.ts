/** The revisions of a key, and the way back to one of them. */

import { beforeEach, describe, expect, test } from "vitest";
import { failure, TestClient } from "./client.ts";

let client: TestClient;

/** A key that was put at the revisions 2 and 3, deleted at 4, and put at 5. */
beforeEach(async () => {
  client = new TestClient();
  await client.put("/v1/kv/a", "one", { "content-type": "text/plain", "x-raft-metadata": '{"by":"hand"}' });
  await client.put("/v1/kv/a", "two");
  await client.delete("/v1/kv/a");
  await client.put("/v1/kv/a", "three");
});

interface Page {
  readonly items: readonly { readonly type: string; readonly mod_revision: number; readonly value?: string }[];
  readonly cursor: string | null;
}

async function pageOf(query: string, path = "/v1/kv/a"): Promise<Page> {
  const response = await client.get(`${path}?history=true${query}`);
  return response.status === 200 ? await response.json<Page>() : { items: [], cursor: String(response.status) };
}

const linesOf = ({ items }: Page): string[] =>
  items.map((item) => `${item.type} ${item.value ?? ""}@${item.mod_revision}`);

describe("the history of a key", () => {
  test("has its revisions, the newest first", async () => {
    expect(await pageOf("")).toMatchObject({
      items: [
        { type: "put", mod_revision: 5, create_revision: 5, version: 1, value_bytes: 5 },
        { type: "delete", key: "a", mod_revision: 4, updated_at: "2023-11-14T22:13:20.000Z" },
        { type: "put", mod_revision: 3, create_revision: 2, version: 2, value_bytes: 3 },
        { type: "put", mod_revision: 2, content_type: "text/plain", metadata: { by: "hand" } },
      ],
      cursor: null,
      revision: 5,
    });
    expect(linesOf(await pageOf("&values=true"))).toEqual(["put three@5", "delete @4", "put two@3", "put one@2"]);
  });

  test("comes in pages", async () => {
    const found: string[] = [];
    for (let cursor: string | null = ""; cursor !== null;) {
      const page: Page = await pageOf(`&limit=3&cursor=${cursor}`);
      found.push(...linesOf(page));
      ({ cursor } = page);
    }
    expect(found).toEqual(["put @5", "delete @4", "put @3", "put @2"]);
  });

  test("begins at the compacted revision", async () => {
    await client.send("POST", "/v1/compact", { body: '{"revision":3}' });
    expect(linesOf(await pageOf(""))).toEqual(["put @5", "delete @4", "put @3"]);
  });

  test("is empty without revisions", async () => {
    expect(await pageOf("", "/v1/kv/other")).toMatchObject({ items: [], cursor: null });
  });

  test.each(["history=true&format=json", "history=true&limit=0", "history=true&cursor=x", "values=true", "limit=5"])(
    "is refused as ?%s",
    async (query) => {
      expect(await failure(await client.get(`/v1/kv/a?${query}`))).toMatchObject({ code: "invalid_parameter" });
    },
  );
});

const revert = (revision: number | string, headers = {}, path = "/v1/kv/a"): Promise<Response> =>
  client.send("POST", `${path}?revert=${revision}`, { headers });

describe("a revert", () => {
  test("puts back a value with its type and metadata", async () => {
    const response = await revert(2);
    expect([response.status, response.headers.get("etag"), await response.json()]).toMatchObject([
      200,
      '"6"',
      { key: "a", revision: 6, create_revision: 5, version: 2 },
    ]);
    const read = await client.get("/v1/kv/a");
    expect([await read.text(), read.headers.get("content-type"), read.headers.get("x-raft-metadata")]).toEqual([
      "one",
      "text/plain",
      '{"by":"hand"}',
    ]);
  });

  test("restores a deleted key", async () => {
    await client.delete("/v1/kv/a");
    expect((await revert(3)).status).toBe(201);
    expect(await (await client.get("/v1/kv/a")).text()).toBe("two");
  });

  test("keeps the lease of a key that had it then", async () => {
    const put = await client.put("/v1/kv/a?ttl=1h", "four");
    const { lease } = await put.json<{ lease: string }>();
    expect(await (await revert(6)).json()).toMatchObject({ lease });
    expect(await (await revert(5)).json()).not.toHaveProperty("lease");
  });

  test("has the conditions of a put", async () => {
    expect(await failure(await revert(2, { "if-match": '"3"' }))).toMatchObject({ code: "precondition_failed" });
    expect((await revert(2, { "if-match": '"5"' })).status).toBe(200);
  });

  test("says what is missing", async () => {
    const found = async (revision: number | string): Promise<unknown> => (await failure(await revert(revision))).code;
    expect(await Promise.all([4, 9, 0, ""].map(found))).toEqual([
      "key_not_found",
      "future_revision",
      "invalid_parameter",
      "invalid_parameter",
    ]);
    await client.send("POST", "/v1/compact", { body: '{"revision":4}' });
    expect(await found(3)).toBe("compacted");
  });

  test("works for keys that end like an action", async () => {
    for (const path of ["/v1/kv/a/increment", "/v1/kv/a/revert"]) {
      const { revision } = await (await client.put(path, "1")).json<{ revision: number }>();
      await client.put(path, "2");
      expect((await revert(revision, {}, path)).status).toBe(200);
      expect(await (await client.get(path)).text()).toBe("1");
    }
  });
});
