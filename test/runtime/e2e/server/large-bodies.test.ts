/** Tests that a client with a large body gets the response that refuses it, and not a broken connection. */

import { connect } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";

let cluster: LocalCluster;

beforeAll(async () => {
  cluster = await startTestCluster();
});

afterAll(() => cluster.stop());

test.each([
  ["PUT", "/v1/kv/large", 413],
  ["PUT", "/v1/kv/large?tttl=5s", 400],
  ["POST", "/v1/txn", 413],
  ["POST", "/v3/kv/put", 400],
  ["POST", "/v1/nowhere", 404],
])("%s %s gets %i", async (method, path, status) => {
  const init = { method, body: new Uint8Array(8 * 1024 * 1024) };
  for (let round = 0; round < 5; round += 1) {
    const response = await fetch(new URL(path, cluster.url), init);
    expect([response.status, await response.text()]).toEqual([status, expect.stringContaining("error")]);
  }
});

test("a body that no path takes gets a response, too", async () => {
  const init = { method: "PUT", body: new Uint8Array(32 * 1024 * 1024) };
  for (let round = 0; round < 3; round += 1) {
    expect((await fetch(new URL("/v1/kv/large", cluster.url), init)).status).toBe(413);
  }
});

test("a client that asks first does not have to send its body", async () => {
  const { port } = cluster.url;
  const answer = await new Promise<string>((resolve, reject) => {
    const socket = connect(Number(port), "127.0.0.1");
    const head =
      "PUT /v1/kv/large HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8000000\r\nExpect: 100-continue\r\n\r\n";
    socket.once("data", (data) => {
      resolve(data.toString());
      socket.destroy();
    });
    socket.once("error", reject);
    socket.write(head);
  });
  expect(answer).toMatch(/^HTTP\/1\.1 413 /);
});
