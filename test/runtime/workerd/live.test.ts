/** Tests the connections of clients to replicated objects, through the loss of the node that serves them. */

import { evictDurableObject, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import type { ConnectOptions } from "../../../src/classes/sockets/connect.ts";
import { liveModule } from "../../../src/classes/sockets/live-module.ts";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import type { Room } from "./room.ts";
import { eventually } from "./test-group.ts";
import { TestSocket } from "./test-socket.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { ROOM } = env as unknown as { readonly ROOM: DurableObjectNamespace<Room> };
const rooms = replicas(ROOM);

afterEach(() => reset());

interface Frame {
  readonly type: string;
  readonly [field: string]: unknown;
}

class Client {
  readonly socket: TestSocket;

  constructor(socket: WebSocket) {
    this.socket = new TestSocket(socket);
  }

  get frames(): Frame[] {
    return this.socket.messages.map((message) => JSON.parse(message) as Frame);
  }

  /** The frames of a kind, as soon as there are so many. */
  async read(type: string, count: number): Promise<Frame[]> {
    return await eventually(`${count} frames of ${type}`, async () => {
      const found = this.frames.filter((frame) => frame.type === type);
      return found.length >= count ? found : null;
    });
  }

  async said(count: number): Promise<unknown[]> {
    return (await this.read("message", count)).map(({ message }) => message);
  }

  send(id: number, message: unknown): void {
    this.socket.send(JSON.stringify({ id, message }));
  }
}

const lines: ConnectOptions = { topics: ["lines"] };

async function connect(room: string, options = lines, query = ""): Promise<Client> {
  const request = new Request(`http://example.com/live?${query}`, { headers: { upgrade: "websocket" } });
  const { status, webSocket } = await rooms.get(room).connect(request, options);
  expect(status).toBe(101);
  return new Client(webSocket!);
}

/** The nodes that have connections. */
async function served(room: string): Promise<string[]> {
  const ids = ["n1", "n2", "n3"];
  const counts = await Promise.all(
    ids.map((id) =>
      runInDurableObject(
        ROOM.getByName(`${room}/${id}`),
        (_, state) => (Object.getPrototypeOf(state) as DurableObjectState).getWebSockets.call(state).length,
      ),
    ),
  );
  return ids.filter((_, place) => counts[place] !== 0);
}

async function abort(object: string): Promise<void> {
  await runInDurableObject(ROOM.getByName(object), (_, state) => state.abort("lost")).catch(() => undefined);
}

test("clients get the messages of all calls in one order, and none of a call that throws", async () => {
  const room = rooms.get("r1");
  const clients = [await connect("r1"), await connect("r1")];
  const calls = Array.from({ length: 10 }, (_, place) => room.say(`line ${place}`));
  await expect(room.fail()).rejects.toThrow("failed");
  await Promise.all(calls);
  const [one, other] = await Promise.all(clients.map((client) => client.said(10)));
  expect(one).toEqual(await room.lines());
  expect(other).toEqual(one);
  await room.say("last");
  expect((await clients[0]!.said(11)).at(-1)).toBe("last");
});

test("a client begins with the state, and goes on behind the last message that it has seen", async () => {
  const room = rooms.get("r2");
  await room.say("one");
  const options = { ...lines, state: "lines" };
  const client = await connect("r2", options);
  expect(await client.read("state", 1)).toMatchObject([{ state: ["one"], number: 1, missed: false }]);
  await room.say("two");
  await client.said(1);
  const [node = ""] = await served("r2");
  await abort(`r2/${node}`);
  await client.socket.end();
  await room.say("three");
  const again = await connect("r2", options, "after=2");
  await room.say("four");
  expect(await again.said(2)).toEqual(["three", "four"]);
  expect(again.frames).toHaveLength(2);
});

test("a client whose last message is gone is told, and begins again with the state", async () => {
  const room = rooms.get("r3");
  await room.say("one");
  const client = await connect("r3", { ...lines, state: "lines" }, "after=77");
  expect(await client.read("state", 1)).toMatchObject([{ state: ["one"], missed: true }]);
});

test("a connection stays while its node leaves memory", async () => {
  const room = rooms.get("r4");
  const client = await connect("r4");
  await room.say("one");
  await client.said(1);
  for (const id of ["n1", "n2", "n3"]) await evictDurableObject(ROOM.getByName(`r4/${id}`));
  await room.say("two");
  expect(await client.said(2)).toEqual(["one", "two"]);
  expect(client.socket.closed).toBeNull();
});

test("a client's messages are calls: in order, once, and answered behind what they send", async () => {
  const options = { ...lines, data: { name: "Ada" } };
  const client = await connect("r5", options, "key=secret");
  for (let id = 1; id <= 20; id += 1) client.send(id, `line ${id}`);
  client.send(21, "hey!");
  expect(await client.read("error", 1)).toMatchObject([{ id: 21, name: "RangeError", message: "Do not shout." }]);
  const results = await client.read("result", 20);
  expect(results.map(({ id, value }) => [id, value])).toEqual(results.map((_, place) => [place + 1, place + 1]));
  for (const { id } of results) {
    const isMessage = ({ message }: Frame): boolean => message === `Ada: line ${String(id)}`;
    const isAnswer = (frame: Frame): boolean => frame.type === "result" && frame["id"] === id;
    expect(client.frames.findIndex(isMessage)).toBeLessThan(client.frames.findIndex(isAnswer));
  }
  const again = await connect("r5", options, "key=secret");
  again.send(20, "line 20");
  expect(await again.read("result", 1)).toMatchObject([{ id: 20, value: 20 }]);
  expect(await rooms.get("r5").lines()).toHaveLength(20);
});

test("others see who is connected", async () => {
  const room = rooms.get("r6");
  const watcher = await connect("r6");
  const ada = await connect("r6", { ...lines, present: { name: "Ada" } });
  await watcher.read("joined", 1);
  const bob = await connect("r6", { ...lines, present: { name: "Bob" } });
  expect(await watcher.read("joined", 2)).toMatchObject([{ message: [{ data: { name: "Ada" } }] }, {}]);
  expect(await room.names()).toEqual(["Ada", "Bob"]);
  const later = await connect("r6");
  expect(await later.read("state", 1)).toMatchObject([{ connected: { lines: [{}, {}] } }]);
  bob.socket.close(1000);
  await watcher.read("left", 1);
  expect(await room.names()).toEqual(["Ada"]);
  expect(ada.socket.closed).toBeNull();
});

test("a connection shows its `present` and never its `data`, and `present: true` can't leave that open", async () => {
  const [watcher, data] = [await connect("r11"), { name: "Ada", session: "secret" }];
  await connect("r11", { ...lines, data, present: { name: "A." } });
  await connect("r11", { ...lines, present: true }, "key=second");
  const listed = async (): Promise<unknown[]> => (await watcher.read("joined", 1)).flatMap(({ message }) => message);
  const both = [{ name: "A." }, null].map((shown) => ({ id: expect.any(String) as string, data: shown }));
  await expect.poll(listed).toEqual(expect.arrayContaining(both));
  await expect(connect("r11", { ...lines, data, present: true })).rejects.toThrow("`present: { name }`");
  await expect(connect("r11", { ...lines, present: "false" as never })).rejects.toThrow("`present` is invalid");
  await expect(connect("r11", { ...lines, presence: true } as never)).rejects.toThrow("Unknown option `presence`");
});

test("the connections of a lost node are gone within seconds", async () => {
  const ada = await connect("r9", { ...lines, present: { name: "Ada" } });
  await ada.read("joined", 1);
  for (const node of await served("r9")) await abort(`r9/${node}`);
  await ada.socket.end();
  await expect.poll(() => rooms.get("r9").names()).toEqual([]);
});

test("methods can have any name", async () => {
  expect(await rooms.get("r10").join("Ada")).toBe("Welcome, Ada");
});

test("a request is answered by a method that may wait and call others", async () => {
  const response = await rooms.get("r7").fetch(new Request("http://example.com/said", { method: "POST", body: "hi" }));
  expect(await response.json()).toEqual({ path: "/said", said: 1 });
  expect(await rooms.get("r7").lines()).toEqual(["hi"]);
});

test("fetch takes a URL or a request with options, and refuses what fetch refuses", async () => {
  const [room, url] = [rooms.get("options"), "http://example.com/said"];
  for (const [at, input] of [url, new URL(url), new Request(url)].entries()) {
    await (await room.fetch(input, { method: "POST", body: `line ${at}` })).json();
  }
  expect(await room.fetch("no URL").catch(String)).toContain("Invalid URL");
  expect(await room.fetch(url, { signal: AbortSignal.abort() }).catch(String)).toContain("AbortError");
  expect(await room.lines()).toEqual(["line 0", "line 1", "line 2"]);
});

test("a GET whose handler throws runs once", async () => {
  expect(await rooms.get("once").fetch("http://example.com/missing").catch(String)).toContain("No page for visit 1.");
  expect(await rooms.get("once").lines()).toEqual(["visit"]);
});

test("a property that is awaited fails with its name", async () => {
  const read = Promise.resolve(Reflect.get(rooms.get("getter"), "colour"));
  await expect(read).rejects.toThrow("can't read the property colour");
});

test("a request can be passed on more often than a node has calls", async () => {
  const request = new Request(`http://example.com/said${"/again".repeat(20)}`, { method: "POST", body: "hi" });
  expect(await (await rooms.get("passed-on").fetch(request)).json()).toEqual({ path: "/said", said: 1 });
});

test("pages without a bundler get the browser side at the same address", async () => {
  const response = await rooms.get("r8").connect(new Request("http://example.com/live"), lines);
  expect(response.headers.get("content-type")).toContain("javascript");
  expect(await response.text()).toBe(liveModule);
});
