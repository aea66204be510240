/** Tests a node that fails at the same entry again and again: it pauses, answers stale reads, and returns. */

import { afterEach, expect, test } from "vitest";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

test("a node whose state machine always throws pauses longer each time, names the entry, and returns by itself", async () => {
  const group = new TestGroup();
  const client = new ApiClient(group);
  const leader = await group.leader();
  await client.put("a", "first");
  const [broken = ""] = group.followers(leader);
  await eventually("the first value", async () => {
    const read = await group.get(broken, "a", "stale");
    return "done" in read && read.done === "first" ? true : null;
  });
  faults.broken.add(group.object(broken));
  const startedBefore = faults.starts.get(group.object(broken)) ?? 0;
  expect(await client.put("a", "second")).toBe(200);
  const { paused } = await eventually("a pause", async () => {
    const status = await group.status(broken).catch(() => null);
    return status?.paused === undefined ? null : status;
  });
  expect(paused).toMatchObject({ reason: "Error: the state machine failed" });
  const entries = (await group.status(leader.id)).log;
  expect(paused?.entry).toBeLessThanOrEqual(entries.commitIndex);
  // Between two instances the object does not answer.
  await eventually("a stale read", async () => {
    const read = await group.get(broken, "a", "stale").catch(() => null);
    return read !== null && "done" in read && read.done === "first" ? true : null;
  });
  await eventually("the pause in the status of the cluster", async () => {
    const { nodes } = (await client.call("GET", "cluster")).body as { nodes: { id: string; paused?: object }[] };
    return nodes.find(({ id }) => id === broken)?.paused ?? null;
  });
  // The others go on, and do not make it fail more often.
  for (let count = 0; count < 20; count += 1) expect(await client.put("a", `${count}`)).toBe(200);
  expect((faults.starts.get(group.object(broken)) ?? 0) - startedBefore).toBeLessThanOrEqual(5);
  faults.broken.clear();
  await eventually("the newest value", async () => {
    const read = await group.get(broken, "a", "stale").catch(() => null);
    return read !== null && "done" in read && read.done === "19" ? true : null;
  });
});
