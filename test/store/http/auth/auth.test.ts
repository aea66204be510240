/** Authorization of requests. */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { type ErrorBody, failure, TestClient } from "../client.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";

const paths = ["/v1/kv/a", "/v1/kv", "/v1/cluster", "/metrics", "/readyz", "/v1/groups/g/kv/a", "/v1/kv/%", "/nothing"];

describe("with a token", () => {
  const withToken = (): TestClient => new TestClient(new FakeNamespace(), { API_TOKEN: "secret-1" });

  test.each(["Bearer secret-1", "bearer secret-1", "Bearer   secret-1"])("%j is accepted", async (authorization) => {
    expect((await withToken().get("/v1/kv", { authorization })).status).toBe(200);
  });

  test.each([
    "",
    "secret-1",
    "Bearer",
    "Bearer ",
    "Bearer secret-2",
    "Bearer secret-",
    "Bearer secret-11",
    "Bearer secret-1secret-1",
    "Bearer Secret-1",
    "Bearer SECRET-1",
    "Bearer secret-1 secret-1",
    "Basic secret-1",
    "Bearer undefined",
  ])("%j is refused", async (authorization) => {
    const client = withToken();
    const response = await client.get("/v1/kv", { authorization });
    expect(response.headers.get("www-authenticate")).toMatch(/^Bearer/);
    expect(await failure(response)).toEqual({ status: 401, code: "unauthorized", ambiguous: false });
    expect(client.nodes.calls).toEqual([]);
  });

  test("a request with it computes no digest", async () => {
    const digest = vi.spyOn(crypto.subtle, "digest");
    onTestFinished(() => digest.mockRestore());
    expect((await withToken().get("/v1/kv", { authorization: "Bearer secret-1" })).status).toBe(200);
    expect(digest).not.toHaveBeenCalled();
  });

  test("a wrong token is told from a missing one", async () => {
    const messageFor = async (headers: Record<string, string>): Promise<string> => {
      return (await (await withToken().get("/v1/kv", headers)).json<ErrorBody>()).error.message;
    };
    expect(await messageFor({ authorization: "Bearer secret-2" })).toContain("This token is invalid");
    expect(await messageFor({ authorization: "Basic secret-1" })).toContain("requires the header");
  });

  test.each(paths)("%s requires it, even on loopback, and reveals nothing about the group", async (path) => {
    const client = withToken();
    await client.put("/v1/kv/a", "1", { authorization: "Bearer secret-1" });
    const before = client.nodes.calls.length;
    for (const method of ["GET", "PUT", "POST", "OPTIONS"]) {
      const response = await client.send(method, path);
      expect([response.status, [...response.headers.keys()].filter((name) => name.startsWith("x-raft"))]).toEqual([
        401,
        [],
      ]);
    }
    expect(client.nodes.calls).toHaveLength(before);
  });

  test("/healthz needs no token, but shows the group's position only with it", async () => {
    const client = withToken();
    const authorization = "Bearer secret-1";
    await client.put("/v1/kv/a", "1", { authorization });
    const strange = await client.get("/healthz?probe=1");
    expect([strange.status, strange.headers.has("x-raft-term")]).toEqual([200, false]);
    const known = await client.get("/healthz", { authorization });
    expect([known.status, known.headers.get("x-raft-term")]).toEqual([200, "1"]);
  });
});

describe("a secret", () => {
  const get = (API_TOKEN: string, authorization: string): Promise<Response> =>
    new TestClient(new FakeNamespace(), { API_TOKEN }).get("/v1/kv", { authorization });

  test.each(["secret-1\n", "secret-1\r\n", " secret-1 ", "\uFEFFsecret-1"])(
    "%j works without the white space",
    async (token) => {
      expect((await get(token, "Bearer secret-1")).status).toBe(200);
      expect((await get(token, "Bearer secret-2")).status).toBe(401);
    },
  );

  test("may have spaces within", async () => {
    expect((await get("three short words", "Bearer three short words")).status).toBe(200);
  });

  test("that is a binding to Secrets Store is named as the cause", async () => {
    const log = vi.spyOn(console, "error").mockReturnValue();
    const binding = { get: async () => "secret" };
    const { error } = await (await get(binding as never, "Bearer secret")).json<ErrorBody>();
    log.mockRestore();
    expect(error.code).toBe("no_token_configured");
    expect(error.message).toMatch(/Secrets Store.*wrangler secret put API_TOKEN/);
  });

  test("that no header can carry is named as the cause, in the log too, but not shown", async () => {
    const log = vi.spyOn(console, "error").mockReturnValue();
    const answer = await (await get("secret\n-1", "Bearer secret -1")).json<ErrorBody>();
    const logged = String(log.mock.calls[0]?.[0]);
    log.mockRestore();
    expect(answer.error.code).toBe("no_token_configured");
    for (const text of [answer.error.message, logged]) {
      expect(text).toContain("The secret API_TOKEN contains a line break");
      expect(text).not.toContain("-1");
    }
  });
});

