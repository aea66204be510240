/** `POST /v1/kv/{key}/increment`: counters, and how the path names their key. */

import { describe, expect, test } from "vitest";
import { failure, tag, TestClient } from "./client.ts";

const increment = (client: TestClient, path: string, headers: Record<string, string> = {}): Promise<Response> =>
  client.send("POST", `/v1/kv/${path}`, { headers });

describe("an increment", () => {
  test("starts at 0, adds 1 or `by`, and returns the sum and the revisions", async () => {
    const client = new TestClient();
    const created = await increment(client, "n/increment");
    expect([created.status, tag(created), await created.json()]).toEqual([
      201,
      '"2"',
      { key: "n", value: "1", revision: 2, create_revision: 2, mod_revision: 2, version: 1 },
    ]);
    const more = await increment(client, "n/increment?by=-43");
    expect([more.status, await more.json()]).toMatchObject([200, { value: "-42", revision: 3, version: 2 }]);
    expect(await (await client.get("/v1/kv/n")).text()).toBe("-42");
  });

  test("is exact beyond 2^53", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/n", "9223372036854775800");
    const response = await increment(client, "n/increment?by=%2B7");
    expect(await response.json()).toMatchObject({ value: "9223372036854775807" });
    expect(await failure(await increment(client, "n/increment"))).toMatchObject({
      status: 409,
      code: "number_overflow",
    });
    expect(await (await client.get("/v1/kv/n")).text()).toBe("9223372036854775807");
  });

  test("gives a new key its lifetime, and leaves that of an existing one", async () => {
    const client = new TestClient();
    const leaseOf = async (): Promise<string | null> => (await client.get("/v1/kv/n")).headers.get("x-raft-lease");
    expect((await increment(client, "n/increment?ttl=1h")).status).toBe(201);
    const lease = await leaseOf();
    expect(lease).not.toBeNull();
    expect((await increment(client, "n/increment?ttl=2h")).status).toBe(200);
    expect(await leaseOf()).toBe(lease);
    expect(await (await client.get(`/v1/leases/${lease}`)).json()).toMatchObject({ granted_ttl_ms: 3_600_000 });
  });

  test.each([
    ["by=-5&min=0", "number_below_min"],
    ["by=2&max=4", "number_above_max"],
    ["by=2&min=9&max=9", "number_below_min"],
  ])("by ?%s from 3 on is refused, and the value stays", async (query, code) => {
    const client = new TestClient();
    await client.put("/v1/kv/n", "3");
    const expected = { status: 409, code, ambiguous: false };
    expect(await failure(await increment(client, `n/increment?${query}`))).toEqual(expected);
    expect(await (await client.get("/v1/kv/n")).text()).toBe("3");
    const options = Object.fromEntries(new URLSearchParams(query));
    const body = `{"then":[{"increment":${JSON.stringify({ key: "n", ...options })}}]}`;
    expect(await failure(await client.send("POST", "/v1/txn", { body }))).toEqual(expected);
  });

  test("may reach its limits", async () => {
    const client = new TestClient();
    const sums = ["by=3&min=0&max=3", "by=-3&min=0&max=3"].map((query) => `n/increment?${query}`);
    expect((await increment(client, sums[0]!)).status).toBe(201);
    expect(await (await increment(client, sums[1]!)).json()).toMatchObject({ value: "0" });
  });

  test("keeps content type and metadata", async () => {
    const client = new TestClient();
    await client.put("/v1/kv/n", "1", { "content-type": "text/plain", "x-raft-metadata": '{"a":1}' });
    await increment(client, "n/increment");
    const { headers } = await client.get("/v1/kv/n");
    expect([headers.get("content-type"), headers.get("x-raft-metadata")]).toEqual(["text/plain", '{"a":1}']);
  });

  test.each(["one", "", "1.5", " 1", "9223372036854775808"])("of %j is refused, and the value stays", async (value) => {
    const client = new TestClient();
    await client.put("/v1/kv/n", value);
    expect(await failure(await increment(client, "n/increment"))).toEqual({
      status: 409,
      code: "not_a_number",
      ambiguous: false,
    });
    expect(await (await client.get("/v1/kv/n")).text()).toBe(value);
  });

  test.each([
    ...(["by=", "by=x", "by=1.5", "by=9223372036854775808", "by=1&by=2", "to=5"] as const),
    ...(["ttl=", "ttl=0", "ttl=soon", "min=", "min=x", "max=1.5", "min=2&max=1"] as const),
  ])("?%s is refused", async (query) => {
    const client = new TestClient();
    const code = "invalid_parameter";
    expect(await failure(await increment(client, `n/increment?${query}`))).toMatchObject({ status: 400, code });
    expect(client.nodes.calls).toEqual([]);
  });

  test("takes no body, takes conditions, and takes effect once under an Idempotency-Key", async () => {
    const client = new TestClient();
    const withBody = await client.send("POST", "/v1/kv/n/increment", { body: '{"by":5}' });
    expect(await failure(withBody)).toMatchObject({ status: 400, code: "invalid_body" });
    const refused = await increment(client, "n/increment", { "if-match": "*" });
    expect(await failure(refused)).toMatchObject({ status: 412, code: "precondition_failed" });
    for (let count = 0; count < 2; count += 1) {
      const response = await increment(client, "n/increment", { "if-none-match": "*", "idempotency-key": "one" });
      expect([response.status, await response.json()]).toMatchObject([201, { value: "1" }]);
    }
  });
});

describe("the key", () => {
  test.each([
    ["a/b/increment", "a/b"],
    ["a/increment/increment", "a/increment"],
    ["a%2Fincrement/increment", "a/increment"],
    ["%2Fincrement/increment", "/increment"],
    ["%ff/increment", "/w=="],
    ["increment/increment", "increment"],
  ])("of %s is %s", async (path, key) => {
    const response = await increment(new TestClient(), path);
    expect([response.status, await response.json()]).toMatchObject([201, { key }]);
  });

  test.each([
    ["increment", 400, "invalid_key"],
    ["/increment", 400, "invalid_key"],
    ["a", 405, "method_not_allowed"],
    ["a/increment/", 405, "method_not_allowed"],
    ["a%2Fincrement", 405, "method_not_allowed"],
    ["a/incremen%74", 405, "method_not_allowed"],
    ["a/Increment", 405, "method_not_allowed"],
  ])("is none in POST %s", async (path, status, code) => {
    const client = new TestClient();
    const response = await increment(client, path);
    expect(await failure(response)).toMatchObject({ status, code });
    expect(client.nodes.calls).toEqual([]);
  });

  test("that ends with /increment is read, put and deleted as any other", async () => {
    const client = new TestClient();
    expect((await client.put("/v1/kv/a/increment", "7")).status).toBe(201);
    await increment(client, "a/increment/increment");
    expect(await (await client.get("/v1/kv/a/increment")).text()).toBe("8");
    expect((await client.delete("/v1/kv/a/increment")).status).toBe(200);
  });
});
