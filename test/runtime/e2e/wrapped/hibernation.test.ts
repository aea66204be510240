/** Tests the WebSockets of wrapped classes with ordinary clients, on test/runtime/workers/hibernation-worker.ts. */

import { join } from "node:path";
import { afterAll, afterEach, expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { patience } from "../patience.ts";

const logged: string[] = [];
const config = join(projectPath, "test/runtime/workers/hibernation.toml");
const cluster = await startCluster({ config, vars: steady, onLog: (line) => void logged.push(line) });
afterEach(() => cluster.heal());
afterAll(() => cluster.stop());

async function enter(room: string, name: string) {
  const query = new URLSearchParams({ name, _pk: name }).toString();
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

async function enterThree(room: string) {
  return [await enter(room, "c1"), await enter(room, "c2"), await enter(room, "c3")] as const;
}

test.each(["plain", "wrapped"])(
  "a %s object has tags, attachments, automatic responses, bytes and close events",
  async (room) => {
    const [one, two, three] = await enterThree(room);
    two.send("marco");
    await two.expectNext("polo");
    two.send(new Uint8Array([1, 0, 255]));
    await two.expectNext("0,255");
    one.send("secret@c3");
    one.send("ping");
    await three.expectNext("c1 1 secret");
    for (const client of [one, two, three]) await client.expectNext("c1 2 ping");
    three.close(4000, "bye");
    await three.expectNext("closed 4000");
    two.send("kick");
    await expect.poll(() => one.seen.toSorted(), patience).toEqual(["c2 left 4001", "c3 left 4000"]);
    await expect.poll(() => two.seen, patience).toContain("closed 4001");
  },
);

const listsOf = async (room: string): Promise<unknown> => (await cluster.fetch(`/${room}/lists`)).json();
const forgotten = { all: "", tagged: "", inHandler: null };

async function enterAndEcho(room: string) {
  const clients = await enterThree(room);
  for (const client of clients) client.send(new Uint8Array([0, 1]));
  for (const client of clients) await client.expectNext("1");
  return clients;
}

test.each(["plain", "wrapped"])("a %s object lists its newest socket first, and a closing one too", async (kind) => {
  const room = `${kind}-list`;
  const [one, two] = await enterThree(room);
  one.close(1000);
  const lists = { all: "c3:1,c2:1", tagged: "c2:1,c3:1", inHandler: "c3:1,c2:1,c1:2" };
  await expect.poll(() => listsOf(room), patience).toEqual(lists);
  two.send("kick");
  await expect.poll(() => listsOf(room), patience).toEqual({ all: "c3:1", tagged: "c3:1", inHandler: "c3:1,c2:3" });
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
  await expect.poll(() => first.seen, patience).toEqual(["entered c1,c2,c3", "3 open"]);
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

test("an error keeps what the handler has done, and the socket stays open", async () => {
  const client = await enter("errors", "ada");
  for (const text of ["throw", "next", "wait"]) client.send(text);
  await client.expectNext("ada 1 throw", "ada 2 next", "ada 3 wait");
  await expect.poll(() => logged.join(), patience).toContain("thrown");
});

test("code that has awaited another object in the background can close a socket", async () => {
  const [staying, leaving] = [await enter("checked", "ada"), await enter("checked", "bob")];
  leaving.send("check");
  await expect.poll(() => leaving.seen, patience).toEqual(["closed 4003"]);
  await staying.expectNext("bob left 4003");
});

test("a stopped leader does not stop the node of that name in another class", async () => {
  await cluster.stopLeader({ binding: "PARTY", group: "twin" });
  const client = await enter("twin", "ada");
  client.send("count");
  await expect.poll(() => client.seen, patience).toEqual(["1 open"]);
});

test("the runtime survives leaders that are stopped while they take messages", async () => {
  for (let round = 0; round < 10; round += 1) {
    const room = { binding: "ROOM", group: `busy${round}` };
    const client = await enter(room.group, "ada");
    client.addEventListener("message", () => client.send("again"));
    client.send("again");
    await cluster.stopLeader(room);
  }
  expect(logged.filter((line) => line.includes("Fatal"))).toEqual([]);
});

test("partyserver keeps the state of its connections, and its rows through a lost leader", async () => {
  const room = "parties/party/hall";
  const [one, two] = await enterThree(room);
  one.send("before");
  await two.expectNext("hall 1 C1 before");
  await cluster.stopLeader({ binding: "PARTY", group: "hall" });
  await two.expectNext("closed 1012");
  const [first, second] = await enterThree(room);
  first.send("after");
  await expect.poll(() => second.seen, patience).toEqual(["hall 2 C1 after"]);
});
