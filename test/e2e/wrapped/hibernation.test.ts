/** Tests the WebSockets of wrapped classes with ordinary clients, on test/support/hibernation-worker.ts. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, expect, onTestFinished, test } from "vitest";
import { calmTiming } from "../../../src/local/calm-timing.ts";
import { startCluster } from "../../../src/local/testing.ts";
import { steady } from "../../support/steady-timing.ts";
import { projectPath } from "../../support/source-tree.ts";
import { patience } from "../patience.ts";

const logged: string[] = [];
const config = join(projectPath, "test/support/hibernation.toml");
const cluster = await startCluster({ config, vars: steady, onLog: (line) => void logged.push(line) });
afterEach(() => cluster.heal());
afterAll(() => cluster.stop());

const probe = async (): Promise<{ withheld: number; idleStarts: number }> => (await cluster.fetch("/probe")).json();

async function enter(room: string, name: string, node?: string) {
  const query = new URLSearchParams({ name, _pk: name, ...(node !== undefined && { node }) }).toString();
  const socket = new WebSocket(`${cluster.url}/${room}?${query}`, room.startsWith("parties") ? [] : ["chat"]);
  onTestFinished(() => socket.close(1000));
  socket.binaryType = "arraybuffer";
  const seen: string[] = [];
  socket.addEventListener(
    "message",
    ({ data }) => void seen.push(typeof data === "string" ? data : new Uint8Array(data as ArrayBuffer).join()),
  );
  socket.addEventListener("close", ({ code }) => void seen.push(`closed ${code}`));
  const expectNext = async (...texts: string[]): Promise<void> => {
    await expect.poll(() => seen.length, patience).toBeGreaterThanOrEqual(texts.length);
    expect(seen.splice(0, texts.length)).toEqual(texts);
  };
  await expectNext(`hello ${name}`);
  return Object.assign(socket, { expectNext, seen });
}

async function enterAtEachNode(room: string) {
  return [await enter(room, "n1", "n1"), await enter(room, "n2", "n2"), await enter(room, "n3", "n3")] as const;
}

test.each(["plain", "wrapped"])(
  "a %s object has tags, attachments, automatic responses, bytes and close events",
  async (room) => {
    const [one, two, three] = await enterAtEachNode(room);
    two.send("marco");
    await two.expectNext("polo");
    two.send(new Uint8Array([1, 0, 255]));
    await two.expectNext("0,255");
    one.send("secret@n3");
    one.send("ping");
    await three.expectNext("n1 1 secret");
    for (const client of [one, two, three]) await client.expectNext("n1 2 ping");
    three.close(4000, "bye");
    await three.expectNext("closed 4000");
    two.send("kick");
    await expect.poll(() => one.seen.toSorted(), patience).toEqual(["n2 left 4001", "n3 left 4000"]);
    await expect.poll(() => two.seen, patience).toContain("closed 4001");
  },
);

const listsOf = async (room: string): Promise<unknown> => (await cluster.fetch(`/${room}/lists`)).json();
const forgotten = { all: "", tagged: "", inHandler: null };

/** An echo shows that the node has claimed its socket. */
async function enterAndEcho(room: string) {
  const clients = await enterAtEachNode(room);
  for (const client of clients) client.send(new Uint8Array([0, 1]));
  for (const client of clients) await client.expectNext("1");
  return clients;
}

test.each(["plain", "wrapped"])("a %s object lists its newest socket first, and a closing one too", async (kind) => {
  const room = `${kind}-list`;
  const [one, two] = await enterAtEachNode(room);
  one.close(1000);
  const lists = { all: "n3:1,n2:1", tagged: "n2:1,n3:1", inHandler: "n3:1,n2:1,n1:2" };
  await expect.poll(() => listsOf(room), patience).toEqual(lists);
  two.send("kick");
  await expect.poll(() => listsOf(room), patience).toEqual({ all: "n3:1", tagged: "n3:1", inHandler: "n3:1,n2:3" });
});

test("a broadcast goes on past a socket that the class has just closed", async () => {
  const [leaving, staying] = [await enter("ban", "bob"), await enter("ban", "ada")];
  leaving.send("ban");
  await expect.poll(() => staying.seen, patience).toEqual(["bob 1 ban", "bob left 4001"]);
});

test("a deploy forgets all sockets without a close handler", async () => {
  await enterAndEcho("deploy");
  await cluster.restart();
  await expect.poll(() => listsOf("deploy"), patience).toEqual(forgotten);
});

test("the fields keep the clients that return after a deploy, while the old sockets are forgotten", async () => {
  await enterAndEcho("return");
  await cluster.restart();
  const [first] = await enterAndEcho("return");
  first.send("entered");
  first.send("count");
  await expect.poll(() => first.seen, patience).toEqual(["entered n1,n2,n3", "3 open"]);
});

test("a restore closes all sockets without a close handler", async () => {
  const clients = await enterAndEcho("restore");
  expect(await (await cluster.fetch("/restore/restore")).json()).toEqual(forgotten);
  for (const client of clients) await client.expectNext("closed 1012");
  expect(await listsOf("restore")).toEqual(forgotten);
});

test("abort() sends what was committed, and closes all sockets without a close handler", async () => {
  const clients = await enterAndEcho("abort");
  clients[0].send("abort");
  await clients[0].expectNext("kept");
  for (const client of clients) await client.expectNext("closed 1012");
  expect(await listsOf("abort")).toEqual(forgotten);
});

