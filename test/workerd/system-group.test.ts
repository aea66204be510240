/** Tests the group in which a deployment keeps its own data. */

import { reset } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { createApp } from "../../src/app.ts";
import { ClusterClient } from "../../src/cluster/cluster-client.ts";
import { StoreClient } from "../../src/cluster/store.ts";
import { systemTarget } from "../../src/cluster/target.ts";
import type { Env } from "../../src/env.ts";
import { oneKey, putOperation, rangeOperation, single } from "../../src/kv/operations.ts";

afterEach(() => reset());

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

test("the deployment's own group stores data, which a caller without limits can read", async () => {
  const store = new StoreClient(new ClusterClient(), systemTarget(env as unknown as Env));
  await store.txn(single(putOperation({ key: bytes("a"), value: bytes("1") })));
  const { range } = await store.range(rangeOperation(oneKey(bytes("a"))));
  expect(range.items.map(({ value }) => value)).toEqual([bytes("1")]);
  const request = new Request("http://localhost/v1/groups/_system/kv/a");
  const answer = await createApp().fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" });
  expect([answer.status, await answer.text()]).toEqual([200, "1"]);
});
