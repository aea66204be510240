/** Tests streams of messages from real nodes: their content and their end. */

import { afterEach, describe, expect, test, vi } from "vitest";
import { internalHeader, internalOrigin, internalPath, type NodeStatus } from "../../../src/node/protocol/calls.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { maxRequestBytes } from "../../../src/node/streams/subscribers.ts";
import { numbersRequest } from "../../harness/number-machine.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { type Answer, bytes, eventually, refusalOf, steady } from "./test-group.ts";
import { askForStream, openStream, TestStream } from "./test-stream.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const shortLog = { keepEntries: 5, keepBytes: 1_000_000, maxEntries: 20, maxBytes: 10_000_000, maxPageBytes: 500 };

async function settledGroup(): Promise<{ group: NumberGroup; leader: NodeStatus; follower: string }> {
  const group = new NumberGroup();
  const leader = await group.leader();
  return { group, leader, follower: group.followers(leader)[0]! };
}

/** Adds 0, 1, …; returns the new length of the list. */
async function add(group: NumberGroup, id: string, count: number): Promise<number> {
  for (let number = 0; number < count - 1; number += 1) await group.add(id, number);
  return await group.add(id, count - 1);
}

/** `1=0`, `2=1`, … */
function messages(count: number): string[] {
  return Array.from({ length: count }, (_, place) => `${place + 1}=${place}`);
}

async function expectNobody(group: NumberGroup, id: string): Promise<void> {
  await eventually("the end of all subscriptions", async () => ((await group.subscribers(id)) === 0 ? true : null));
}

describe("a stream", () => {
  test("replays old messages and continues with new ones on each node, with what waits in one chunk", async () => {
    // It opens each stream once, and a node refuses that during an election. The query starts the first one.
    const group = new NumberGroup(steady);
    await group.call("n1", internalPath.query, bytes("how many?"));
    const leader = await group.leader();
    await add(group, leader.id, 2);
    const streams = await Promise.all(group.ids.map((id) => openStream(group, id, { from: 1, opening: true })));
    for (const number of [2, 3]) await group.add(leader.id, number);
    for (const stream of streams) {
      expect(await stream.read(5)).toEqual(["opened 2", ...messages(4)]);
      expect(stream.chunks.slice(0, 2)).toEqual([1, 2]);
      expect(Number(stream.headers.get(internalHeader.index))).toBeGreaterThan(2);
      await stream.cancel();
    }
  });

  test("receives the passage of time from an otherwise idle node", async () => {
    const { group, follower } = await settledGroup();
    const stream = await openStream(group, follower, { ticks: true });
    const [first = "", second = ""] = await stream.read(2);
    const [firstMs, secondMs] = [first, second].map((message) => Number(message.replace("at ", "")));
    expect(secondMs).toBeGreaterThan(firstMs!);
    await stream.cancel();
  });

  test("continues while the leader changes", async () => {
    const { group, leader, follower } = await settledGroup();
    const streams = await Promise.all(group.ids.map((id) => openStream(group, id, { from: 1 })));
    await add(group, leader.id, 1);
    expect((await group.call(leader.id, internalPath.transfer, bytes(JSON.stringify({ to: follower })))).status).toBe(
      200,
    );
    await group.leader();
    await group.add(follower, 1);
    for (const stream of streams) {
      expect(await stream.read(2)).toEqual(messages(2));
      await stream.cancel();
    }
  });

  test("continues after its node has installed a snapshot", async () => {
    const { group, leader, follower } = await settledGroup();
    for (const id of group.ids) {
      faults.configure(group.object(id), { RAFT_LOG: shortLog });
      await group.abort(id);
    }
    const { id } = await group.leader();
    const away = id === follower ? leader.id : follower;
    await add(group, id, 3);
    const stream = await openStream(group, away, { from: 1 });
    expect(await stream.read(3)).toEqual(messages(3));
    group.isolate(away);
    for (let number = 3; number < 60; number += 1) await group.add(id, number);
    faults.heal();
    expect(await stream.read(60)).toEqual(messages(60));
    expect(await group.metric(away, "durable_raft_snapshots_installed_total")).toBe(1);
    await group.add((await group.leader()).id, 60);
    expect((await stream.read(61)).at(-1)).toBe("61=60");
    await stream.cancel();
  });
});

describe("a stream begins", () => {
  test("with all entries that were committed before the request, also on a follower that was behind", async () => {
    const { group, leader, follower } = await settledGroup();
    group.isolate(follower);
    await add(group, leader.id, 3);
    faults.heal();
    // The node refuses until it knows its leader again.
    const stream = await eventually("a stream", async () => {
      const answer = await askForStream(group, follower, numbersRequest({ opening: true }));
      return answer instanceof TestStream ? answer : null;
    });
    expect(await stream.read(1)).toEqual(["opened 3"]);
    await stream.cancel();
  });

  test("on a node without a leader only for clients that accept an old state, and not before their index", async () => {
    const { group, leader, follower } = await settledGroup();
    const index = 1 + (await add(group, leader.id, 1));
    await eventually("one number there", async () => {
      return (await group.status(follower)).log.appliedIndex >= index ? true : null;
    });
    group.isolate(follower);
    const ask = async (headers: Record<string, string>): Promise<TestStream | Answer> =>
      await askForStream(group, follower, numbersRequest({ opening: true }), {
        [internalHeader.timeoutMs]: "300",
        ...headers,
      });
    const refused = (answer: TestStream | Answer): string | undefined => refusalOf(answer as Answer)?.code;
    expect(["timeout", "not_leader"]).toContain(refused(await ask({})));
    const stale = { [internalHeader.consistency]: "stale" };
    const stream = (await ask(stale)) as TestStream;
    expect(await stream.read(1)).toEqual(["opened 1"]);
    await stream.cancel();
    expect(refused(await ask({ ...stale, [internalHeader.minIndex]: "999" }))).toBe("timeout");
  });

  test("not with a request that makes the state machine fail, which continues to serve others", async () => {
    const { group, leader } = await settledGroup();
    const stream = await openStream(group, leader.id, { from: 1 });
    const answer = (await askForStream(group, leader.id, bytes("{"))) as Answer;
    expect(refusalOf(answer)).toMatchObject({ ambiguous: false });
    await group.add(leader.id, 0);
    expect(await stream.read(1)).toEqual(messages(1));
    expect(await group.subscribers(leader.id)).toBe(1);
    await stream.cancel();
  });

  test("not with a request that is too long", async () => {
    const { group, leader } = await settledGroup();
    const answer = (await askForStream(group, leader.id, new Uint8Array(maxRequestBytes + 1))) as Answer;
    expect(refusalOf(answer)).toMatchObject({ code: "too_large", ambiguous: false });
  });
});

