/** Tests that a simulated command ends its request when it is interrupted, and does not outlive its scene. */

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setImmediate as nextTurn, setTimeout as pause } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { atSite } from "../moves/scene.ts";
import { minute } from "../world.ts";
import { SimulatedProcess } from "./process.ts";

test.each([
  ["before its response", "none", []],
  ["during its response", "none", []],
  ["before its response", "waitUntil", [12, 24]],
  ["during its response", "waitUntil", [12, 24]],
])("a request whose caller leaves %s, held by %s, has turns at the seconds %j", (moment, hold, expected) =>
  atSite(async (site) => {
    const turns: number[] = [];
    const work = async (): Promise<void> => {
      for (let seconds = 12; seconds < 60; seconds += 12) {
        await new Promise((resolve) => void setTimeout(resolve, 12_000));
        turns.push(seconds);
      }
    };
    const fetch = async (_: Request, __: unknown, context: ExecutionContext): Promise<Response> => {
      const working = work();
      if (hold === "waitUntil") context.waitUntil(working);
      if (moment.startsWith("before")) await working;
      return new Response(new ReadableStream());
    };
    await site.install(
      "worker",
      { ...site.code.worker, app: () => Object.assign(createApp(), { fetch }) },
      "immediate",
    );
    const leaving = new AbortController();
    const response = site.fetch("http://localhost/", { signal: leaving.signal }).catch(() => null);
    await site.sleep(1000);
    if (moment.startsWith("before")) leaving.abort();
    else await (await response)?.body?.cancel();
    await site.sleep(2 * minute);
    expect(turns).toEqual(expected);
  }),
);

test("a command that wakes up after its scene reaches no server", async () => {
  await using server = createServer((_, response) => response.end());
  await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const [connected, resumed] = [vi.fn(), vi.fn()];
  server.on("connection", connected);
  const surroundings = { fetch: vi.fn(), sleep: vi.fn() };
  const command = new SimulatedProcess(surroundings);
  void command.run(() => nextTurn().then(() => Promise.race([fetch(url), pause(0)]).then(resumed)));
  command.end();
  await nextTurn();
  // Code outside a command still has the real network.
  await fetch(url, { headers: { connection: "close" } });
  expect(connected).toHaveBeenCalledOnce();
  for (const unused of [resumed, surroundings.fetch, surroundings.sleep]) expect(unused).not.toHaveBeenCalled();
});
