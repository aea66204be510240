/** Deletes a group during a deploy, while nodes of the first release can't do it. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../src/kv-node.ts";
import { ids, startDeploy } from "./deploy.ts";
import { loadRelease } from "./nodes.ts";

test("a group of released nodes is deleted when they have been replaced, and stays deleted with them", async () => {
  const { KeyValueNode: released } = await loadRelease("1d6e049");
  const { deploy, ask } = startDeploy("tenant");
  deploy(released);
  expect(await ask("PUT", "/kv/key")).toMatchObject({ status: 201 });
  expect(await ask("PUT", "?max_bytes=1")).toMatchObject({ status: 400 });
  const refused = { status: 202, body: { state: "deleting", remaining: ids } };
  expect(await ask("DELETE", "?confirm=tenant")).toMatchObject(refused);
  expect(await ask("PUT", "/kv/key")).toMatchObject({ status: 200 });
  deploy(KeyValueNode);
  expect(await ask("DELETE", "?confirm=tenant")).toMatchObject({ status: 200, body: { state: "deleted" } });
  deploy(released);
  expect(await ask("PUT", "/kv/key?timeout=2s")).toMatchObject({ status: 503 });
  deploy(KeyValueNode);
  expect(await ask("PUT", "/kv/key")).toMatchObject({ status: 410, body: { code: "group_deleted" } });
});