test("the socket of a lost node leaves the list without a message or a close handler", async () => {
  await enterAndEcho("lost");
  const { id } = await cluster.stopLeader({ binding: "ROOM", group: "lost" });
  const tagged = ["n1:1", "n2:1", "n3:1"].filter((one) => !one.startsWith(id)).join();
  await expect.poll(() => listsOf("lost"), patience).toMatchObject({ tagged, inHandler: null });
});

test("no node sends a message before a majority has its rows", async () => {
  const clients = await enterAtEachNode("gate");
  clients[0].send("withhold");
  await expect.poll(async () => (await probe()).withheld, patience).toBeGreaterThan(6);
  // The automatic response would come behind the message.
  for (const client of clients) client.send("marco");
  for (const client of clients) await client.expectNext("polo");
  await cluster.fetch("/probe/release");
  clients[0].send("next");
  for (const client of clients) await client.expectNext("n1 1 withhold", "n1 2 next");
});

test("messages take effect once and in order through a lost leader, whose own socket is closed", async () => {
  const clients = await enterAndEcho("crash");
  const texts = Array.from({ length: 40 }, (_, at) => String(at + 1));
  for (const [at, client] of clients.entries()) {
    for (const text of texts.slice(0, 20)) client.send(`${text}@n${at + 1}`);
  }
  const { id } = await cluster.stopLeader({ binding: "ROOM", group: "crash" });
  const living = clients.map((client, at) => ({ client, name: `n${at + 1}` })).filter(({ name }) => name !== id);
  for (const { client, name } of living) {
    for (const text of texts.slice(20)) client.send(`${text}@${name}`);
    await client.expectNext(...texts.map((text) => `${name} ${text} ${text}`));
  }
  await expect.poll(() => clients[Number(id.slice(1)) - 1]?.readyState, patience).toBe(WebSocket.CLOSED);
  await cluster.heal();
  const returned = await enter("crash", "ada", id);
  // The echo follows the node's report of its sockets.
  returned.send("back");
  for (const { client } of living) await client.expectNext("ada 1 back");
  returned.send("count");
  await returned.expectNext("ada 1 back", "3 open");
});

test("an error keeps what the handler has done, and a refusal closes the socket", async () => {
  const client = await enter("errors", "ada");
  for (const text of ["throw", "next", "wait"]) client.send(text);
  await client.expectNext("ada 1 throw", "ada 2 next", "closed 1011");
  await expect.poll(() => logged.join(), patience).toMatch(/thrown.*scheduler/s);
});

test("a socket whose close handler is refused is gone, and the log has the cause", async () => {
  const [staying, leaving] = [await enter("ghosts", "ada"), await enter("ghosts", "ticking")];
  leaving.close(1000);
  await expect.poll(() => logged.join("\n"), patience).toMatch(/ghosts.*WebSocket handler.*setInterval/);
  await expect.poll(() => listsOf("ghosts"), patience).toMatchObject({ all: "ada:1" });
  staying.send("count");
  await staying.expectNext("1 open");
});

test("code that has awaited another object in the background can close a socket", async () => {
  const [staying, leaving] = [await enter("checked", "ada"), await enter("checked", "bob")];
  leaving.send("check");
  await expect.poll(() => leaving.seen, patience).toEqual(["closed 4003"]);
  await staying.expectNext("bob left 4003");
});

test("a stopped leader does not stop the node of that name in another class", async () => {
  const { id } = await cluster.stopLeader({ binding: "PARTY", group: "twin" });
  const client = await enter("twin", "ada", id);
  client.send("count");
  await expect.poll(() => client.seen, patience).toEqual(["1 open"]);
});

test("the runtime survives leaders that are stopped while they take messages", async () => {
  for (let round = 0; round < 10; round += 1) {
    const room = { binding: "ROOM", group: `busy${round}` };
    const client = await enter(room.group, "ada", (await cluster.leader(room)).id);
    client.addEventListener("message", () => client.send("again"));
    client.send("again");
    await cluster.stopLeader(room);
  }
  expect(logged.filter((line) => line.includes("Fatal"))).toEqual([]);
});

test("a message has at most 1 MiB", async () => {
  const [client, text] = [await enter("long", "ada"), "x".repeat(2 ** 20)];
  client.send(`short@all@${text.slice(10)}`);
  await client.expectNext("ada 1 short");
  client.send(`${text}x`);
  await expect.poll(() => client.seen, patience).toEqual(["closed 1009"]);
});

test("partyserver keeps its connections and their state through a lost leader", async () => {
  const clients = await enterAtEachNode("parties/party/hall");
  clients[0].send("before");
  for (const client of clients.slice(1)) await client.expectNext("hall 1 N1 before");
  const { id } = await cluster.stopLeader({ binding: "PARTY", group: "hall" });
  const [from = 0, to = 0] = [1, 2, 3].filter((number) => `n${number}` !== id);
  clients[from - 1]?.send("after");
  clients[from - 1]?.close(1000);
  await expect.poll(() => clients[to - 1]?.seen, patience).toEqual([`hall 2 N${from} after`, `n${from} left`]);
});

test("all nodes of an idle room leave the memory, and its sockets stay", async () => {
  const [one, two, three] = await enterAtEachNode("idle");
  let count = 0;
  // workerd evicts an object after 10 s without an event, and to look is one. A busy machine needs the longer pause.
  for (const pauseMs of [calmTiming.idleAfterMs + 14_000, 30_000]) {
    await sleep(pauseMs);
    two.send("marco");
    await two.expectNext("polo");
    one.send("awake");
    count += 1;
    for (const client of [one, two, three]) await client.expectNext(`n1 ${count} awake`);
    if ((await probe()).idleStarts >= 6) break;
  }
  expect((await probe()).idleStarts).toBeGreaterThanOrEqual(6);
});
