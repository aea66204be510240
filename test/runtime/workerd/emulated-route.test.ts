/** What follows the headers of a response on the emulator's network. */

import { expect, onTestFinished, test } from "vitest";
import { delayContent, Route } from "../../../src/tools/emulator/network/route.ts";
import { type Site, world } from "../../../src/tools/emulator/network/world.ts";

function delayed(response: Response, signal: AbortSignal | null = null): Response {
  const site: Site = { region: "weur", durableAtMs: 0 };
  return delayContent(response, new Route(site, site, [site]), new Route(site, site, [site]), signal);
}

test("a WebSocket delivers long and short texts unchanged and in order", async () => {
  const { 0: webSocket, 1: server } = new WebSocketPair();
  const client = delayed(new Response(null, { status: 101, webSocket })).webSocket!;
  const texts = [`\uFEFF${"€😀x".repeat(10_000)}`, "short"];
  const received: unknown[] = [];
  const all = Promise.withResolvers<unknown[]>();
  client.addEventListener("message", ({ data }) => {
    if (received.push(data) === texts.length) all.resolve(received);
  });
  client.accept();
  server.accept();
  for (const text of texts) server.send(text);
  expect(await all.promise).toEqual(texts);
  client.close();
});

test("a body that a hanging region holds ends with the signal of its call", async () => {
  const { faults } = world;
  world.faults = { regions: { weur: "hanging" }, refusal: null };
  onTestFinished(() => void (world.faults = faults));
  const controller = new AbortController();
  const text = delayed(new Response("held"), controller.signal).text();
  controller.abort(new Error("too late"));
  await expect(text).rejects.toThrow("too late");
});
