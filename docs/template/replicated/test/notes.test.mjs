/** Runs the Worker with all its nodes: `npm test`. */

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { live } from "durable-raft/live";
import { startCluster } from "durable-raft/testing";

// The cluster requires an API_TOKEN, as a deployment does. Only `cluster.fetch` adds it to a request.
const cluster = await startCluster({ token: "only-for-this-test" });
after(() => cluster.stop());

test("a page's note survives the crash of the leader", async () => {
  const page = live(new URL("/live", cluster.url));
  await page.send({ add: "Buy milk" });
  page.close();
  await cluster.stopLeader({ group: "everybody" });
  const notes = await (await fetch(new URL("/notes", cluster.url))).json();
  assert.deepEqual(notes, [{ id: 1, text: "Buy milk" }]);
});
