/** Tests streams to real nodes: commands that a client sends again, and the revisions that reads see. */

import { evictDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import type { Node } from "../../../src/node/node.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { eventually, TestGroup } from "./test-group.ts";
import { TestSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const put = (key: string, value: string): object => ({ put: { key, value } });
const get = (key: string): object => ({ get: { key } });
const holds = (value: string): object => ({ get: { items: [{ value }] } });
const textOf = (lines: readonly object[]): string => lines.map((line) => JSON.stringify(line)).join("\n");
const linesOf = (text = ""): unknown[] =>
  text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as unknown);
const withIds = (lines: readonly object[], first = 1): object[] =>
  lines.map((line, at) => ({ id: first + at, ...line }));

async function openStream(client: ApiClient, session = ""): Promise<TestSocket> {
  const path = session === "" ? "stream" : `stream?session=${session}`;
  const { webSocket } = await client.fetch("GET", path, { headers: { upgrade: "websocket" } });
  return new TestSocket(webSocket as WebSocket);
}

async function openSession(client: ApiClient): Promise<string> {
  return String((await client.call("POST", "sessions", {})).body["id"]);
}

/** Sends a message, and returns the lines of its answer. */
async function ask(socket: TestSocket, lines: readonly object[]): Promise<unknown[]> {
  const count = socket.messages.length + 1;
  socket.send(textOf(lines));
  return linesOf((await socket.read(count))[count - 1]);
}

async function valueOf(client: ApiClient, key: string): Promise<string> {
  return await (await client.fetch("GET", `kv/${key}`)).text();
}

async function leaderOf(group: TestGroup, act: (node: Node) => void): Promise<void> {
  await group.inNode((await group.leader()).id, act);
}

describe("commands of a session that are sent again", () => {
  test("get their first answers, also without an effect, and however they are divided into messages", async () => {
    const client = new ApiClient(new TestGroup());
    const session = await openSession(client);
    const refused = { put: { key: "cart/tea", value: "0", keep_lease: true } };
    const lines = withIds([{ delete: { prefix: "cart/" } }, refused, get("cart/tea"), put("cart/tea", "1")]);
    const first = await ask(await openStream(client, session), lines);
    const second = await openStream(client, session);
    for (const [at, line] of lines.entries()) expect(await ask(second, [line])).toEqual([first[at]]);
    expect(await valueOf(client, "cart/tea")).toBe("1");
  });

  test("get their first answers after expires_at has passed", async () => {
    const client = new ApiClient(new TestGroup());
    // The first attempt has to arrive before that time, however long it takes.
    for (let aheadMs = 200; ; aheadMs *= 2) {
      const session = await openSession(client);
      const socket = await openStream(client, session);
      const atMs = Date.now() + aheadMs;
      const line = { put: { key: `hold-${aheadMs}`, value: "1", expires_at: atMs } };
      const first = await ask(socket, withIds([line]));
      if (Date.now() >= atMs) continue;
      await eventually("the time to pass", async () => Date.now() > atMs || null);
      const again = await ask(await openStream(client, session), withIds([line, line]));
      expect(again).toMatchObject([first[0], { error: { code: "invalid_body", ambiguous: false } }]);
      expect(first).toMatchObject([{ put: { created: true } }]);
      return;
    }
  });

  test("do not overtake a deletion that followed their refusal by a full store", async () => {
    const group = new TestGroup();
    for (const id of group.ids) faults.configure(group.object(id), { RAFT_STORE: { maxBytes: 2_000_000 } });
    const client = new ApiClient(group);
    const session = await openSession(client);
    await client.put("old", "1");
    const large = "x".repeat(1_000_000);
    const refused = withIds([put("small", "1"), put("a", large), put("b", "1")]);
    const deletion = withIds([{ delete: { all: true } }], 4);
    const first = await openStream(client, session);
    const full = { error: { code: "store_full", ambiguous: false } };
    expect(await ask(first, refused)).toMatchObject([{ put: { created: true } }, full, full]);
    expect(await ask(first, deletion)).toMatchObject([{ delete: { deleted: 2 } }]);
    const canceled = { error: { code: "idempotency_key_reused", ambiguous: false } };
    const again = await ask(await openStream(client, session), [...refused, ...deletion]);
    expect(again).toMatchObject([{ put: { created: true } }, canceled, canceled, { delete: { deleted: 2 } }]);
    expect((await client.fetch("GET", "kv/b")).status).toBe(404);
  });

  test("come first, over a new connection, if the node cannot record their refusal", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const socket = await openStream(client, await openSession(client));
    await leaderOf(group, ({ driver }) => {
      (driver as unknown as { gate: { refusesWrite(): boolean } }).gate.refusesWrite = () => true;
    });
    expect(await ask(socket, withIds([put("a", "1")]))).toMatchObject([{ error: { code: "overloaded" } }]);
    socket.send(textOf(withIds([put("a", "2")], 2)));
    expect([await socket.end(), socket.messages.length]).toEqual([1013, 1]);
  });
});

