/** Tests results with many items, which the leader reads after the turn of their command. */

import { afterEach, expect, test } from "vitest";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import { deleteOperation, keysWithPrefix, single } from "../../../src/store/model/operations.ts";
import { decodeResult } from "../../../src/store/model/result-codec.ts";
import { ApiClient } from "./api-client.ts";
import { bytes, calm, eventually, TestGroup, text } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  await reset();
});

const keys = 5000;

async function filled(group: TestGroup): Promise<ApiClient> {
  await group.leader();
  const client = new ApiClient(group);
  for (let from = 0; from < keys; from += 1000) {
    const lines = Array.from({ length: 1000 }, (_, at) => `{"put":{"key":"many/${from + at}","value":"${from + at}"}}`);
    await (await client.fetch("POST", "batch", { body: lines.join("\n") })).arrayBuffer();
  }
  return client;
}

/**
 * Deletes all keys, and counts the correct items of the result. A Worker gives up on a former leader that is silent for a second,
 * which a busy machine can cause. So this calls the node itself.
 */
async function deleteAll(group: TestGroup, node: string): Promise<unknown> {
  const body = single(deleteOperation(keysWithPrefix(bytes("many/")), "values"));
  const outcome = await group.propose(node, encodeCommand({ body, idempotency: null }));
  const result = "done" in outcome ? decodeResult(outcome.done) : undefined;
  const deletion = result?.status === "txn" ? result.txn.results[0] : undefined;
  if (deletion?.kind !== "delete") return outcome;
  return deletion.previous.filter(({ key, value }) => text(key) === `many/${text(value!)}`).length;
}

test("the result is complete if leadership is transferred and the keys are written again meanwhile", async () => {
  const group = new TestGroup(calm);
  const client = await filled(group);
  const { id: node, log } = await group.leader();
  const deleted = deleteAll(group, node);
  await eventually("the deletion's entry", async () =>
    (await group.status(node)).log.lastIndex > log.lastIndex ? true : null,
  );
  expect(await group.put(node, "many/1", "new")).toHaveProperty("done");
  expect((await client.call("POST", "cluster/transfer", {})).status).toBe(200);
  expect(await deleted).toBe(keys);
});
