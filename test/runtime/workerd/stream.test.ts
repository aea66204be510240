/** Tests streams of commands to real nodes: order, sessions, hibernation, and leaders that change. */

import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test } from "vitest";
import { maxOpenCommands } from "../../../src/node/protocol/stream.ts";
import { type ClientSocket, writeAll } from "../../harness/stream-writer.ts";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import type { KeyValueNode } from "./faulty-node.ts";
import { eventually, TestGroup } from "./test-group.ts";
import { TestSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

async function openRaw(client: ApiClient, session = ""): Promise<WebSocket> {
  const path = session === "" ? "stream" : `stream?session=${session}`;
  const response = await client.fetch("GET", path, { headers: { upgrade: "websocket" } });
  if (response.webSocket === null) throw new Error(await response.text());
  return response.webSocket;
}

async function openStream(client: ApiClient, session?: string): Promise<TestSocket> {
  return new TestSocket(await openRaw(client, session));
}

/** Opens streams for a `StreamWriter`. */
function opener(client: ApiClient, session?: string): () => Promise<ClientSocket> {
  return async () => {
    const socket = await openRaw(client, session);
    socket.accept();
    return socket;
  };
}

async function openSession(client: ApiClient): Promise<string> {
  const { body } = await client.call("POST", "sessions", {});
  return String(body["id"]);
}

const linesOf = (message: string | undefined): unknown[] =>
  (message ?? "").split("\n").map((line) => JSON.parse(line) as unknown);

async function group(): Promise<{ group: TestGroup; client: ApiClient }> {
  const made = new TestGroup();
  await made.leader();
  return { group: made, client: new ApiClient(made) };
}

describe("a stream of commands", () => {
  test("answers each message with a line for each command, in order", async () => {
    const { client } = await group();
    const socket = await openStream(client);
    socket.send('{"id":1,"put":{"key":"a","value":"1"}}\n{"get":{"key":"a"}}\n{"id":"x","increment":{"key":"a"}}\n{}');
    socket.send('{"get":{"key":"a"}}\n\n{"delete":{"key":"a"}}\r\n');
    const [first, second] = await socket.read(2);
    expect(linesOf(first)).toMatchObject([
      { id: 1, put: { key: "a", version: 1 }, revision: 2 },
      { get: { items: [{ value: "1" }] } },
      { id: "x", increment: { value: "2" }, revision: 3 },
      { error: { code: "invalid_body", ambiguous: false } },
    ]);
    expect(linesOf(second)).toMatchObject([{ get: { items: [{ value: "2" }] } }, { delete: { deleted: 1 } }]);
  });

  test("lets a read see the writes before it, and none after it", async () => {
    const { client } = await group();
    const socket = await openStream(client);
    const pairs = Array.from({ length: 50 }, (_, at) => `{"put":{"key":"a","value":"${at}"}}\n{"get":{"key":"a"}}`);
    for (const pair of pairs) for (const line of pair.split("\n")) socket.send(line);
    const answers = (await socket.read(100)).flatMap(linesOf);
    const values = answers.flatMap(
      (answer) => (answer as { get?: { items: { value: string }[] } }).get?.items[0]?.value ?? [],
    );
    expect(values).toEqual(pairs.map((_, at) => String(at)));
  });

  test("commits short commands after the long ones before them", async () => {
    const { client } = await group();
    for (let part = 0; part < 5; part += 1) {
      const lines = Array.from({ length: 1000 }, (_, at) => `{"put":{"key":"many/${part}/${at}","value":""}}`);
      await client.fetch("POST", "batch", { body: lines.join("\n") });
    }
    const socket = await openStream(client);
    const long =
      '{"txn":{"if":[{"prefix":"many/","target":"version","op":">","to":0}],"then":[{"increment":{"key":"n"}}]}}';
    socket.send(`${long}\n${long}\n${long}`);
    socket.send('{"increment":{"key":"n"}}');
    const answers = (await socket.read(2)).flatMap(linesOf) as { revision: number }[];
    expect(answers.map(({ revision }) => revision - (answers[0]?.revision ?? 0))).toEqual([0, 1, 2, 3]);
  });

  test("answers bytes with bytes", async () => {
    const { client } = await group();
    const socket = await openRaw(client);
    const received = new TestSocket(socket);
    socket.send(new TextEncoder().encode('{"put":{"key":"é","value":"1"}}'));
    expect(await received.read(1)).toMatchObject([expect.stringMatching(/^binary:\{"put":\{"key":"é"/)]);
  });

  test("continues in a quiescent group whose leader has left memory", async () => {
    const { group: nodes, client } = await group();
    const socket = await openStream(client);
    for (let round = 1; round <= 3; round += 1) {
      socket.send('{"increment":{"key":"n"}}');
      expect(linesOf((await socket.read(round)).at(-1))).toMatchObject([{ increment: { value: String(round) } }]);
      const { id } = await nodes.leader();
      await nodes.idle();
      await evictDurableObject(nodes.stub(id));
    }
    expect(socket.closed).toBeNull();
  });
});

describe("a stream ends", () => {
  test("with the number of answers when another node leads", async () => {
    const { client } = await group();
    const socket = await openRaw(client);
    const ended = new Promise<string>((resolve) => socket.addEventListener("close", ({ reason }) => resolve(reason)));
    const received = new TestSocket(socket);
    received.send('{"increment":{"key":"n"}}\n{"increment":{"key":"n"}}');
    await received.read(1);
    expect((await client.call("POST", "cluster/transfer", {})).status).toBe(200);
    expect(JSON.parse(await ended)).toEqual({ code: "moved", ambiguous: false, answered: 2 });
    expect(await received.end()).toBe(1012);
  });

  test("with 1008 when it has too many unanswered commands, after it has answered the others", async () => {
    const { group: nodes, client } = await group();
    const leader = await nodes.leader();
    const socket = await openStream(client);
    const lines = (count: number): string =>
      Array.from({ length: count }, () => '{"increment":{"key":"n"}}').join("\n");
    // Nothing is committed until the leader has seen both messages. Otherwise it could answer the first before the second arrives.
    for (const id of nodes.followers(leader)) faults.silent.add(nodes.object(id));
    socket.send(lines(maxOpenCommands));
    socket.send(lines(1));
    await eventually("the second message", () =>
      runInDurableObject(nodes.stub(leader.id), (instance) => {
        const [stream] = (instance as KeyValueNode)["commands"]["streams"].values();
        return stream?.["end"] ?? null;
      }),
    );
    faults.silent.clear();
    expect(await socket.end()).toBe(1008);
    expect(socket.messages.flatMap(linesOf)).toHaveLength(maxOpenCommands);
    expect(await client.call("GET", "kv/n?format=json")).toMatchObject({ body: { value: String(maxOpenCommands) } });
  });

  test("with 1008 when another one begins in its session", async () => {
    const { client } = await group();
    const session = await openSession(client);
    const first = await openStream(client, session);
    const second = await openStream(client, session);
    expect(await first.end()).toBe(1008);
    second.send('{"id":1,"increment":{"key":"n"}}');
    expect(linesOf((await second.read(1))[0])).toMatchObject([{ id: 1, increment: { value: "1" } }]);
  });

  test.each(["settings", "quota"])("with 1012 when its node cannot start for a message: %s", async (cause) => {
    const { group: nodes, client } = await group();
    const socket = await openStream(client);
    const { id } = await nodes.leader();
    await nodes.idle();
    if (cause === "quota") faults.overQuota.set(`${nodes.name}/${id}`, /./);
    else faults.configure(`${nodes.name}/${id}`, { RAFT_MEMBERS: [] });
    await evictDurableObject(nodes.stub(id));
    socket.send('{"increment":{"key":"n"}}');
    expect(await socket.end()).toBe(1012);
  });

  test("with 1007 for bytes that are not UTF-8, and 1009 for a message that is too long", async () => {
    const { client } = await group();
    const [broken, long] = [await openRaw(client), await openStream(client)];
    const received = new TestSocket(broken);
    broken.send(new Uint8Array([0xff, 0xfe]));
    long.send(" ".repeat(4 * 1024 * 1024 + 1));
    expect([await received.end(), await long.end()]).toEqual([1007, 1009]);
  });
});

describe("each command takes effect once, in order", () => {
  /** Writes one key over streams, which end three times meanwhile. */
  async function writeThrough(client: ApiClient, session: string | undefined, interrupt: () => Promise<unknown>) {
    const commands: string[] = [];
    const more = (): void => {
      for (let count = 0; count < 2000; count += 1) {
        const id = commands.length;
        commands.push(JSON.stringify({ id, put: { key: "k", value: String(id) } }));
      }
    };
    more();
    /** The key's version after each command, which counts the puts. */
    const versions: number[] = [];
    let isOver = false;
    const onAnswer = (answer: Readonly<Record<string, unknown>>, command: number): void => {
      versions[command] = (answer["put"] as { readonly version: number } | undefined)?.version ?? Number.NaN;
      // However long an interruption takes, it meets a stream with open commands.
      if (!isOver && command === commands.length - 1000) more();
    };
    const options = { open: opener(client, session), perMessage: 20, inFlight: 200, onAnswer };
    const written = writeAll(commands, session !== undefined, options);
    for (let round = 1; round <= 3; round += 1) {
      const before = versions.length;
      await eventually("progress", async () => (versions.length >= before + 300 ? true : null));
      await interrupt();
    }
    isOver = true;
    const ends = await written;
    expect(versions).toEqual(commands.map((_, at) => at + 1));
    expect(await client.call("GET", "kv/k?format=json")).toMatchObject({ body: { version: commands.length } });
    return ends;
  }

  test("without a session, while leadership is transferred", async () => {
    const { client } = await group();
    const ends = await writeThrough(client, undefined, () => client.call("POST", "cluster/transfer", {}));
    expect(ends.filter(({ reason }) => reason?.code === "moved")).toHaveLength(3);
  });

  test("in a session, while leaders crash", async () => {
    const { group: nodes, client } = await group();
    const ends = await writeThrough(client, await openSession(client), async () => {
      const leader = await eventually("a leader", async () => {
        const leaders = (await nodes.statuses()).filter(({ role }) => role === "leader");
        return leaders.toSorted((one, other) => other.term - one.term)[0] ?? null;
      });
      await nodes.abort(leader.id);
    });
    // A busy machine may cause further elections.
    expect(ends.length).toBeGreaterThanOrEqual(4);
  });
});