test("a batch with an Idempotency-Key stops at a line that the node refuses", async () => {
  const group = new TestGroup();
  for (const id of group.ids) faults.configure(group.object(id), { RAFT_STORE: { maxBytes: 2_000_000 } });
  const client = new ApiClient(group);
  const body = textOf([put("a", "1"), put("b", "x".repeat(1_000_000)), get("a"), put("c", "1")]);
  const response = await client.fetch("POST", "batch", { body, headers: { "idempotency-key": "once" } });
  const full = { error: { code: "store_full", ambiguous: false } };
  expect(linesOf(await response.text())).toMatchObject([{ put: {} }, full, holds("1"), full]);
});

describe("a read of a stream", () => {
  test("that uses an id again is a new one, also after its node has left memory", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const socket = await openStream(client, await openSession(client));
    for (const value of ["1", "2", "3"]) {
      await client.put("x", value);
      if (value === "3") {
        const { id } = await group.leader();
        await group.idle();
        await evictDurableObject(group.stub(id));
      }
      expect(await ask(socket, [{ id: "poll", ...get("x") }])).toMatchObject([holds(value)]);
    }
  });

  test("sees what another client has read at a follower, although the leader has not applied it", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    await client.put("x", "old");
    const [follower] = group.followers(await group.leader()) as [string];
    const socket = await openStream(client);
    // The leader's next turn of applying is late, as on a busy machine.
    await leaderOf(group, ({ driver }) => {
      const applyNext = driver.applier["applyNext"];
      Object.assign(driver.applier, { applyNext: () => void setTimeout(() => applyNext(Date.now()), 700) });
    });
    const lines = Array.from({ length: 999 }, (_, at) => put(`k/${at}`, "v".repeat(500)));
    const batch = client.fetch("POST", "batch", { body: textOf([...lines, put("x", "new")]) });
    await eventually("the new value", async () =>
      (await valueOf(client, `x?node=${follower}`)) === "new" ? true : null,
    );
    socket.send(textOf([get("x")]));
    socket.send(textOf([put("x", "later")]));
    const [answer] = await socket.read(2);
    await (await batch).text();
    expect(linesOf(answer)).toMatchObject([holds("new")]);
  });

  test("fails rather than see a later write, if its revision is compacted", async () => {
    const group = new TestGroup();
    const client = new ApiClient(group);
    const socket = await openStream(client);
    // A compaction comes between the writes of the message and its reads.
    await leaderOf(group, ({ requests }) => {
      const proposeAll = requests.proposeAll.bind(requests);
      requests.proposeAll = async (...inputs) => {
        const outcomes = await proposeAll(...inputs);
        await proposeAll([encodeCommand({ body: { kind: "compact", revision: 3 }, idempotency: null })], 5000);
        return outcomes;
      };
    });
    const answers = await ask(socket, [put("x", "first"), get("x"), put("x", "second"), get("x")]);
    expect(answers).toMatchObject([{}, { error: { code: "compacted" } }, {}, holds("second")]);
  });
});
