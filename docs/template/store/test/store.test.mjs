/** Runs the Worker with all its nodes: `npm test`. */

import assert from "node:assert/strict";
import { after, afterEach, test } from "node:test";
import { startCluster } from "durable-raft/testing";

// The cluster requires an API_TOKEN, as a deployment does.
const cluster = await startCluster({ token: "only-for-this-test" });
afterEach(() => cluster.reset());
after(() => cluster.stop());

// `cluster.fetch` would add the token, so a visitor uses the plain `fetch`.
const visit = (path, init) => fetch(new URL(path, cluster.url), init);

test("a visitor reads the greeting without a token", async () => {
  await cluster.connect().put("greeting", "hello");
  const response = await visit("/greeting");
  assert.equal(response.status, 200);
  assert.deepEqual(await response.json(), { greeting: "hello" });
});

test("the store's API refuses a visitor without a token", async () => {
  assert.equal((await visit("/v1/kv/greeting")).status, 401);
  assert.equal((await visit("/v1/kv/greeting", { method: "PUT", body: "bye" })).status, 401);
});

test("updates continue after the crash of the leader", async () => {
  const raft = cluster.connect();
  const invite = (name) => raft.update("guests", (list = []) => [...list, name]);
  await invite("Ada");
  await cluster.stopLeader();
  await invite("Grace");
  assert.deepEqual(await raft.getJson("guests"), ["Ada", "Grace"]);
});
