/** Tests callers with JSON Web Tokens, whose keys an identity provider on this machine publishes. */

import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { exportJWK, generateKeyPair, type JWTPayload, SignJWT } from "jose";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { encodeBase64Url } from "../../../../src/support/bytes/base64.ts";
import { failure, TestClient } from "../client.ts";

const issuer = "https://team.example.com";
const audience = "raft";

/** An RSA key takes longer to draw than a test takes to run, so all providers have the same key for an id. */
const drawn = new Map<string, Awaited<ReturnType<typeof generateKeyPair>>>();

/** An identity provider. */
class Provider {
  /** By their ids. */
  private readonly keys = new Map<string, Awaited<ReturnType<typeof generateKeyPair>>>();
  private readonly server: Server;
  status = 200;
  asked = 0;
  /** The id that all keys are published with. */
  sharedId: string | undefined;

  constructor() {
    this.server = createServer((_, response) => {
      this.asked += 1;
      const published = Array.from(this.keys, async ([kid, { publicKey }]) => ({
        ...(await exportJWK(publicKey)),
        kid: this.sharedId ?? kid,
      }));
      void Promise.all(published).then((keys) => response.writeHead(this.status).end(JSON.stringify({ keys })));
    });
  }

  async start(): Promise<void> {
    await this.addKey("1");
    await new Promise<void>((resolve) => void this.server.listen(0, "127.0.0.1", resolve));
  }

  get jwks(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}/certs`;
  }

  async addKey(kid: string): Promise<void> {
    if (!drawn.has(kid)) drawn.set(kid, await generateKeyPair("RS256"));
    this.keys.set(kid, drawn.get(kid)!);
  }

  async sign(claims: JWTPayload, kid = "1", expires = "1h"): Promise<string> {
    const jwt = new SignJWT({ sub: "1", iss: issuer, aud: audience, ...claims });
    if (!("exp" in claims)) jwt.setExpirationTime(expires);
    return await jwt.setProtectedHeader({ alg: "RS256", kid: this.sharedId ?? kid }).sign(this.keyOf(kid));
  }

  async stop(): Promise<void> {
    this.server.closeAllConnections();
    await new Promise((resolve) => void this.server.close(resolve));
  }

  private keyOf(kid: string): CryptoKey {
    const pair = this.keys.get(kid);
    if (pair === undefined) throw new Error(`no key ${kid}`);
    return pair.privateKey;
  }
}

const rules = [
  { claim: "groups", value: "ops", role: "admin" },
  { claim: "email", value: "ann@example.com", role: "writer", prefixes: ["ann/"] },
  { claim: "email", value: "bob@example.com", role: "reader", groups: ["other"] },
];

let provider: Provider;
let client: TestClient;

function clientWith(settings: object): TestClient {
  const jwt = { jwks: provider.jwks, issuer, audience, rules, ...settings };
  const env = { API_TOKEN: "first-admin", RAFT_OPEN: "", RAFT_JWT: jwt };
  return new TestClient(undefined, env);
}

beforeEach(async () => {
  vi.spyOn(console, "log").mockReturnValue();
  provider = new Provider();
  await provider.start();
  client = clientWith({});
});

afterEach(async () => {
  vi.useRealTimers();
  await provider.stop();
});

const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` });

test("the first rule that matches says what the holder may do", async () => {
  const ann = await provider.sign({ email: "ann@example.com" });
  expect(await (await client.get("/v1/token", bearer(ann))).json()).toMatchObject({
    id: null,
    name: "ann@example.com",
    role: "writer",
    prefixes: ["ann/"],
  });
  expect((await client.put("/v1/kv/ann%2F1", "1", bearer(ann))).status).toBe(201);
  expect((await client.put("/v1/kv/b", "1", bearer(ann))).status).toBe(403);
  const ops = await provider.sign({ email: "ann@example.com", groups: ["dev", "ops"] });
  expect((await client.put("/v1/kv/b", "1", bearer(ops))).status).toBe(201);
  const bob = await provider.sign({ email: "bob@example.com" });
  expect((await client.get("/v1/kv", bearer(bob))).status).toBe(403);
  const stranger = await provider.sign({ email: "eve@example.com" });
  expect(await failure(await client.get("/v1/token", bearer(stranger)))).toMatchObject({ code: "forbidden" });
  expect(provider.asked).toBe(1);
});

