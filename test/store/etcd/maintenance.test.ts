/** Tests what etcd's Maintenance service tells of full storages. */

import { expect, test } from "vitest";
import type { Authorizer } from "../../../src/store/http/auth/auth.ts";
import type { ClusterClient, NodeQuery } from "../../../src/group/client/cluster-client.ts";
import { ApiError } from "../../../src/group/base/errors.ts";
import type { StoreClient } from "../../../src/store/service/store.ts";
import { type Call, memberIdOf } from "../../../src/store/etcd/call.ts";
import type { UnaryMethod } from "../../../src/store/etcd/method.ts";
import { methods } from "../../../src/store/etcd/methods.ts";
import { statusOf } from "../../../src/store/etcd/status.ts";
import { encodeAnswer } from "../../../src/store/model/query-codec.ts";
import type { StoreStatus } from "../../../src/node/protocol/calls.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";
import type { Json } from "./etcd-app.ts";

const position = { node: "n1", term: "3", index: "8", leader: "n1", generation: 0 };
const roomy: StoreStatus = { bytes: 700, limit: 1000, isFull: false, fullInMs: null };
const full: StoreStatus = { bytes: 950, limit: 1000, isFull: true, fullInMs: 0 };

/** Calls a method of a group whose nodes have these storages. */
async function call(
  method: string,
  stores: Readonly<Record<string, StoreStatus>>,
  request: object = {},
): Promise<Json> {
  const log = { firstIndex: 1, lastIndex: 8, lastTerm: 3, commitIndex: 8, appliedIndex: 8 };
  const attempts = Object.entries(stores).map(([id, store]) => {
    const status = {
      id,
      role: "follower",
      term: 3,
      leader: "n1",
      log,
      members: [{ id, role: "voter" }],
      standing: "member",
      store,
    };
    const body = new TextEncoder().encode(JSON.stringify({ ...status, generation: 0 }));
    return { member: { id, role: "voter" }, attempt: { kind: "answer", body, position } };
  });
  const counts = { compactRevision: 0, keys: 1, leases: 0, sizeBytes: 60 };
  const cluster = {
    callAll: () => Promise.resolve(attempts),
    members: () => [],
    // The nearest node is behind.
    queryNodes: (_: unknown, { members }: NodeQuery) => {
      const [revision, index] = members === undefined ? [2, "4"] : [5, "8"];
      return Promise.resolve({
        body: encodeAnswer({ status: "status", revision, ...counts }),
        position: { ...position, index },
      });
    },
  };
  const made: Call = {
    cluster: cluster as unknown as ClusterClient,
    authorizer: {} as Authorizer,
    store: {} as StoreClient,
    target: new FakeNamespace().target(1000),
    url: "https://kv.example",
    signal: new AbortController().signal,
    background: () => undefined,
  };
  return (await (methods.get(method) as UnaryMethod).answer(made, request)) as Json;
}

test("a full node has a NOSPACE alarm, which ends by itself", async () => {
  const raised = await call("maintenance/alarm", { n1: roomy, n2: full });
  expect(raised["alarms"]).toEqual([{ memberID: memberIdOf("default", "n2"), alarm: "NOSPACE" }]);
  expect(await call("maintenance/alarm", { n1: roomy, n2: full }, { action: "DEACTIVATE", alarm: 1 })).toEqual({});
  expect(await call("maintenance/alarm", { n1: roomy, n2: roomy })).toEqual({});
});

test("the status has the used size, the limit and the error", async () => {
  const sizes = { dbSize: "950", dbSizeInUse: "950", dbSizeQuota: "1000" };
  const errors = ["etcdserver: mvcc: database space exceeded"];
  expect(await call("maintenance/status", { n1: full })).toMatchObject({ ...sizes, errors });
  expect(await call("maintenance/status", { n1: roomy })).toMatchObject({ dbSize: "700", dbSizeQuota: "1000" });
});

test("a refused write has etcd's text and code", () => {
  const error = statusOf(new ApiError("store_full", "The store is full."));
  expect([error.httpStatus, error.body()]).toEqual([
    429,
    {
      error: "etcdserver: mvcc: database space exceeded",
      message: "etcdserver: mvcc: database space exceeded",
      code: 8,
    },
  ]);
});

test("the status has the revision of the node that reports", async () => {
  expect(await call("maintenance/status", { n1: roomy })).toMatchObject({ header: { revision: "5" } });
});
