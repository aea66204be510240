/** Tests the deadlines of nodes that leave memory between their alarms. */

import { describe, expect, test } from "vitest";
import type { ClientSocket } from "../../system/socket.ts";
import { enterRoom, idleMonth, roomClass, watchAt } from "./idle-sockets.ts";
import { begin, served } from "../benchmark/scenes.ts";
import { inWorld, type World } from "../world.ts";

const settings = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;

/** The calls from and to these nodes are lost, but their WebSockets still work. */
function cutOff(world: World, nodes: RegExp, noticedAfterMs: number | null): void {
  const deliveryOf = world.network.deliveryOf.bind(world.network);
  world.network.deliveryOf = (passage) =>
    nodes.test(passage.from) || nodes.test(passage.to) ? { kind: "lost", noticedAfterMs } : deliveryOf(passage);
}

function openOf(sockets: readonly ClientSocket[]): Set<ClientSocket> {
  const open = new Set(sockets);
  for (const socket of sockets) socket.addEventListener("close", () => open.delete(socket));
  return open;
}

describe.each([
  ["fail", 50],
  ["hang", null],
])("when the calls of its node %s", (_, noticedAfterMs) => {
  test.each([
    ["the leader", "n1"],
    ["a follower", "n2"],
    ["a learner", "n4"],
  ])("an idle watch at %s closes within two minutes", (_role, node) =>
    inWorld(settings, async (world) => {
      const admin = await begin(world);
      served(await admin.ask("POST", "cluster/members", { body: '{"id":"n4","role":"learner"}' }));
      await world.sleep(2000);
      const open = openOf([await watchAt(world, node)]);
      await world.sleep(130_000);
      expect(open.size).toBe(1);
      cutOff(world, new RegExp(`/${node}$`), noticedAfterMs);
      await world.sleep(120_000);
      expect(open.size).toBe(0);
    }),
  );

  test("the socket of an idle room closes within two minutes", () =>
    inWorld({ ...settings, nodeClass: roomClass }, async (world) => {
      const open = openOf(await enterRoom(world));
      await world.sleep(130_000);
      expect(open.size).toBe(3);
      cutOff(world, /\/n\d$/, noticedAfterMs);
      await world.sleep(120_000);
      expect(open.size).toBe(0);
    }));
});

test("an idle room keeps its sockets for less than $0.70 a month", () =>
  inWorld({ ...settings, nodeClass: roomClass }, async (world) => {
    const open = openOf(await enterRoom(world));
    expect(await idleMonth(world)).toBeLessThan(0.7);
    expect(open.size).toBe(3);
  }));
