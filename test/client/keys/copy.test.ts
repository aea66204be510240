/** `copy` and `move` follow the pages of a prefix. */

import { expect, test } from "vitest";
import { connect, type RaftClient } from "../../../src/client/index.ts";
import { maxCopiedKeys } from "../../../src/store/service/copy/plan.ts";
import { TestClient } from "../../store/http/client.ts";

async function withTwoPages(worker = new TestClient()): Promise<RaftClient> {
  const raft = connect({
    fetch: (url, init) => worker.send(init.method ?? "GET", url.slice(url.indexOf("/v1")), init),
  });
  const keys = Array.from({ length: maxCopiedKeys + 1 }, (_, at) => `a/${1000 + at}`);
  await raft.batch(keys.map((key) => ({ put: { key, value: key } })));
  return raft;
}

test("a move reports its progress, and a repetition with its idempotency key the same result", async () => {
  const raft = await withTwoPages();
  const seen: number[] = [];
  const once = { idempotencyKey: "once" };
  const first = await raft.move({ prefix: "a/" }, "b/", { ...once, onProgress: ({ keys }) => seen.push(keys) });
  expect(seen).toEqual([maxCopiedKeys, maxCopiedKeys + 1]);
  expect(await raft.move({ prefix: "a/" }, "b/", once)).toEqual(first);
});

test("an empty idempotency key is refused, because later calls would count as repetitions", async () => {
  const raft = await withTwoPages();
  await expect(raft.move("a/1000", "b", { idempotencyKey: "" })).rejects.toThrow("`idempotencyKey` must be");
});

test("the error of a later page says that a part is done, and the same call continues", async () => {
  const raft = await withTwoPages();
  await raft.put("b/1250", "taken");
  await expect(raft.copy({ prefix: "a/" }, "b/")).rejects.toMatchObject({
    code: "precondition_failed",
    ambiguous: true,
    facts: { key: "b/1250", keys: maxCopiedKeys },
  });
  await raft.delete("b/1250");
  expect(await raft.copy({ prefix: "a/" }, "b/")).toMatchObject({ keys: 1, skipped: maxCopiedKeys });
});

test.each(["copy", "move"] as const)("a later page of a %s does not reach a successor of the group", async (method) => {
  const worker = new TestClient();
  const raft = await withTwoPages(worker);
  const recreate = (): void => {
    const epoch = Math.floor(Date.now() / 1000);
    Object.assign(worker.group, { generation: epoch, groupId: `f00d.${epoch}.${epoch}` });
  };
  const call = raft[method]({ prefix: "a/" }, "b/", { onProgress: recreate });
  await expect(call).rejects.toThrow(/^group_deleted: .* Keys done so far: \d+\.$/);
  expect(await raft.get("b/1250")).toBeNull();
});

test("a source or an option of another kind is refused before anything is sent", async () => {
  const raft = connect({ fetch: () => Promise.reject(new Error("sent")) });
  const calls = [
    raft.move("a", "b", { revision: 2 } as never),
    raft.copy("a", "b", { overwrite: true } as never),
    raft.copy({ key: "a" } as never, "b"),
    raft.copy({} as never, "b"),
    raft.copy("a", undefined as never),
  ];
  await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: "invalid_parameter" })));
});

test("a move that would stop at the same key again does not advise a repetition", async () => {
  const raft = await withTwoPages();
  await raft.put("a//x", "");
  await raft.move({ prefix: "a/1" }, "a/!");
  const call = raft.move({ prefix: "a/" }, "a", { existing: "replace" });
  await expect(call).rejects.toThrow(/^invalid_key: .* Keys done so far: \d+\.$/);
});
