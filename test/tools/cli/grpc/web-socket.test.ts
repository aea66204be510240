/** Tests what the proxy does when its client does not read, and when the store is silent or refuses a WebSocket. */

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { type ServerOptions, type WebSocket, WebSocketServer } from "ws";
import { HttpUpstream } from "../../../../src/tools/cli/grpc/http-upstream.ts";
import type { UpstreamSocket } from "../../../../src/tools/cli/grpc/upstream.ts";
import { maxUnreadBytes } from "../../../../src/tools/cli/grpc/web-socket.ts";

async function open(
  options: ServerOptions = {},
): Promise<{ readonly socket: UpstreamSocket; readonly store: WebSocket }> {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0, ...options });
  await once(server, "listening");
  const upstream = new HttpUpstream({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` });
  const ended = new AbortController();
  onTestFinished(() => {
    ended.abort();
    upstream.close();
    server.close();
  });
  const socket = await upstream.connect("v3/watch", { token: undefined, signal: ended.signal });
  return { socket, store: [...server.clients][0]!.on("error", () => {}) };
}

afterEach(() => void vi.useRealTimers());

test("a client that falls behind gets its messages without a gap, and then the end", async () => {
  const { socket, store } = await open();
  for (const letter of "ABCDEFGHIJKL") store.send(letter.repeat(maxUnreadBytes / 8));
  await new Promise((resolve) => store.on("close", resolve));
  let firsts = "";
  for await (const text of socket.texts) firsts += text[0];
  expect(firsts).toBe("ABCDEFGHI");
});

test("a connection that stays silent after a ping is closed", async () => {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  const { socket, store } = await open({ autoPong: false });
  const texts = socket.texts[Symbol.asyncIterator]();
  vi.advanceTimersByTime(20_000);
  await once(store, "ping");
  store.send("alive");
  expect((await texts.next()).value).toBe("alive");
  vi.advanceTimersByTime(20_000);
  await once(store, "ping");
  vi.advanceTimersByTime(20_000);
  expect((await texts.next()).done).toBe(true);
});

test("a refusal of the handshake has etcd's text", async () => {
  const body = JSON.stringify({ code: 16, message: "etcdserver: invalid auth token" });
  const opened = open({ verifyClient: (_, decide) => decide(false, 401, body) });
  await expect(opened).rejects.toMatchObject({ code: 16, message: "etcdserver: invalid auth token" });
});