describe("without a token", () => {
  test.each([{}, { API_TOKEN: "" }, { RAFT_OPEN: "yes" }])(
    "and %o, everything but /healthz is refused",
    async (more) => {
      const client = new TestClient(new FakeNamespace(), { RAFT_OPEN: "", ...more });
      for (const path of paths) {
        const response = await client.get(path, { authorization: "Bearer " });
        expect(await failure(response)).toEqual({ status: 403, code: "no_token_configured", ambiguous: false });
      }
      const advice = async (url: string): Promise<string> => await (await client.get(url)).text();
      expect(await advice("https://raft.example.com/v1/kv")).toContain("npx wrangler secret put API_TOKEN");
      // Under `wrangler dev` there is no deployment yet.
      expect(await advice("http://localhost:8787/v1/kv")).toContain("npx wrangler dev --var RAFT_OPEN:loopback");
      expect(await advice("http://localhost:8787/v1/kv")).toContain("RAFT_OPEN=loopback into .dev.vars");
      expect(await advice("http://localhost:8787/v1/kv")).not.toContain("secret put");
      expect((await client.get("/healthz")).status).toBe(200);
      expect(client.nodes.calls).toEqual([]);
    },
  );

  test.each(["localhost", "localhost:8787", "127.0.0.1", "127.1.2.3:80", "[::1]:8787", "127.1"])(
    "a server on loopback is open under %s",
    async (host) => {
      expect((await new TestClient().get(`http://${host}/v1/kv`)).status).toBe(200);
    },
  );

  test("an open server ignores the token of another one, but not a mistyped token of its own", async () => {
    const ask = async (token: string): Promise<number> => {
      return (await new TestClient().get("/v1/kv", { authorization: `Bearer ${token}` })).status;
    };
    expect(await ask("secret-1")).toBe(200);
    for (const token of [`dr_${"0".repeat(16)}_${"0".repeat(39)}`, "dr_", `du_YW5u_${"0".repeat(64)}`]) {
      expect(await ask(token)).toBe(401);
    }
  });

  test.each(["http://localhost:3000", "http://127.0.0.1", "https://[::1]:8443"])(
    "a page of this machine at %s may call it only if its origin is listed, or is the server's",
    async (origin) => {
      expect((await new TestClient().get("/v1/kv", { origin })).status).toBe(403);
      const listing = new TestClient(undefined, { RAFT_ACCESS: { origins: [origin] } });
      expect((await listing.get("/v1/kv", { origin, "sec-fetch-site": "same-site" })).status).toBe(200);
      expect((await new TestClient().get(`${origin}/v1/kv`, { origin })).status).toBe(200);
      // The proxy of a development server passes on the requests of its own pages.
      expect((await new TestClient().get("/v1/kv", { origin, "sec-fetch-site": "same-origin" })).status).toBe(200);
    },
  );

  test.each(["https://example.com", "http://localhost.example.com", "null"])(
    "a page of %s may not, whatever name it calls",
    async (origin) => {
      const client = new TestClient();
      const response = await client.send("POST", "/v3/kv/put", { body: '{"key":"YQ=="}', headers: { origin } });
      expect([response.status, client.nodes.calls]).toEqual([403, []]);
      expect(await failure(await client.get("/v1/kv", { origin }))).toMatchObject({ code: "no_token_configured" });
    },
  );

  test.each(["example.com", "localhost.example.com", "127.0.0.1.example.com", "128.0.0.1", "[::2]", "0.0.0.0"])(
    "but not under %s, as which a web page may reach it",
    async (host) => {
      const response = await new TestClient().get(`http://${host}/v1/kv`);
      const { error } = await response.json<ErrorBody>();
      expect([response.status, error.code]).toEqual([403, "no_token_configured"]);
      expect(error.message).toContain("only requests to localhost");
    },
  );
});