test("each of several keys with the same id is tried", async () => {
  provider.sharedId = "same";
  await provider.addKey("2");
  const statusOf = async (kid: string, claims?: JWTPayload): Promise<number> =>
    (await client.get("/v1/token", bearer(await provider.sign({ groups: ["ops"], ...claims }, kid)))).status;
  expect([await statusOf("1"), await statusOf("2")]).toEqual([200, 200]);
  expect([await statusOf("2", { exp: 1 }), await statusOf("2", { iss: "other" })]).toEqual([401, 401]);
  await provider.addKey("unpublished");
  expect(await statusOf("unpublished")).toBe(401);
});

test.each<[string, object]>([
  ["an expiry beyond all dates", { exp: Number.MAX_SAFE_INTEGER }],
  ["an expiry with a fraction", { exp: Date.now() / 1000 + 3600.0005 }],
  ["a number as its subject", { sub: 7 }],
  ["half a character in its name", { sub: "a\ud800" }],
  ["a name that is cut within a character", { email: `${"a".repeat(255)}\u{1f600}` }],
  ["a name that is cut within a character before its digest", { email: `${"a".repeat(238)}${"\u{1f600}".repeat(20)}` }],
  ["control characters in its name", { email: "\u540d\n\u0000" }],
])("a token with %s works, also in its session", async (_, claims) => {
  client = clientWith({ rules: [{ role: "writer" }] });
  const headers = bearer(await provider.sign({ ...claims }));
  expect((await client.get("/v1/token", headers)).status).toBe(200);
  const { id } = await (await client.send("POST", "/v1/sessions", { headers })).json<{ id: string }>();
  const once = { "idempotency-key": "1", "idempotency-session": id };
  expect((await client.put("/v1/kv/a", "1", { ...headers, ...once })).status).toBe(201);
  expect((await client.get("/v1/kv/a", headers)).status).toBe(200);
});

test.each<[string, unknown]>([
  ["exp", "tomorrow"],
  ["sub", { toString: 1 }],
  ["sub", ["a"]],
])("a token whose claim %s is %j is refused, and the log names it", async (claim, value) => {
  expect((await client.get("/v1/token", bearer(await provider.sign({ [claim]: value })))).status).toBe(401);
  expect(console.log).toHaveBeenCalledWith(expect.stringContaining(`"claim":"${claim}"`));
});

test("Cloudflare Access sends the token in a header of its own", async () => {
  const headers = { "cf-access-jwt-assertion": await provider.sign({ groups: ["ops"] }) };
  expect((await client.get("/v1/kv", headers)).status).toBe(200);
  expect((await client.send("POST", "/v3/kv/range", { headers, body: '{"key":"YQ=="}' })).status).toBe(200);
  // Another credential in the request counts instead.
  expect((await client.get("/v1/kv", { ...headers, ...bearer("wrong") })).status).toBe(401);
  const other = new TestClient(undefined, { API_TOKEN: "first-admin" });
  expect((await other.get("/v1/kv", headers)).status).toBe(401);
});

test("services without a subject have idempotency keys of their own", async () => {
  client = clientWith({ rules: [{ role: "writer" }] });
  for (const name of ["one.access", "other.access"]) {
    const token = await provider.sign({ sub: "", common_name: name });
    const headers = { ...bearer(token), "idempotency-key": "1" };
    expect((await client.put(`/v1/kv/${name}`, name, headers)).status).toBe(201);
  }
});

test.each<[object, object]>([
  [{ sub: 1 }, { sub: 2 }],
  [
    { sub: null, email: "a@example.com" },
    { sub: null, email: "b@example.com" },
  ],
  [
    { sub: undefined, client_id: "a" },
    { sub: undefined, client_id: "b" },
  ],
  [
    { sub: "", email: "a@example.com", email_verified: false },
    { sub: "", email: "b@example.com", email_verified: false },
  ],
  [{ sub: `${"x".repeat(300)}a` }, { sub: `${"x".repeat(300)}b` }],
])("the holders of %j and %j share no session and no idempotency key", async (one, other) => {
  client = clientWith({ rules: [{ role: "writer" }] });
  const [first, second] = [bearer(await provider.sign({ ...one })), bearer(await provider.sign({ ...other }))];
  const refreshed = bearer(await provider.sign({ ...one, jti: "2" }, "1", "2h"));
  const versions: unknown[] = [];
  for (const headers of [first, second, refreshed]) {
    const response = await client.put("/v1/kv/a", "1", { ...headers, "idempotency-key": "1" });
    versions.push((await response.json<{ version: number }>()).version);
  }
  expect(versions).toEqual([1, 2, 1]);
  const { id } = await (await client.send("POST", "/v1/sessions", { headers: first })).json<{ id: string }>();
  expect((await client.send("DELETE", `/v1/sessions/${id}`, { headers: second })).status).toBe(404);
  expect((await client.send("DELETE", `/v1/sessions/${id}`, { headers: refreshed })).status).toBe(200);
});

