/** Bugs that the fuzzer found, each with the input that shows it. */

import { describe, expect, test, vi } from "vitest";
import { encodeBundle } from "../../../src/node/protocol/bundle.ts";
import { internalPath, refusalStatus } from "../../../src/node/protocol/calls.ts";
import { encodeFrame } from "../../../src/node/transport/frame.ts";
import { encodePage } from "../../../src/support/sql/page-codec.ts";
import {
  addChecksum,
  decodePageAnswer,
  emptyChecksum,
  encodeSnapshotPage,
  type PageAnswer,
} from "../../../src/node/transport/snapshot-page.ts";
import type { InstallSnapshot, Message } from "../../../src/raft/message.ts";
import { StoreApp } from "../../store/http/store-client.ts";
import { frameOf } from "./frame-sketch.ts";
import { SingleNode } from "./single-node.ts";
import { snapshot } from "./snapshot-source.ts";

vi.spyOn(console, "log").mockImplementation(() => undefined);

const ends = { from: "n2", to: "n1" };
const sketch = { ...ends, groupId: null, storageId: null, toStorageId: null, incarnation: 1, messages: [] };

function frameWith(node: SingleNode, message: Message) {
  return { ...frameOf(sketch, node.truth), messages: [message] };
}

test("a term near the greatest number is refused, because the next one could not be stored or sent", async () => {
  const node = await SingleNode.make("follower");
  const before = node.portrait();
  const frame = frameWith(node, { type: "timeoutNow", ...ends, term: 2 ** 53 - 1 });
  const response = await node.object.call(internalPath.raft, encodeFrame(frame));
  expect(response.status).toBe(refusalStatus);
  expect(await response.json()).toMatchObject({
    code: "bad_request",
    message: "n2 sent an impossible term",
  });
  expect(node.portrait()).toBe(before);
  node.close();
});

test("a node does not store the storage id of a peer whose first frame is refused", async () => {
  const node = await SingleNode.make("follower");
  const writes = node.object.writes;
  const stranger = { ...sketch, from: "n3", storageId: "made up" };
  const message: Message = { type: "timeoutNow", from: "n3", to: "n1", term: 2 ** 53 - 1 };
  const frame = { ...frameOf(stranger, node.truth), messages: [message] };
  expect((await node.object.call(internalPath.raft, encodeFrame(frame))).status).toBe(refusalStatus);
  expect(node.object.writes).toBe(writes);
  node.close();
});

test("a bundle without calls is refused, because its answers would never end", async () => {
  const node = await SingleNode.make("follower");
  const response = await node.object.call(internalPath.bundle, encodeBundle([]));
  expect(response.status).toBe(refusalStatus);
  expect(await response.json()).toMatchObject({ code: "bad_request" });
  node.close();
});

describe("a snapshot page with a valid checksum", () => {
  const message: InstallSnapshot = { type: "installSnapshot", ...ends, term: 2, round: 3, snapshot };
  const key = new Uint8Array([1]).buffer;
  const columns = ["lease", "key"];

  async function take(rows: readonly (readonly (string | number | null | ArrayBuffer)[])[]): Promise<PageAnswer> {
    const node = await SingleNode.make("follower");
    const bytes = encodePage([{ table: "kv_lease_keys", columns, rows }], 100);
    const part = {
      message,
      cutId: "cut",
      sequence: 0,
      checksum: addChecksum(emptyChecksum, bytes),
      page: { bytes, done: false },
    };
    const response = await node.object.call(internalPath.snapshot, encodeSnapshotPage(frameWith(node, message), part));
    expect(node.object.aborted).toBeNull();
    const { answer } = decodePageAnswer(new Uint8Array(await response.arrayBuffer()));
    node.close();
    return answer;
  }

  test("is accepted if its table can store it", async () => {
    expect(await take([["7", key]])).toMatchObject({ result: "staged", sequence: 1 });
  });

  test("and a duplicate row ends the snapshot, not the node", async () => {
    const rows = [
      ["7", key],
      ["8", key],
      ["7", key],
    ];
    expect(await take(rows)).toMatchObject({
      result: "corrupt",
      sequence: 0,
      detail: "a row that the table kv_lease_keys can't hold",
    });
  });

  test("and the number NaN is refused", async () => {
    expect(await take([[Number.NaN, key]])).toMatchObject({ result: "refused", detail: "NaN instead of a number" });
  });
});

test("renewing a lock with a lease that does not hold it does not renew the lease", async () => {
  const app = new StoreApp();
  await app.call("POST", "leases?ttl=60s&id=7");
  app.group.advance(20_000);
  for (const path of ["locks/deploy/renew?lease=7", "elections/primary/renew?lease=7"]) {
    expect(await app.call("POST", path)).toMatchObject({ status: 409 });
  }
  app.group.advance(20_000);
  // A write advances the time of the log.
  await app.put("a", "1");
  expect(await app.call("GET", "leases/7")).toMatchObject({ body: { remaining_ms: 20_000 } });
});
