/** Tests WebSockets to real nodes, which survive the eviction of their node from memory. */

import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { encodeBase64Url } from "../../../src/support/bytes/base64.ts";
import { internalHeader, internalPath, type NodeStatus } from "../../../src/node/protocol/calls.ts";
import { maxKeptBytes } from "../../../src/node/streams/socket-connection.ts";
import { numbersRequest } from "../../harness/number-machine.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { bytes, eventually } from "./test-group.ts";
import { askForSocket, openSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

async function settledGroup(): Promise<{
  group: NumberGroup;
  leader: NodeStatus;
  follower: string;
}> {
  const group = new NumberGroup();
  const leader = await group.leader();
  return { group, leader, follower: group.followers(leader)[0]! };
}

/** How often a node has started. */
async function starts(group: NumberGroup, id: string): Promise<number> {
  return (await group.stored(id)).incarnation;
}

describe("a WebSocket", () => {
  test("transfers text as text and bytes as bytes, and responds to pings without waking its node", async () => {
    const { group, leader, follower } = await settledGroup();
    const texts = await openSocket(group, follower, { opening: true });
    const binary = await openSocket(group, follower, { binary: true });
    await group.add(leader.id, 5);
    expect(await texts.read(2)).toEqual(["opened 0", "1=5"]);
    expect(await binary.read(1)).toEqual(["binary:1=5"]);
    texts.send("ping");
    expect(await texts.read(3)).toEqual(["opened 0", "1=5", "pong"]);
    expect(await group.subscribers(follower)).toBe(2);
  });

  test("returns the node's position", async () => {
    const { group, leader } = await settledGroup();
    const { status, headers } = await askForSocket(group, leader.id, encodeBase64Url(numbersRequest()));
    expect([status, headers.get(internalHeader.node), headers.get(internalHeader.leader)]).toEqual([
      101,
      leader.id,
      leader.id,
    ]);
  });

  test("continues without gaps or repetition after its node was evicted, whatever wakes the node", async () => {
    const { group, leader, follower } = await settledGroup();
    const sockets = [
      await openSocket(group, follower, { from: 1, opening: true }),
      await openSocket(group, follower, { from: 2 }),
    ];
    const expected = ["opened 0"];
    for (let round = 1; round <= 3; round += 1) {
      await group.add(leader.id, round);
      expected.push(`${round}=${round}`);
      expect(await sockets[0]!.read(expected.length)).toEqual(expected);
      const before = await starts(group, follower);
      await evictDurableObject(group.stub(follower));
      expect(await starts(group, follower)).toBe(before);
    }
    expect(await sockets[1]!.read(2)).toEqual(["2=2", "3=3"]);
    sockets[1]!.close(1000);
    await eventually("one left", async () => ((await group.subscribers(follower)) === 1 ? true : null));
    await group.add(leader.id, 4);
    expect(await sockets[0]!.read(5)).toEqual([...expected, "4=4"]);
  });

  test("takes messages if the state machine does, also after its node was evicted", async () => {
    const { group, follower } = await settledGroup();
    const socket = await openSocket(group, follower, { echo: true });
    socket.send("one");
    expect(await socket.read(1)).toEqual(['echo "one"']);
    await evictDurableObject(group.stub(follower));
    socket.send("two");
    expect(await socket.read(2)).toEqual(['echo "one"', 'echo "two"']);
  });
});

describe("a WebSocket ends", () => {
  test("with 1000 when the state machine has finished", async () => {
    const { group, leader } = await settledGroup();
    const socket = await openSocket(group, leader.id, { to: 1 });
    await group.add(leader.id, 5);
    expect(await socket.end()).toBe(1000);
    expect(socket.messages).toEqual(["1=5", "complete"]);
    expect(await group.subscribers(leader.id)).toBe(0);
  });

  test("with 1003 when the client sends a message", async () => {
    const { group, leader } = await settledGroup();
    const socket = await openSocket(group, leader.id);
    socket.send("hello");
    expect(await socket.end()).toBe(1003);
    expect(await group.subscribers(leader.id)).toBe(0);
  });

  test("at its node when the client closes it", async () => {
    const { group, leader } = await settledGroup();
    const socket = await openSocket(group, leader.id);
    socket.close(1000);
    expect(await socket.end()).toBe(1000);
    await eventually("the end of all subscriptions", async () =>
      (await group.subscribers(leader.id)) === 0 ? true : null,
    );
  });

  test("when its node crashes, without messages that the crash undoes", async () => {
    const { group, leader, follower } = await settledGroup();
    const socket = await openSocket(group, follower, { from: 1 });
    await group.add(leader.id, 1);
    await socket.read(1);
    faults.spoilApply(group.object(follower));
    await group.add(leader.id, 2);
    await socket.end();
    expect(socket.messages).toEqual(["1=1"]);
  });

  test("with 1011 after a failure, and its node still starts", async () => {
    const { group, leader, follower } = await settledGroup();
    const [broken, other] = [await openSocket(group, follower), await openSocket(group, follower)];
    await runInDurableObject(group.stub(follower), (_, state) => {
      const [first] = state.getWebSockets().toReversed();
      first!.serializeAttachment({ ...(first!.deserializeAttachment() as object), request: bytes("{") });
    });
    await evictDurableObject(group.stub(follower));
    await group.add(leader.id, 5);
    expect(await Promise.race([broken.end(), other.end()])).toBe(1011);
    const left = broken.closed === null ? broken : other;
    expect(await left.read(1)).toEqual(["1=5"]);
  });

  test("with 1012 when its node is removed from the group", async () => {
    const { group, leader, follower } = await settledGroup();
    const socket = await openSocket(group, follower);
    const request = bytes(JSON.stringify({ force: true, changes: [{ action: "remove", id: follower }] }));
    expect((await group.call(leader.id, internalPath.members, request)).status).toBe(200);
    await eventually("a node that knows of its removal", async () => {
      return (await group.status(follower)).standing === "member" ? null : true;
    });
    expect(await socket.end()).toBe(1012);
  });

  test("as slow when it has sent more than pings confirm", async () => {
    const { group, leader } = await settledGroup();
    const request = { from: 1, maxPendingBytes: 35_000 };
    const [silent, pinging] = [
      await openSocket(group, leader.id, request),
      await openSocket(group, leader.id, request),
    ];
    // Before its first ping, a client has a credit.
    silent.send("ping");
    await eventually("pong", async () => (silent.messages.includes("pong") ? true : null));
    for (let number = 1; number <= 6; number += 1) {
      await group.add(leader.id, String(number).repeat(10_000));
      // A busy machine may deliver several numbers together, and a ping confirms only what was sent before.
      await eventually("the number", async () => {
        return pinging.messages.some((message) => message.startsWith(`${number}=`)) ? true : null;
      });
      const pongs = pinging.messages.filter((message) => message === "pong").length;
      pinging.send("ping");
      await eventually("pong", async () => {
        return pinging.messages.filter((message) => message === "pong").length > pongs ? true : null;
      });
    }
    expect(await silent.end()).toBe(1000);
    expect(silent.messages.at(-1)).toBe("slow 5");
    const read = await eventually("all numbers", async () => {
      const numbers = pinging.messages.filter((message) => message !== "pong");
      return numbers.length < 6 ? null : numbers;
    });
    expect(read.map((message) => message.slice(0, 3))).toEqual(["1=1", "2=2", "3=3", "4=4", "5=5", "6=6"]);
    expect(pinging.closed).toBeNull();
  });
});

describe("a WebSocket is refused", () => {
  test.each([
    ["that is not base64url", "%%%", "bad_request"],
    ["that is too long", encodeBase64Url(new Uint8Array(maxKeptBytes + 1)), "too_large"],
  ])("with a request %s", async (_, subscription, code) => {
    const { group, leader } = await settledGroup();
    const response = await askForSocket(group, leader.id, subscription);
    expect([response.status, await response.json()]).toMatchObject([421, { code, ambiguous: false }]);
  });
});
