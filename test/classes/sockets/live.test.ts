/** Tests what the clients of a replicated object receive, however fast they read. */

import * as fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { encodeLiveRequest, type LiveRequest } from "../../../src/classes/sockets/live-request.ts";
import { Live, type LiveHost, type Viewer } from "../../../src/classes/sockets/live.ts";
import { Messages } from "../../../src/classes/sockets/messages.ts";
import type { PresentConnections } from "../../../src/classes/sockets/presence.ts";
import type { Sink, Subscription } from "../../../src/node/contract/streams.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";

class Feed extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE posts (id INTEGER PRIMARY KEY, text TEXT NOT NULL, topic TEXT NOT NULL)");
  }

  post(text: string, topic = "news"): void {
    const { parts, command } = this.scope;
    this.sql.exec("INSERT INTO posts (text, topic) VALUES (?, ?)", text, topic);
    parts.messages.send(topic, text, command!);
  }

  count(): number {
    return this.sql.exec<{ n: number }>("SELECT count(*) AS n FROM posts").toArray()[0]?.n ?? 0;
  }

  /** The posts about news. */
  texts(): string[] {
    const rows = this.sql.exec<{ text: string }>("SELECT text FROM posts WHERE topic = 'news' ORDER BY id").toArray();
    return rows.map(({ text }) => text);
  }

  break(): never {
    throw new Error("broken");
  }
}

/** A connection that takes messages only while it has room. */
class Reader implements Sink {
  pendingBytes = 0;
  readonly frames: { readonly type: string; readonly [field: string]: unknown }[] = [];
  /** The number of frames in each message. */
  readonly lines: number[] = [];
  isOver = false;
  private readonly waiting: (() => void)[] = [];

  write(message: Uint8Array | string): void {
    const lines = String(message).split("\n");
    this.lines.push(lines.length);
    for (const line of lines) this.frames.push(JSON.parse(line) as Reader["frames"][number]);
  }

  end(): void {
    this.isOver = true;
  }

  onRoom(proceed: () => void): void {
    this.waiting.push(proceed);
  }

  /** Reads all there is. */
  read(): void {
    this.pendingBytes = 0;
    for (let proceed = this.waiting.shift(); proceed !== undefined; proceed = this.waiting.shift()) proceed();
  }

  get posts(): unknown[] {
    return this.frames.filter(({ type }) => type === "message").map(({ message }) => message);
  }
}

const request: LiveRequest = {
  id: "a",
  key: "secret",
  data: "null",
  topics: ["news"],
  shown: null,
  state: "count",
  after: null,
};

function open(node: ClassNode, more: Partial<LiveRequest> = {}): { reader: Reader; subscription: Subscription } {
  const reader = new Reader();
  const subscription = node.machine.subscribe(encodeLiveRequest({ ...request, ...more }), reader);
  return { reader, subscription };
}

function newNode(): ClassNode {
  return new ClassNode(new Feed(), { reads: ["count", "texts", "break"] });
}

function post(node: ClassNode, count: number, topic = "news"): void {
  for (let place = 1; place <= count; place += 1) node.apply(write("post", `${place}`, topic));
  node.machine.publish();
}

test("a reader that falls behind gets every message, as soon as it has room", () => {
  const node = newNode();
  const { reader } = open(node);
  reader.pendingBytes = 2_000_000;
  post(node, 300);
  expect([reader.posts.length, node.machine.hasPendingMessages()]).toEqual([0, true]);
  reader.read();
  expect(reader.posts).toEqual(Array.from({ length: 300 }, (_, place) => `${place + 1}`));
  expect(node.machine.hasPendingMessages()).toBe(false);
});

test("long messages are read once for all readers, and do not stay in memory", async () => {
  const node = newNode();
  for (let count = 0; count < 3; count += 1) open(node);
  const reads = vi.spyOn(Messages.prototype, "after");
  onTestFinished(() => reads.mockRestore());
  node.apply(write("post", "x".repeat(60_000)));
  node.machine.publish();
  expect(reads).toHaveBeenCalledTimes(1);
  await Promise.resolve();
  expect(open(node, { after: 0 }).reader.posts).toHaveLength(1);
  expect(reads).toHaveBeenCalledTimes(2);
});

