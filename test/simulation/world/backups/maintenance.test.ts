/** Tests that the nodes themselves enforce `RAFT_MAINTENANCE`, and that held work runs once afterwards. */

import { describe, expect, test } from "vitest";
import { refuseInMaintenance } from "../../../../src/group/base/maintenance.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { isLong } from "../../../harness/extent.ts";
import { Chat, deployMaintenance, type Kind, kinds, listenTo, PlainRoom, replicated } from "../upgrades/chat.ts";
import { User } from "../user.ts";
import { day, hour, inWorld, minute, play, usualSettings } from "../world.ts";

const seeds = Array.from({ length: isLong ? 20 : 2 }, (_, at) => at + 1);

describe.each(kinds)("$name", (kind) => {
  test.each(seeds)("runs a timer once, when it is both due and open, without a call (seed %i)", (seed) =>
    play(new Chat(kind, seed), async (chat) => {
      const [dueInMs, closedForMs] = [(1 + 3 * chat.random.next()) * minute, (3 + 4 * chat.random.next()) * minute];
      const strategy = seed % 2 === 0 ? "deferred" : "immediate";
      const dueMs = Date.now() + dueInMs;
      await chat.room((room) => room.ringIn(dueInMs));
      await chat.hibernate();
      deployMaintenance(chat, "all", strategy);
      await chat.sleep(closedForMs);
      deployMaintenance(chat, "false", strategy);
      const expectedMs = Math.max(dueMs, Date.now());
      await chat.sleep(hour);
      const lines = await chat.room((room) => room.lines());
      expect(lines).toMatchObject([{ text: "rang" }]);
      expect(lines[0]?.ms).toBeGreaterThanOrEqual(expectedMs);
      expect(lines[0]?.ms).toBeLessThan(expectedMs + minute);
      await chat.sleep(minute);
      expect((await chat.metered(1, () => chat.sleep(day))).requests).toBe(0);
    }),
  );

  test("closes a socket that only listens, as soon as its node wakes", () =>
    play(new Chat(kind), async (chat) => {
      const socket = await chat.enter();
      await chat.hibernate();
      deployMaintenance(chat, "all", "deferred");
      await chat.room((room) => room.$admin.status());
      await chat.sleep(1000);
      expect(socket.closes).toEqual([1012]);
    }));

  test("closes a socket that has outlasted the deploy, and stores nothing from it", () =>
    play(new Chat(kind), async (chat) => {
      const socket = await chat.enter();
      socket.send({ id: 1, message: "before" });
      await chat.hibernate();
      deployMaintenance(chat, "all", "deferred");
      socket.send({ id: 2, message: "during" });
      await chat.sleep(1000);
      expect(socket.closes).toEqual([1012]);
      await expect(chat.enter()).rejects.toThrow(/503|RAFT_MAINTENANCE/);
      await chat.sleep(10 * minute);
      expect((await chat.metered(1, () => chat.sleep(hour))).requests).toBe(0);
      deployMaintenance(chat, "false");
      expect(await chat.texts()).toEqual(["before"]);
    }));

  test("refuses a caller that still has the earlier variables", () =>
    play(new Chat(kind), async (chat) => {
      await chat.room((room) => room.say("before"));
      deployMaintenance(chat, "all");
      const refusal = { code: "unavailable", ambiguous: false };
      await expect(chat.room((room) => room.say("during"))).rejects.toMatchObject(refusal);
      await expect(chat.texts()).rejects.toMatchObject(refusal);
      deployMaintenance(chat, "true");
      expect(await chat.texts()).toEqual(["before"]);
    }));
});

test("effects wait beyond their deadline at a falling cost, and then happen once, in order", () =>
  play(new Chat(replicated), async (chat) => {
    chat.isMailDown = true;
    for (const text of ["a", "b"]) await chat.room((room) => room.mail(text));
    // The first attempt has failed, which begins the time for retries, and the second is open.
    await chat.sleep(45_000);
    deployMaintenance(chat, "all");
    chat.isMailDown = false;
    const first = await chat.metered(1, () => chat.sleep(hour));
    const second = await chat.metered(1, () => chat.sleep(hour));
    expect(second.requests).toBeLessThan(first.requests / 2);
    expect(chat.mails).toEqual([]);
    deployMaintenance(chat, "false");
    await chat.sleep(5 * minute);
    expect(chat.mails).toEqual(["a", "b"]);
    expect(await chat.texts()).toEqual(["mailed", "mailed"]);
  }));

describe("while only the store is closed", () => {
  const calling = (attempts: number[], rethrow: (error: unknown) => unknown): Kind => {
    class Room extends PlainRoom {
      readonly #env: Env;

      constructor(ctx: DurableObjectState, env: Env) {
        super(ctx);
        this.#env = env;
      }

      override async alarm({ retryCount }: AlarmInvocationInfo): Promise<void> {
        attempts.push(retryCount);
        // The stored retry comes due during this wait.
        await new Promise((resolve) => setTimeout(resolve, 3000));
        try {
          refuseInMaintenance(this.#env);
        } catch (error) {
          throw rethrow(error);
        }
        this.say("paid");
      }
    }
    return { name: "", classOn: ({ replicate }) => replicate(Room) };
  };

  test.each([
    ["its refusal uses up no retries of an alarm", (cause: unknown) => new Error("no payment", { cause }), [0]],
    ["an alarm that hides the refusal keeps its last retry", () => new Error("no payment"), [0, 1, 2, 3, 4, 5, 6]],
  ])("%s", async (_, rethrow, counts) => {
    const attempts: number[] = [];
    await play(new Chat(calling(attempts, rethrow)), async (chat) => {
      deployMaintenance(chat, "true");
      await chat.room((room) => room.ringIn(1000));
      await chat.sleep(3 * minute);
      deployMaintenance(chat, "false");
      await chat.sleep(10 * minute);
      expect([await chat.texts(), [...new Set(attempts)]]).toEqual([["paid"], counts]);
    });
  });
});

test.each(["true", "all"])("with %s, the store closes earlier sockets, and keeps those of the operator", (value) =>
  inWorld(usualSettings, async (world) => {
    const open = async (path: string) => listenTo(await new User(world, "eu").client.openSocket(path));
    await world.ask(new User(world, "eu").client, "PUT", "kv/k", { body: "before" });
    const [watch, stream] = [await open("watch?key=k"), await open("stream")];
    await world.sleep(minute);
    deployMaintenance(world, value, "deferred");
    stream.send({ put: { key: "k", value: "during" } });
    await world.sleep(2000);
    expect((await world.ask(new User(world, "eu").client, "GET", "kv/k")).text).toBe("before");
    const [ownWatch, ownStream] = [await open("watch?key=k"), await open("stream")];
    await world.sleep(minute);
    ownStream.send({ put: { key: "k", value: "restored" } });
    await world.sleep(5000);
    expect([watch, stream, ownWatch, ownStream].map(({ closes }) => closes)).toEqual([[1012], [1012], [], []]);
    expect([watch, ownWatch].map(({ messages }) => messages.join().includes("restored"))).toEqual([false, true]);
  }),
);