test("a stream is not opened for a client that disconnected while the node waited for a newer state", async () => {
  const { group, leader } = await settledGroup();
  const { log } = await group.status(leader.id);
  const catchUp = await group.inNode(leader.id, ({ requests }) => vi.spyOn(requests, "catchUpWith"));
  const leaving = new AbortController();
  const opening = group.stub(leader.id).fetch(internalOrigin + internalPath.subscribe, {
    method: "POST",
    headers: {
      [internalHeader.group]: group.name,
      [internalHeader.node]: leader.id,
      [internalHeader.consistency]: "stale",
      [internalHeader.minIndex]: String(log.appliedIndex + 1),
    },
    body: numbersRequest({}),
    signal: leaving.signal,
  });
  await expect.poll(() => catchUp.mock.calls).toHaveLength(1);
  leaving.abort();
  await expect(opening).rejects.toThrow("abort");
  await group.add(leader.id, 1);
  await expect.poll(() => catchUp.mock.settledResults).toMatchObject([{ type: "fulfilled", value: null }]);
  await expectNobody(group, leader.id);
});

describe("a stream ends", () => {
  test("as complete when the state machine has finished", async () => {
    const { group, leader } = await settledGroup();
    const stream = await openStream(group, leader.id, { from: 1, to: 2 });
    await add(group, leader.id, 3);
    expect(await stream.read()).toEqual([...messages(2), "complete"]);
    expect(stream.end).toBe("complete");
    await expectNobody(group, leader.id);
  });

  test("by the state machine when its reader is too slow, with all messages up to there", async () => {
    const { group, leader } = await settledGroup();
    const stream = await openStream(group, leader.id, { from: 1, maxPendingBytes: 1_000_000 });
    const size = 200_000;
    for (let count = 0; count < 40; count += 1) await group.add(leader.id, "7".repeat(size));
    await expectNobody(group, leader.id);
    const read = await stream.read();
    const last = Number(/^slow (\d+)$/.exec(read.at(-1) ?? "")?.[1]);
    expect([last, stream.end]).toEqual([read.length, "complete"]);
    expect(read.slice(0, -1).map((message) => message.slice(0, message.indexOf("=")))).toEqual(
      messages(last - 1).map((message) => message.slice(0, message.indexOf("="))),
    );
  });

  test("at its node as soon as the client disconnects, even if no message is sent", async () => {
    const { group, follower } = await settledGroup();
    const stream = await openStream(group, follower);
    expect(await group.subscribers(follower)).toBe(1);
    await stream.cancel();
    await expectNobody(group, follower);
  });

  test("when its node crashes, without messages that the crash undoes", async () => {
    const { group, leader, follower } = await settledGroup();
    const stream = await openStream(group, follower, { from: 1 });
    await add(group, leader.id, 2);
    expect(await stream.read(2)).toEqual(messages(2));
    // The entry was applied and published in one turn whose commit fails.
    faults.spoilApply(group.object(follower));
    await group.add(leader.id, 2);
    expect(await stream.read()).toEqual(messages(2));
    expect(stream.end).toBe("failed");
    await group.leader();
    const again = await openStream(group, follower, { from: 3 });
    expect(await again.read(1)).toEqual(["3=2"]);
    await again.cancel();
  });

  test("broken off when its node is removed from the group", async () => {
    const { group, leader, follower } = await settledGroup();
    const stream = await openStream(group, follower, { from: 1 });
    await add(group, leader.id, 1);
    const request = bytes(JSON.stringify({ force: true, changes: [{ action: "remove", id: follower }] }));
    expect((await group.call(leader.id, internalPath.members, request)).status).toBe(200);
    // The node may have to learn of its removal from others.
    await eventually("a node that knows of its removal", async () => {
      return (await group.status(follower)).standing === "member" ? null : true;
    });
    expect(await stream.read()).toEqual(messages(1));
    expect(stream.end).toBe("broken off");
    expect(refusalOf((await askForStream(group, follower, numbersRequest())) as Answer)?.code).toBe("removed");
  });

  test("broken off when its node becomes its own group", async () => {
    const { group, leader, follower } = await settledGroup();
    const stream = await openStream(group, follower, { from: 1 });
    await add(group, leader.id, 1);
    await stream.read(1);
    group.isolate(follower);
    const request = bytes(JSON.stringify({ node: follower, confirm: recoveryConfirmation }));
    expect((await group.call(follower, internalPath.recover, request)).status).toBe(200);
    expect(await stream.read()).toEqual(messages(1));
    expect(stream.end).toBe("broken off");
  });
});
