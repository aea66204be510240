/** Tests raftctl behind a stand-in for Cloudflare Access that wants a service token. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { fetchWithServiceToken, serviceTokenHeaders } from "../../../src/tools/cli/service-token.ts";

afterEach(() => void vi.unstubAllEnvs());

test("a service token goes with each request, and follows no redirect", async () => {
  const seen: string[] = [];
  const server = createServer(({ url, headers }, response) => {
    const names = ["cf-access-client-id", "cf-access-client-secret", "authorization"];
    seen.push([url, ...names.map((name) => headers[name])].join(" "));
    response.writeHead(url === "/moved" ? 302 : 200, { location: "/elsewhere" }).end();
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  vi.stubEnv("RAFT_ACCESS_ID", "id.access");
  vi.stubEnv("RAFT_ACCESS_SECRET", "secret\n");
  const init = { headers: { authorization: "Bearer token" } };
  expect((await fetchWithServiceToken(`${origin}/v1`, init)).status).toBe(200);
  expect((await fetchWithServiceToken(`${origin}/moved`, init)).status).toBe(302);
  expect(seen).toEqual(["/v1 id.access secret Bearer token", "/moved id.access secret Bearer token"]);
});

test.each([
  ["POST", 301, []],
  ["POST", 302, []],
  ["PUT", 303, []],
  ["POST", 307, ["POST"]],
  ["POST", 308, ["POST"]],
  ["DELETE", 301, ["DELETE"]],
  ["GET", 303, ["GET"]],
])("a %s follows the redirect %d only if it keeps its method", async (method, status, expected) => {
  const seen: unknown[] = [];
  const server = createServer((request, response) => {
    if (request.url === "/new") seen.push(request.method);
    response.writeHead(request.url === "/new" ? 200 : status, { location: "/new" }).end();
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const response = await fetchWithServiceToken(`http://127.0.0.1:${port}/old`, { method });
  expect([response.ok, seen]).toEqual([expected.length > 0, expected]);
});

test("half of a service token is refused, and empty variables count as unset", () => {
  expect(() => serviceTokenHeaders({ RAFT_ACCESS_ID: "id.access" })).toThrow("Set both");
  expect(() => serviceTokenHeaders({ RAFT_ACCESS_ID: "id.access", RAFT_ACCESS_SECRET: "a\nb" })).toThrow("Set both");
  expect(serviceTokenHeaders({ RAFT_ACCESS_ID: "", RAFT_ACCESS_SECRET: " " })).toBeUndefined();
});