describe("a token is refused", () => {
  test.each<[string, JWTPayload, string?]>([
    ["of another issuer", { iss: "https://other.example.com" }],
    ["for another audience", { aud: "other" }],
    ["that has expired", {}, "-1m"],
  ])("%s", async (_, claims, expires) => {
    const token = await provider.sign({ groups: ["ops"], ...claims }, "1", expires);
    expect(await failure(await client.get("/v1/kv", bearer(token)))).toMatchObject({ code: "unauthorized" });
  });

  test("without an expiry, a signature, or with a shared secret", async () => {
    const claims = { sub: "1", iss: issuer, aud: audience, groups: ["ops"] };
    const part = (value: object): string => encodeBase64Url(new TextEncoder().encode(JSON.stringify(value)));
    const later = Math.floor(Date.now() / 1000) + 3600;
    const secret = new TextEncoder().encode("a shared secret of at least 32 bytes");
    const tokens = [
      `${part({ alg: "none" })}.${part({ ...claims, exp: later })}.AA`,
      await new SignJWT(claims).setProtectedHeader({ alg: "HS256" }).setExpirationTime("1h").sign(secret),
      (await provider.sign({ groups: ["ops"] })).replace(/\.[^.]+$/, ".AAAA"),
    ];
    for (const token of tokens) expect((await client.get("/v1/kv", bearer(token))).status).toBe(401);
  });
});

test("the provider's next key is found", async () => {
  vi.useFakeTimers({ toFake: ["Date"] });
  expect((await client.get("/v1/kv", bearer(await provider.sign({ groups: ["ops"] })))).status).toBe(200);
  await provider.addKey("2");
  vi.setSystemTime(Date.now() + 6000);
  expect((await client.get("/v1/kv", bearer(await provider.sign({ groups: ["ops"] }, "2")))).status).toBe(200);
  expect(provider.asked).toBe(2);
});

test("without the provider's keys the answer is 503, because the token may be valid", async () => {
  const token = await provider.sign({ groups: ["ops"] });
  provider.status = 500;
  expect(await failure(await client.get("/v1/kv", bearer(token)))).toMatchObject({ status: 503, code: "unavailable" });
  provider.status = 200;
  expect((await client.get("/v1/kv", bearer(token))).status).toBe(200);
  const another = clientWith({});
  await provider.stop();
  expect(await failure(await another.get("/v1/kv", bearer(token)))).toMatchObject({ status: 503 });
  expect((await client.get("/v1/kv", bearer("first-admin"))).status).toBe(200);
});

test.each([
  { jwks: "http://team.example.com/certs" },
  { jwks: "" },
  { issuer: "" },
  { audience: [] },
  { audience: "" },
  { rules: [] },
  { rules: [{ claim: "email", role: "reader" }] },
  { rules: [{ role: "root" }] },
  { rules: [{ role: "reader", prefixes: [""] }] },
  { secret: "x" },
  { rules: [{ role: "admin", expires_at: "2090-01-01T00:00:00Z" }] },
  { rules: [{ claim: "groups", value: ["ops"], role: "admin" }] },
])("the settings %j let nobody in", async (settings) => {
  const token = await provider.sign({ groups: ["ops"] });
  const response = await clientWith(settings).get("/v1/kv", bearer(token));
  expect(await failure(response)).toMatchObject({ status: 503, code: "misconfigured" });
});

const logged = (): unknown[] => vi.mocked(console.log).mock.calls.map(([line]) => JSON.parse(String(line)) as unknown);