test("the results of a full connection wait until it has room", () => {
  const host = {
    appliedIndex: () => 0,
    resultOf: () => new Uint8Array(0),
    receive: (live: Live, viewer: Viewer) => live.await(viewer, "call", () => '{"type":"result"}'),
  };
  const live = new Live({ last: 0 } as Messages, {} as PresentConnections, host as unknown as LiveHost);
  const onMessage = vi.fn<NonNullable<Sink["onMessage"]>>();
  const reader = Object.assign(new Reader(), { onMessage });
  live.subscribe(encodeLiveRequest({ ...request, topics: [], state: null }), reader);
  reader.pendingBytes = 2_000_000;
  void onMessage.mock.calls[0]?.[0]("");
  expect(reader.frames).toMatchObject([{ type: "state" }]);
  reader.read();
  expect(reader.frames).toMatchObject([{ type: "state" }, { type: "result" }]);
});

test("only a client that asks for it gets several frames in one message", () => {
  const node = newNode();
  const [earlier, present] = [open(node).reader, open(node, { takesLines: true }).reader];
  const texts = Array.from({ length: 100 }, (_, place) => `${place}\n`.padEnd(1000, "x"));
  for (const text of texts) node.apply(write("post", text));
  post(node, 1, "sport");
  expect([earlier.posts, present.posts]).toEqual([texts, texts]);
  expect(new Set(earlier.lines)).toEqual(new Set([1]));
  expect(present.lines).toEqual([1, 30, 30, 30, 10]);
});

test("a reader that has room again keeps up with the calls of a node that has no other time for it", () => {
  const node = newNode();
  const { reader } = open(node);
  reader.pendingBytes = 2_000_000;
  post(node, 400);
  reader.pendingBytes = 0;
  post(node, 400);
  post(node, 400);
  expect(reader.posts).toHaveLength(1200);
});

test("a reader that falls behind too far is told, and goes on from the state", () => {
  const node = newNode();
  const { reader } = open(node);
  reader.pendingBytes = 2_000_000;
  post(node, 1500);
  reader.read();
  post(node, 1);
  expect(reader.frames.map(({ type, missed, state }) => [type, missed, state])).toEqual([
    ["state", false, 0],
    ["state", true, 1500],
    ["message", undefined, undefined],
  ]);
});

test("a connection that continues elsewhere begins behind its last message", () => {
  const node = newNode();
  const { subscription } = open(node);
  post(node, 2);
  post(node, 3, "sport");
  const reader = new Reader();
  node.machine.subscribe(subscription.resumption(), reader);
  subscription.close();
  post(node, 1);
  expect(reader.frames).toHaveLength(1);
  expect(reader.posts).toEqual(["1"]);
});

test("a state that can't be read ends the connection with the reason", () => {
  for (const state of ["break", "post"]) {
    const { reader } = open(newNode(), { state });
    expect(reader.frames).toEqual([{ type: "failed", reason: expect.stringMatching(/broken|reads/) as string }]);
    expect(reader.isOver).toBe(true);
  }
});

/** What a client knows that adds each message to the state. */
function knownBy({ frames }: Reader): readonly unknown[] {
  return frames.reduce<readonly unknown[]>((known, { type, state, message }) => {
    if (type === "state") return state as unknown[];
    return type === "message" ? [...known, message] : known;
  }, []);
}

test("whatever happens to connections and nodes, each client knows all posts in their order", async () => {
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ kind: fc.constant("post" as const), count: fc.integer({ min: 1, max: 90 }) }) },
    fc.record({ kind: fc.constantFrom("fill", "read", "move"), client: fc.nat(2) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 40 }), (steps) => {
      const nodes = [newNode(), newNode()];
      const clients = [0, 1, 2].map((place) => ({ at: place % 2, ...open(nodes[place % 2]!, { state: "texts" }) }));
      let posted = 0;
      for (const one of steps) {
        if (one.kind === "post") {
          const end = posted + one.count;
          for (; posted < end; posted += 1) {
            nodes[0]!.apply(write("post", `post ${posted}`, posted % 5 === 0 ? "sport" : "news"), {}, nodes.slice(1));
          }
          for (const node of nodes) node.machine.publish();
          continue;
        }
        const client = clients[one.client]!;
        if (one.kind === "fill") client.reader.pendingBytes = 2_000_000;
        if (one.kind === "read") client.reader.read();
        if (one.kind !== "move") continue;
        // What it has not read yet is lost with the connection, but this reader takes all that was written.
        const resumption = client.subscription.resumption();
        client.subscription.close();
        client.at = 1 - client.at;
        client.subscription = nodes[client.at]!.machine.subscribe(resumption, client.reader);
      }
      const news = nodes[0]!.read("texts");
      for (const { reader } of clients) {
        reader.read();
        expect({ kind: "returned", value: knownBy(reader) }).toEqual(news);
      }
    }),
    { seed: 7, numRuns: 10 },
  );
});

