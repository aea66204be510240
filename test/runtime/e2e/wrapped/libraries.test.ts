/** Takes the agents SDK, y-partyserver, tldraw sync and TinyBase through a stopped leader and a deploy. */

import { join } from "node:path";
import { AgentClient } from "agents/client";
import { afterAll, afterEach, describe, expect, onTestFinished, test } from "vitest";
import { WebSocket } from "ws";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { joinTinyBase, joinTldraw, joinYjs } from "./libraries/clients.ts";
import { answer, halfAnswer, startModel } from "./libraries/model.ts";
import { patience } from "../patience.ts";

const model = await startModel();
const cluster = await startCluster({
  config: join(import.meta.dirname, "libraries/wrangler.toml"),
  // With the timing for one machine, a busy machine would cause further elections.
  vars: { MODEL_URL: model.url, RAFT_PROFILE: "world" },
  onLog: (line) => console.log(line),
});
afterEach(() => cluster.heal());
afterAll(async () => {
  await cluster.stop();
  model.stop();
});

const read = async (path: string): Promise<string> => await (await cluster.fetch(path)).text();
// A compressed response would not arrive piece by piece.
const post = (path: string, body: string): Promise<Response> =>
  cluster.fetch(path, { method: "POST", body, headers: { "accept-encoding": "identity" } });

/** After the closing handshake, workerd can keep the connection. A browser stops waiting for its end, but Node.js does not. */
class PromptSocket extends WebSocket {
  constructor(url: string) {
    super(url);
    this.on("upgrade", ({ socket }) => socket.once("finish", () => socket.destroy()));
    // `ws` reports an error if the client gives up an attempt to connect.
    this.on("error", () => undefined);
  }
}

async function joinAgent(agent: string, name: string, options = {}) {
  const client = new AgentClient({
    host: new URL(cluster.url).host,
    agent,
    name,
    minReconnectionDelay: 200,
    ...options,
  });
  onTestFinished(() => client.close());
  const heard: string[] = [];
  client.addEventListener("message", ({ data }) => void heard.push(data as string));
  // If the first attempt to connect takes too long, the client retries, and abandons the promise `ready` of that attempt.
  await expect.poll(() => client.identified, patience).toBe(true);
  return Object.assign(client, { heardWords: () => wordsIn(heard.join()) });
}

const wordsIn = (text: string): string => text.match(/w\d+ /g)?.join("") ?? "";

const syncLibraries = [
  { library: "y-partyserver", binding: "DOCUMENT", connect: joinYjs, savedPath: "/parties/document" },
  { library: "tldraw", binding: "BOARD", connect: joinTldraw, savedPath: "/boards" },
  { library: "TinyBase", binding: "TABLES", connect: joinTinyBase, savedPath: "/saved-tables" },
];

test("an agent reads and forwards the e-mails of routeAgentEmail, also after a stopped leader", async () => {
  expect(await (await post("/mail/inbox", "first")).text()).toBe("first@example.com");
  await cluster.stopLeader({ binding: "CLERK", group: "inbox" });
  expect(await (await post("/mail/inbox", "second")).text()).toBe("first-second@example.com");
});

test.each([
  ["stopped", (group: string) => cluster.stopLeader({ binding: "ASSISTANT", group })],
  [
    "cut-off",
    async (group: string) => {
      const leader = await cluster.leader({ binding: "ASSISTANT", group });
      await cluster.cutOff(leader.region!);
      return leader;
    },
  ],
])("a chat that streams to a target is interrupted by a %s leader, and the agent completes it", async (name, cause) => {
  model.stallOnce();
  const { body } = await post(`/chat/${name}`, `think ${name}`);
  let streamed = "";
  const ended = (async () => {
    for await (const text of body!.pipeThrough(new TextDecoderStream())) streamed += text;
  })();
  await expect.poll(() => wordsIn(streamed), patience).toBe(halfAnswer);

  const { id } = await cause(name);
  expect(await (await post(`/lease/${name}`, id)).text()).toContain("Network connection lost");
  await ended;
  expect(streamed).toContain("This call was interrupted");
  expect(wordsIn(streamed)).toBe(halfAnswer);

  const next = await (await post(`/chat/${name}`, "go on")).text();
  expect([wordsIn(next), next.split("\n").at(-2)]).toEqual([answer, "done"]);
  const transcript = await read(`/transcript/${name}`);
  expect(transcript.split(`think ${name}`)).toHaveLength(2);
  expect(wordsIn(transcript)).toContain(answer + answer);
});