test.each<[string, unknown, JWTPayload, boolean]>([
  ["realm_access.roles", "kv", { realm_access: { roles: ["kv"] } }, true],
  ["resource_access.my.app.roles", "kv", { resource_access: { "my.app": { roles: ["kv"] } } }, true],
  ["https://example.com/roles", "kv", { "https://example.com/roles": ["kv"] }, true],
  ["a.b", "kv", { "a.b": "other", a: { b: "kv" } }, false],
  ["constructor.name", "Object", {}, false],
  ["scope", "kv:write", { scope: "openid kv:write" }, true],
  ["scp", "kv:write", { scp: "kv:write openid" }, true],
  ["scope", "kv", { scope: "kv:write" }, false],
  ["name", "ops", { name: "not ops" }, false],
  ["email", "kim@example.com", { email: "Kim@Example.com", email_verified: true }, true],
  ["email", "kim@example.com", { email: "\u212Aim@example.com" }, false],
  ["email", "kim@example.com", { email: "kim@example.com", email_verified: false }, false],
  ["email", "kim@example.com", { email: "kim@example.com", email_verified: "false" }, false],
  ["phone_number", "+1", { phone_number: "+1", phone_number_verified: false }, false],
  ["https://a.example/email", "k@a", { "https://a.example/email": "k@a", phone_number_verified: false }, true],
  ["https://a.example/email", "k@a", { "https://a.example/email": "k@a", email_verified: false }, false],
  ["user.email", "k@a", { user: { email: "k@a" }, email_verified: false }, false],
  ["user.email", "k@a", { user: { email: "k@a" }, email_verified: true }, true],
  ["custom:email", "k@a", { "custom:email": "k@a", "custom:email_verified": false }, false],
  ["email", "k@a", { email: "k@a", "https://a.example/email_verified": false }, false],
])("a rule for %s = %s and the claims %j: %s", async (claim, value, claims, isMatch) => {
  const response = await clientWith({ rules: [{ claim, value, role: "admin" }] }).get(
    "/v1/token",
    bearer(await provider.sign(claims)),
  );
  expect(response.status).toBe(isMatch ? 200 : 403);
  expect((await response.text()).includes(`(${claim} `)).toBe(!isMatch);
});

test("an unverified address is not the name of an author, and the log says why its rule was skipped", async () => {
  client = clientWith({ rules: [...rules, { role: "reader" }] });
  const token = await provider.sign({ email: "ann@example.com", email_verified: false });
  expect(await (await client.get("/v1/token", bearer(token))).json()).toMatchObject({ name: "1", role: "reader" });
  expect(logged().at(-1)).toMatchObject({ event: "claim_ignored", claim: "email" });
});

test.each<[string, JWTPayload, string?]>([
  ["iss", { iss: `${issuer}/` }],
  ["aud", { aud: ["other"] }],
  ["aud", { aud: [], client_id: audience }],
  ["nbf", { nbf: 4_000_000_000 }],
  ["exp", {}, "-1m"],
])("the response and the log name the claim %s of %j", async (claim, claims, expires) => {
  const response = await client.get("/v1/kv", bearer(await provider.sign(claims, "1", expires)));
  expect([response.status, await response.text()]).toEqual([401, expect.stringContaining(`claim ${claim}`)]);
  expect(logged().at(-1)).toMatchObject({ event: "unauthorized", claim });
});

test("another claim can hold the audience", async () => {
  client = clientWith({ audienceClaim: "client_id" });
  const status = async (claims: JWTPayload): Promise<number> =>
    (await client.get("/v1/kv", bearer(await provider.sign({ groups: ["ops"], ...claims })))).status;
  expect([await status({ aud: [], client_id: audience }), await status({})]).toEqual([200, 401]);
});

test.each([
  [{}, 200],
  [{ origin: "http://localhost" }, 200],
  [{ "sec-fetch-site": "none" }, 200],
  [{ origin: "http://localhost:81" }, 403],
  [{ origin: "null" }, 403],
  [{ origin: "https://other.example", "sec-fetch-site": "cross-site" }, 403],
  [{ "sec-fetch-site": "same-site" }, 403],
])("with %j the sign-in of Cloudflare Access gets %i, and a token that the page sends 200", async (page, status) => {
  const token = await provider.sign({ groups: ["ops"] });
  const send = async (credential: object): Promise<number[]> => {
    const headers = { ...page, ...credential };
    const own = await client.send("POST", "/v1/get", { body: '{"keys":["a"]}', headers });
    return [own.status, (await client.send("POST", "/v3/kv/put", { body: '{"key":"YQ=="}', headers })).status];
  };
  expect(await send({ "cf-access-jwt-assertion": token })).toEqual([status, status]);
  expect(await send(bearer(token))).toEqual([200, 200]);
});