test("present connections beyond the limit are refused until one leaves", () => {
  const node = newNode();
  const topics = Array.from({ length: 100 }, (_, at) => `${at}`);
  const join = (id: string, isPresent = true) =>
    open(node, { id, topics, shown: isPresent ? `"${"x".repeat(13_000)}"` : null });
  const clients = ["a", "b", "c", "d"].map((id) => join(id));
  expect(clients.map(({ reader }) => reader.isOver)).toEqual([false, false, false, true]);
  expect(clients[3]?.reader.frames[0]?.["reason"]).toContain("at most 4000000 bytes");
  expect(join("watcher", false).reader.isOver).toBe(false);
  clients[0]?.subscription.close();
  expect(join("d").reader.isOver).toBe(false);
});

test("no state is sent while the isolate has no memory for unread messages", () => {
  const reader = Object.assign(new Reader(), { pendingBytes: 2_000_000 });
  newNode().machine.subscribe(encodeLiveRequest(request), reader);
  expect([reader.frames, reader.isOver]).toEqual([[], true]);
});

test("clients that have missed messages together share one read of the state", () => {
  const node = newNode();
  const readers = Array.from({ length: 20 }, () => open(node).reader);
  const count = vi.spyOn(Feed.prototype, "count");
  onTestFinished(() => count.mockRestore());
  for (let at = 0; at < 1100; at += 1) node.apply(write("post", "x"));
  post(node, 1);
  for (const { frames } of readers) expect(frames.at(-1)).toMatchObject({ type: "state", missed: true, state: 1101 });
  expect(count).toHaveBeenCalledOnce();
});

test("messages to single clients reach a crowd in one event", () => {
  const node = newNode();
  const readers = Array.from({ length: 300 }, (_, at) => open(node, { topics: [`u${at}`] }).reader);
  for (const at of readers.keys()) node.apply(write("post", "x", `u${at}`));
  post(node, 1);
  expect(readers.map(({ posts }) => posts)).toEqual(readers.map(() => ["x"]));
});

test("a client of a crowd that is behind catches up in one event of its own", () => {
  const node = newNode();
  const [reader] = Array.from({ length: 300 }, () => open(node, { takesLines: true }).reader);
  for (let at = 0; at < 299; at += 1) node.apply(write("post", "x"));
  post(node, 1);
  reader?.read();
  expect(reader?.lines).toEqual([1, 64, 236]);
});

test.each(["stay", "return"])("clients with many topics that %s over a gap get their states in turns", async (way) => {
  const node = newNode();
  const topicsOf = (client: number) => Array.from({ length: 1500 }, (_, at) => `${client}/${at}`);
  const openAll = () => Array.from({ length: 8 }, (_, at) => open(node, { topics: topicsOf(at), after: 0 }).reader);
  const readers = way === "stay" ? openAll() : [];
  post(node, 1100);
  if (way === "return") readers.push(...openAll());
  expect(readers.filter(({ frames }) => frames.length > 0)).toHaveLength(3);
  for (const reader of readers) {
    await Promise.resolve();
    reader.read();
    expect(reader.frames).toMatchObject([{ type: "state", missed: true, state: 1100 }]);
  }
});

test("a quota that meets a read is no result of its method", () => {
  const node = newNode();
  post(node, 1);
  const exec = node.sql.exec.bind(node.sql);
  vi.spyOn(node.sql, "exec").mockImplementation((statement, ...values) => {
    if (statement.includes("count(*)")) throw new Error("Exceeded allowed rows read in Durable Objects free tier.");
    return exec(statement, ...values);
  });
  expect(() => node.read("count")).toThrow("free tier");
});
