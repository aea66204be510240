/** Moves partyserver rooms into replicated objects and back while clients write to them, in the real runtime. */

import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { startCluster } from "../../../../src/tools/local/testing.ts";
import { isLong } from "../../../harness/extent.ts";
import type { RoomState } from "./moving-rooms/plain.ts";
import { Writer } from "./moving-rooms/writer.ts";
import { patience } from "../patience.ts";

const configOf = (name: string): string => join(import.meta.dirname, `moving-rooms/${name}.toml`);
// With the timing for one machine, a busy machine would cause further elections.
const cluster = await startCluster({
  config: configOf("plain"),
  token: "secret",
  vars: { RAFT_PROFILE: "world" },
});

/** One process runs four objects for each room. With traffic in all rooms at once, a busy machine would only produce timeouts. */
const activeRooms = isLong ? 5 : 3;

const rooms = Array.from({ length: isLong ? 50 : 10 }, (_, at) => {
  // A name with a colon is hashed for its group.
  const name = at % 5 === 0 ? `team:${at}` : `room-${at}`;
  const oldUrl = (): string => `${cluster.url}/parties/old-room/${name}`;
  const url = (): string => (room.isSwitched ? `${cluster.url}/parties/room/${name}` : oldUrl());
  // One client of each room stays with the old binding, so that it has to be forwarded.
  const [postUrl, socketUrl] = at % 2 === 0 ? [url, oldUrl] : [oldUrl, url];
  const writers = [new Writer("post", postUrl), new Writer("socket", socketUrl)];
  const room = { name, writers, isSwitched: false, first: undefined as RoomState | undefined };
  return room;
});
type Room = (typeof rooms)[number];

afterAll(() => cluster.stop());

/** Repeats a request that fails, as one does during a deploy or an election. */
function ask<Answer>(path: string, method = "GET"): Promise<Answer> {
  return vi.waitFor(async () => {
    const response = await cluster.fetch(path, { method });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return await response.json<Answer>();
  }, patience);
}

async function inEach(chosen: readonly Room[], work: (room: Room) => Promise<unknown>): Promise<void> {
  const rest = chosen.values();
  const lane = async (): Promise<void> => {
    for (const room of rest) await work(room);
  };
  await Promise.all(Array.from({ length: activeRooms }, lane));
}

/** Both clients write during `work`, and once after it. */
async function write({ writers }: Room, work: Promise<unknown> = Promise.resolve()): Promise<void> {
  await Promise.all([work, ...writers.map((writer) => writer.writeThrough(work))]);
}

/** The first use starts the move. The sweep tells when it has ended. */
async function move(room: Room, to: "replicated" | "plain"): Promise<void> {
  room.isSwitched = true;
  const place = ask(`/parties/room/${room.name}`).then(() => ask(`/sweep/${room.name}`));
  await write(room, place);
  expect(await place).toBe(to);
}

/** The deploy comes when one room has moved, and interrupts the moves of the next ones. */
async function moveThroughDeploy(chosen: readonly Room[], to: "replicated" | "plain"): Promise<void> {
  await inEach(chosen, async (room) => {
    await move(room, to);
    if (room === chosen[activeRooms]) await cluster.restart();
  });
}

/** The room has its first id, name and alarm, and each acknowledged message once and in order. */
async function expectWhole({ first, writers }: Room, path: string): Promise<void> {
  const state = await ask<RoomState>(path);
  const { messages } = state;
  expect(state).toEqual({ ...first, messages: [...new Set(messages)], count: messages.length });
  expect(writers.flatMap(({ sent }) => sent)).toEqual(expect.arrayContaining([...messages]));
  for (const { acknowledged } of writers) {
    expect(messages.filter((text) => acknowledged.includes(text))).toEqual(acknowledged);
  }
}

/** This path finds the replicated object by the plain one's id, and without the old binding. */
const replicatedPath = ({ first }: Room): string => `/replicated/${first?.id}`;
const plainPath = ({ name }: Room): string => `/parties/old-room/${name}`;

async function runPlan(): Promise<Set<unknown>> {
  await cluster.runCron();
  const { objects } = await ask<{ objects: { name: string; last_backup: unknown }[] }>("/raft/v1/objects/ROOM");
  return new Set(objects.map(({ name, last_backup: backup }) => (backup === null ? null : name)));
}

test(
  "rooms move through a deploy and a region's outage, are backed up and move back, and no acknowledged write is lost or doubled",
  { timeout: 600_000 },
  async () => {
    await inEach(rooms, async (room) => {
      await write(room);
      room.first = await ask<RoomState>(plainPath(room));
      expect(room.first).toMatchObject({ name: room.name, alarmMs: expect.any(Number) as number });
    });

    const early = rooms.slice(0, Math.round(0.7 * rooms.length));
    const late = rooms.slice(early.length);
    await cluster.restart({ config: configOf("moving") });
    await moveThroughDeploy(early, "replicated");

    // The early rooms have their leaders there, and the late ones move without that region.
    await cluster.cutOff("weur");
    await Promise.all([
      inEach(late, (room) => move(room, "replicated")),
      ...early.slice(-10).map((room) => write(room)),
    ]);
    await cluster.heal();
    await inEach(rooms, (room) => expectWhole(room, replicatedPath(room)));

    await expect.poll(runPlan, patience).toEqual(new Set(rooms.map(({ name }) => name)));
    await inEach(rooms.slice(0, 2), async (room) => {
      await ask(`/erase/${room.name}`);
      await ask(`/raft/v1/objects/ROOM/restore?name=${room.name}`, "POST");
      await expectWhole(room, replicatedPath(room));
    });

    await cluster.restart({ vars: { RAFT_MOVE_BACK: ["ROOM"] } });
    await moveThroughDeploy(rooms, "plain");

    await cluster.restart({ config: configOf("plain") });
    await inEach(rooms, (room) => expectWhole(room, plainPath(room)));
  },
);