describe.each([
  {
    fault: "a stopped leader",
    name: "stopped",
    cause: (binding: string, groups: string[]) =>
      Promise.all(groups.map((group) => cluster.stopLeader({ binding, group }))),
  },
  { fault: "a deploy", name: "deployed", cause: () => cluster.restart() },
])("after $fault", ({ name, cause }) => {
  test("an agent has its state, runs interrupted and pending schedules, and ends an interrupted response", async () => {
    const [writer, listener] = [await joinAgent("clerk", name), await joinAgent("clerk", name)];
    writer.setState(["first"]);
    await expect.poll(() => listener.state, patience).toEqual(["first"]);
    writer.close();
    model.stallOnce();
    const { body } = await post(`/agents/clerk/${name}`, `now ${name}`);
    let streamed = "";
    const ended = (async () => {
      for await (const text of body!.pipeThrough(new TextDecoderStream())) streamed += text;
    })().catch(() => {});
    await expect.poll(() => streamed, patience).toBe(halfAnswer);
    model.stallOnce();
    expect(await (await post(`/later/${name}`, `later ${name}`)).text()).toBe("scheduled");
    await expect.poll(() => model.callsWith(`later ${name}`), patience).toBe(1);
    // The SDK retries an interrupted schedule at its next alarm. Without another schedule, that takes 30 seconds.
    await post(`/later/${name}`, "pending");

    await cause("CLERK", [name]);
    await ended;
    await expect.poll(() => listener.state, patience).toEqual(["first", answer, answer]);
    expect(await (await post(`/agents/clerk/${name}`, "again")).text()).toBe(answer);
    expect([model.callsWith(`now ${name}`), model.callsWith(`later ${name}`)]).toEqual([1, 2]);
  });

  test("a chat agent keeps the start of an interrupted answer, and completes it", async () => {
    const client = await joinAgent("chat", name);
    const messages = [{ id: "question", role: "user", parts: [{ type: "text", text: `chat ${name}` }] }];
    const init = { method: "POST", body: JSON.stringify({ messages }) };
    model.stallOnce();
    // On a busy machine, the first start of the class can cost an election. That closes the socket, and a message under way is lost.
    const ask = (): void => {
      if (client.readyState !== client.OPEN || model.callsWith(`chat ${name}`) > 0) return;
      client.send(JSON.stringify({ type: "cf_agent_use_chat_request", id: "request", init }));
    };
    client.addEventListener("open", ask);
    ask();
    await expect.poll(client.heardWords, patience).toBe(halfAnswer);

    await cause("CHAT", [name]);
    // The SDK stores chunks in batches, so the last words before the fault can be missing.
    const continued = new RegExp(`^w0 .*${answer}$`);
    await expect
      .poll(async () => wordsIn(await read(`/agents/chat/${name}/get-messages`)), patience)
      .toMatch(continued);
    await expect.poll(client.heardWords, patience).toContain(answer);
    expect(model.callsWith(`chat ${name}`)).toBe(2);
  });

  test.each(syncLibraries)(
    "$library has what it saved, and its clients lose no edit",
    async ({ binding, connect, savedPath }) => {
      const enter = async (room: string) => {
        const client = await connect(cluster.url, room);
        onTestFinished(() => client.close());
        return {
          ...client,
          sees: async (...words: string[]) =>
            await expect.poll(() => client.words().toSorted(), patience).toEqual(words.toSorted()),
        };
      };
      // Clients bring their edits back, so only a room that they have left shows what the storage has kept.
      const [left, busy] = [`${name}-left`, `${name}-busy`];
      const [author, ada, bob] = await Promise.all([enter(left), enter(busy), enter(busy)]);
      author.add("kept");
      await expect.poll(() => read(`${savedPath}/${left}`), patience).toContain("kept");
      author.close();
      ada.add("before");
      await bob.sees("before");

      ada.add("during");
      await cause(binding, [left, busy]);
      bob.add("after");
      await (await enter(left)).sees("kept");
      for (const client of [ada, bob]) await client.sees("before", "during", "after");
      for (const word of ada.words()) await expect.poll(() => read(`${savedPath}/${busy}`), patience).toContain(word);
    },
  );
});

test("an agent moves in and back with its state and schedules, and its clients reconnect", async () => {
  const [writer, old] = [await joinAgent("old", "mover"), await joinAgent("old", "mover", { WebSocket: PromptSocket })];
  writer.setState(["first"]);
  await expect.poll(() => old.state, patience).toEqual(["first"]);
  expect(await read("/later-on-both/mover")).toBe("replicated");
  const moved = await joinAgent("moving", "mover");
  for (const client of [old, moved]) {
    await expect.poll(() => client.state, patience).toEqual(["first", answer, answer]);
  }

  await cluster.restart({ vars: { MODEL_URL: model.url, RAFT_PROFILE: "world", RAFT_MOVE_BACK: ["MOVED_CLERK"] } });
  expect(await read("/later-on-both/mover")).toBe("plain");
  await expect.poll(() => moved.state, patience).toEqual(["first", answer, answer, answer, answer]);
});
