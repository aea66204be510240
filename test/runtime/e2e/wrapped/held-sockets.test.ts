/** Tests the WebSockets that the leader of a wrapped class holds, on test/runtime/e2e/wrapped/held-sockets/worker.ts. */

import { join } from "node:path";
import { afterAll, describe, expect, test, vi } from "vitest";
import { WebSocket } from "ws";
import { control } from "../../../../src/tools/local/control.ts";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { patience } from "../patience.ts";

const cluster = await startCluster({
  config: join(import.meta.dirname, "held-sockets/wrangler.toml"),
  vars: steady,
});
afterAll(() => cluster.stop());

const soon = (check: () => unknown): Promise<unknown> => vi.waitFor(check, patience);
const call = async (room: string, method: string): Promise<unknown> =>
  (await cluster.fetch(`/${room}/${method}`)).json();

async function enter(room: string, api = "handlers") {
  const socket = new WebSocket(`${cluster.url}/${room}/join?api=${api}`, ["chat"]);
  const seen: string[] = [];
  // After the closing handshake, workerd can keep the connection, which would delay the close event.
  socket.on("upgrade", ({ socket: connection }) => connection.once("finish", () => connection.destroy()));
  socket.on("message", (data: Buffer, isBinary) => seen.push(isBinary ? data.join() : data.toString()));
  socket.on("close", (code) => seen.push(`closed ${code}`));
  socket.on("error", ({ message }) => seen.push(message));
  const next = async (count = 1): Promise<string[]> => {
    await soon(() => expect(seen.length).toBeGreaterThanOrEqual(count));
    return seen.splice(0, count);
  };
  const ask = (...messages: (string | Uint8Array)[]): Promise<string[]> => {
    for (const message of messages) socket.send(message);
    return next(messages.length);
  };
  return { socket, next, ask, greeting: (await next())[0] };
}

describe.concurrent.each(["handlers", "listeners"])("with %s", (api) => {
  test.each(["plain", "wrapped", "unwatched"])("a %s room responds in order, and sees each close", async (kind) => {
    const room = `${kind}-${api}`;
    const { ask } = await enter(room, api);
    const texts = ["store 1", "echo", "prototype", "store 2", "x".repeat(2 ** 21)];
    expect(await ask(...texts, new Uint8Array([1, 255]))).toEqual([...texts, "1,255"]);
    for (const text of ["wait", "erase", "throw", "store 3"]) expect(await ask(text)).toEqual([text]);
    const codes: number[] = [];
    for (const code of [4000, 1005, 1006]) {
      const { socket } = await enter(room, api);
      if (code === 1006) socket.terminate();
      else socket.close(code === 1005 ? undefined : code);
      codes.push(code);
      await soon(async () => expect(await call(room, "closes")).toEqual(codes));
    }
    expect(await ask("kick")).toEqual(["closed 4001"]);
  });

  test("a stopped leader closes its clients, and no handler runs", async () => {
    const room = `stopped-${api}`;
    const client = await enter(room, api);
    await cluster.stopLeader({ group: room });
    expect(await client.next()).toEqual(["closed 1012"]);
    expect((await enter(room)).greeting).toBe("1 listed");
    expect(await call(room, "closes")).toEqual([]);
  });

  test("a leader that is cut off answers no message, and closes all clients", async () => {
    const room = `cut-${api}`;
    const [sender, listener] = [await enter(room, api), await enter(room, api)];
    const { id } = await cluster.leader({ group: room });
    await control({ url: new URL(cluster.url), headers: {} }, "POST", `nodes/${room}/${id}`, { fault: "cut" });
    sender.socket.send("prototype");
    expect(await sender.ask("echo")).toEqual(["closed 1012"]);
    expect(await listener.next()).toEqual(["closed 1012"]);
  });

  test("a result that can't be sent fails only its call", async () => {
    const room = `unsendable-${api}`;
    const { ask } = await enter(room, api);
    expect([await call(room, "huge"), await call(room, "symbol")]).toEqual(["failed", "failed"]);
    expect(await ask("echo")).toEqual(["echo"]);
  });

  test("a flood closes only its sender", async () => {
    const room = `flood-${api}`;
    const [quiet, loud] = [await enter(room, api), await enter(room, api)];
    await quiet.ask(`pause ${room}`);
    quiet.socket.send("echo");
    for (let sent = 0; sent < 20; sent += 1) loud.socket.send("x".repeat(2 ** 20));
    expect(await loud.next()).toEqual(["closed 1013"]);
    await call(room, "resume");
    expect(await quiet.next()).toEqual(["echo"]);
  });
});

test.concurrent("the Worker closes a client of a hanging leader, although automatic responses go on", async () => {
  const client = await enter("hanging");
  await call("hanging", "hang");
  expect(await client.ask("ping")).toEqual(["pong"]);
  expect(await client.next()).toEqual(["closed 1012"]);
});

test.concurrent("a plain object that has moved asks its clients to connect again", async () => {
  const client = await enter("plain-moving");
  expect(await call("plain-moving", "move")).toBe("moved");
  expect(await client.next()).toEqual(["closed 1012"]);
});

test("the first join after each deploy lists no dead socket, and no handler runs", async () => {
  await enter("deploy");
  for (let deploy = 0; deploy < 2; deploy += 1) {
    await cluster.restart();
    const client = await enter("deploy");
    expect(client.greeting).toBe("1 listed");
    expect(await client.ask("store")).toEqual(["store"]);
    expect(await call("deploy", "closes")).toEqual([]);
  }
});
