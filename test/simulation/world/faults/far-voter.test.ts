/** Tests long writes in a group whose near voters commit faster than its far one receives. */

import { expect, test } from "vitest";
import { Replicated } from "../../../../src/classes/replicated.ts";
import { begin, served } from "../benchmark/scenes.ts";
import { type cartClass, User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const settings = { seed: 1, map: "A", commitMs: 15, keepLeader: true } as const;
const body = "x".repeat(1_000_000);

function delayFarVoter({ network }: World, delayMs: number): void {
  const deliveryOf = network.deliveryOf.bind(network);
  network.deliveryOf = (passage) => {
    const delivery = deliveryOf(passage);
    const isFar = delivery.kind === "arrives" && passage.to.includes("/n2") && passage.way === "request";
    return isFar ? { ...delivery, afterMs: delivery.afterMs + delayMs } : delivery;
  };
}

/** Returns the time of each write. */
async function writeLong(user: User, count: number, query = ""): Promise<number[]> {
  const times = [];
  for (let at = 0; at < count; at += 1) times.push(served(await user.ask("PUT", `kv/long${query}`, { body })).ms);
  return times;
}

function lastIndexIn(world: World): number {
  const { sql } = world.object("default/n1");
  return sql.exec<{ last: number }>("SELECT max(last_index) AS last FROM raft_log").toArray()[0]!.last;
}

test("the far voter stays close enough to serve when the leader's region hangs", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    delayFarVoter(world, 700);
    await Promise.all([1, 2, 3, 4].map(() => writeLong(user, 10)));
    world.network.faults.set("weur", "hanging");
    return await user.put();
  });
  expect(written.status).toBe(200);
});

test("a voter that hangs holds up long writes for a few seconds, fails none, and holds up no short one", async () => {
  const [long, short] = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("enam", "hanging");
    return await Promise.all([writeLong(user, 16, "?timeout=3s"), world.sleep(1500).then(() => user.put())]);
  });
  expect(Math.max(...long)).toBeGreaterThan(1000);
  expect(Math.max(...long.slice(-4), served(short).ms)).toBeLessThan(200);
});

test("a crowd of writers does not wait for a far voter", async () => {
  const answers = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("enam", "hanging");
    await writeLong(user, 7);
    const put = () => new User(world, "eu").ask("PUT", "kv/k", { body: body.slice(0, 2000) });
    return await Promise.all(Array.from({ length: 64 }, put));
  });
  expect(Math.max(...answers.map((answer) => served(answer).ms))).toBeLessThan(1000);
});

test("the repetition of a long write waits for the entry of its first attempt", async () => {
  const [entries, written] = await inWorld(settings, async (world) => {
    const user = await begin(world);
    const before = lastIndexIn(world);
    world.network.faults.set("eeur", "hanging").set("enam", "down");
    const sent = user.ask("PUT", "kv/long", { body: body.slice(0, 2000), headers: { "idempotency-key": "once" } });
    await world.sleep(2400);
    world.network.faults.clear();
    const answer = served(await sent);
    return [lastIndexIn(world) - before, answer] as const;
  });
  expect([entries, written.status, written.ms > 2400]).toEqual([1, 201, true]);
});

test("a first attempt with an idempotency key waits for a voter as long as it lasts", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("enam", "hanging");
    await writeLong(user, 7);
    return await user.ask("PUT", "kv/long", { body: body.slice(0, 2000), headers: { "idempotency-key": "once" } });
  });
  expect(served(written).ms).toBeGreaterThan(2250);
});

class Growing extends Replicated {
  override onCreate(): void {
    this.sql.exec("CREATE TABLE items (id INTEGER PRIMARY KEY, data)");
  }

  add(bytes: number): void {
    this.sql.exec("INSERT INTO items VALUES (NULL, zeroblob(?))", bytes);
  }
}

test("short calls that write much wait for the far voter, too", async () => {
  const written = await inWorld({ ...settings, nodeClass: Growing as unknown as typeof cartClass }, async (world) => {
    const user = new User(world, "eu");
    served(await user.add(1));
    delayFarVoter(world, 900);
    for (let count = 0; count < 36; count += 1) served(await user.add(body.length));
    world.network.faults.set("weur", "hanging");
    return await user.add(1);
  });
  expect(written.status).toBe(200);
});

class Replacing extends Growing {
  override add(data: unknown): void {
    this.sql.exec("INSERT OR REPLACE INTO items VALUES (1, ?)", data);
  }
}

test("a crowd of long calls is served by a majority with a round trip of a second", async () => {
  const answers = await inWorld({ ...settings, nodeClass: Replacing as unknown as typeof cartClass }, async (world) => {
    const add = (data: string) => new User(world, "eu").add(data as never);
    served(await add(""));
    world.network.faults.set("eeur", "hanging");
    delayFarVoter(world, 1000);
    return await Promise.all(Array.from({ length: 120 }, (_, at) => add(at + body.slice(0, 100_000))));
  });
  expect(answers.filter(({ status }) => status !== 200)).toEqual([]);
});

test("a long write with an idempotency key still leaves a leader that hangs", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("weur", "hanging");
    return await user.ask("PUT", "kv/long", { body, headers: { "idempotency-key": "once" } });
  });
  expect(served(written).ms).toBeLessThan(5000);
});

test("a short batch with an idempotency key gets longer attempts while commits are slow", async () => {
  const written = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("eeur", "down");
    delayFarVoter(world, 2300);
    const lines = ["a", "b"].map((key) => JSON.stringify({ put: { key, value: "1" } })).join("\n");
    return await user.ask("POST", "batch?timeout=30s", { body: lines, headers: { "idempotency-key": "once" } });
  });
  expect(served(written).text).not.toContain("error");
});

test("the repetition of a batch stays out of the log while its first attempt is uncommitted", async () => {
  const entries = await inWorld(settings, async (world) => {
    const user = await begin(world);
    const before = lastIndexIn(world);
    world.network.faults.set("eeur", "hanging").set("enam", "down");
    const lines = ["a", "b"].map((key) => JSON.stringify({ put: { key, value: "1" } })).join("\n");
    const sent = user.ask("POST", "batch?timeout=3s", { body: lines, headers: { "idempotency-key": "once" } });
    await world.sleep(2400);
    const added = lastIndexIn(world) - before;
    await sent;
    return added;
  });
  expect(entries).toBe(2);
});

test("a list of the members that fails does not say that it may take effect", async () => {
  const answer = await inWorld(settings, async (world) => {
    const user = await begin(world);
    world.network.faults.set("eeur", "down").set("weur", "down");
    return await user.ask("GET", "cluster/members?timeout=2s");
  });
  expect([answer.status, answer.text.includes("take effect")]).toEqual([503, false]);
});
