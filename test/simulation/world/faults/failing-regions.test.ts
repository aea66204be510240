/** Tests groups that rest, and regions that fail, on the map and in virtual time. */

import { describe, expect, test } from "vitest";
import { loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { extent } from "../../../harness/extent.ts";
import { PlatformError } from "../../system/exchange.ts";
import type { Delivery, Passage } from "../../system/network.ts";
import { costs } from "../benchmark/costs.ts";
import { faults } from "../benchmark/faults.ts";
import { figures as failovers } from "../figures/failovers.ts";
import { latencies } from "../benchmark/latencies.ts";
import type { Place } from "../map.ts";
import { begin, every, restMs, served, warm } from "../benchmark/scenes.ts";
import { type Answer, User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const conditions = { map: "A", commitMs: 15, keepLeader: true, scale: 0.01 } as const;

function play<Value>(scene: (world: World, admin: User) => Promise<Value>, mayDiffer = false): Promise<Value> {
  return inWorld({ ...conditions, seed: 1, mayDiffer }, async (world) => scene(world, await begin(world)));
}

function termOf(world: World): number | undefined {
  return world.leaders.get("default")?.at(-1)?.term;
}

test.each([
  ["write, new isolate, group out of memory", [80, 175, 415]],
  ["the same with a stored token", [95, 255, 450]],
  ["linearizable read, group out of memory", [29, 97, 197]],
  ["linearizable read, map B", [85, 100, 245]],
  ["stale read, new isolate, map B", [11, 19, 27]],
  ["lock: hand-over", [80, 165, 250]],
  ["failover, a deploy, near", [500]],
  ["failover, a deploy, far", [1100]],
  ["failover, the leader is down, near", [1000]],
  ["failover, the leader hangs, near", [1900]],
  ["the leader's region fails 30% of the calls", [179, 0]],
  ["the leader's region adds up to 600 ms", [179, 0]],
  ["first write of a new group while a region hangs", [4500]],
  ["write to a resting group while its leader's region hangs", [1200]],
  ["second stale read while the nearest node hangs", [30]],
  ["event of a watch whose node hangs", [3000]],
  ["write a minute after the traffic has moved", [54]],
  ["a month of one read a minute", [0.3]],
  ["a month of one write a minute", [1.3]],
  ["rows that a cold read reads", [1000]],
])("%s stays within %j", async (name, bounds) => {
  const figure = [...latencies, ...failovers, ...faults, ...costs].find((one) => one.name.startsWith(name))!;
  const { values } = await figure.measure(conditions);
  for (const [at, bound] of bounds.entries()) expect(values[at]).toBeLessThanOrEqual(bound);
});

describe("a leader whose calls fail", () => {
  /** The leader at the end, and how many transfers the nodes have begun. */
  const afterWrites = (seconds: number, prepare: (world: World) => void) =>
    play(async (world) => {
      world.timeline.isTracing = false;
      const user = await warm(world, "eu");
      prepare(world);
      await every(
        world,
        () => 500,
        2 * seconds,
        () => user.put(),
      );
      const nodes = ["n1", "n2", "n3"].map((id) => world.object(`default/${id}`).node!);
      const counts = nodes.flatMap((node) => [...node.metricsText().matchAll(/^\w+_transfers_total\S* (\d+)/gm)]);
      return [nodes[1]!.driver.raft.leader, counts.reduce((sum, [, count]) => sum + Number(count), 0)];
    });

  test("hands over to its nearest follower, once", async () => {
    // A caller's failed calls would let an election race with the survey.
    const strike = ({ network, random }: World) => {
      const deliveryOf = network.deliveryOf.bind(network);
      network.deliveryOf = (passage) => {
        const ends = [passage.from, passage.to];
        const isHit = passage.way === "request" && ends.includes("default/n1") && !ends.join().includes("worker");
        return isHit && random.chance(0.3) ? { kind: "lost", noticedAfterMs: 20 } : deliveryOf(passage);
      };
    };
    expect(await afterWrites(30, strike)).toEqual(["n3", 1]);
  });

  test.each(["failing", "slow"] as const)("stays if the region of a follower is %s", async (fault) => {
    const strike = (world: World) => world.network.faults.set(world.placeOf("default/n3"), fault);
    expect(await afterWrites(30, strike)).toEqual(["n1", 0]);
  });

  test.each([0.1, 0.3])("does not hand over if %d of all calls fail", async (share) => {
    const [, transfers] = await afterWrites(
      extent({ share: 40, all: 90 }),
      (world) => (world.network.failedShare = share),
    );
    expect(transfers).toBe(0);
  });
});

describe("the place of the leader", () => {
  /** The first request makes n2 the leader. */
  const inUs = <Value>(scene: (world: World, admin: User) => Promise<Value>) =>
    inWorld({ ...conditions, keepLeader: false, seed: 1 }, async (world) => {
      world.timeline.isTracing = false;
      const admin = new User(world, "us");
      served(await admin.put());
      return await scene(world, admin);
    });

  async function leaderAfter(world: World, seconds: number, place: Place) {
    const user = new User(world, place);
    const answers = await every(
      world,
      () => 2000,
      seconds / 2,
      () => user.put(),
    );
    for (const answer of answers) served(answer);
    return world.leader("default");
  }

  test("follows the callers, but not to a sick region, and not twice in ten minutes", async () => {
    const leaders = await inUs(async (world) => {
      const { faults: ofRegions } = world.network;
      ofRegions.set(world.placeOf("default/n1"), "failing");
      const whileN1IsSick = await leaderAfter(world, 50, "eu");
      ofRegions.clear();
      return [whileN1IsSick, await leaderAfter(world, 50, "eu")];
    });
    expect(leaders).toEqual(["n3", "n3"]);
  });

  test("stays an operator's choice through a rest and an outage, until the operator ends that", async () => {
    const seen = await inUs(async (world, admin) => {
      const chosen = async () =>
        /"chosen_leader":"(\w+)"/.exec(served(await admin.ask("GET", "cluster/members")).text)?.[1];
      served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n3"}' }));
      await world.sleep(restMs);
      const afterRest = await leaderAfter(world, 44, "us");
      world.object("default/n3").isDown = true;
      world.object("default/n3").crash();
      served(await admin.put("k", { "idempotency-key": "k" }));
      world.object("default/n3").isDown = false;
      const afterOutage = [world.leader("default") === "n3", await leaderAfter(world, 50, "us"), await chosen()];
      served(await admin.ask("POST", "cluster/transfer"));
      await world.sleep(1000);
      return [afterRest, ...afterOutage, await chosen()];
    });
    expect(seen).toEqual(["n3", false, "n3", "n3", undefined]);
  });
});

describe("a leader that has left memory", () => {
  test("keeps its term, wherever the next request comes from, and takes a write with a key at the first attempt", async () => {
    const [before, after, keyed] = await play(async (world) => {
      const first = termOf(world);
      await world.sleep(restMs);
      served(await new User(world, "us").put("a", { "idempotency-key": "a" }));
      await world.sleep(restMs);
      const answer = served(await new User(world, "as").put("b", { "idempotency-key": "b" }));
      return [first, termOf(world), answer] as const;
    });
    expect([after, keyed.trips]).toEqual([before, 6]);
  });

  test("ends its term if only its memory knew of the last attempt of a write", async () => {
    const [before, after] = await play(async (world) => {
      await world.sleep(restMs);
      served(await new User(world, "eu").get("?consistency=stale"));
      const { attempts, driver } = world.object("default/n1").node!;
      world.timeline.current = world.object("default/n1").receive().actor;
      const attempt = {
        term: driver.raft.term,
        write: "w",
        request: "r",
        number: 2,
        seenIndex: driver.raft.log.lastIndex,
      };
      expect(attempts.admit({ body: new Uint8Array(0), attempt, timeoutMs: 1000 }).kind).toBe("propose");
      await world.sleep(restMs);
      served(await new User(world, "eu").ask("GET", "kv?limit=1000"));
      return [attempt.term, termOf(world)];
    });
    expect(after).toBeGreaterThan(before);
  });

  test("decides each line of a batch once, though its log no longer names the rules", async () => {
    const status = await play(async (world, admin) => {
      served(await admin.ask("PUT", "groups/g", { body: '{"max_bytes":3000000}' }));
      served(await admin.ask("PUT", "groups/g/kv/large", { body: "v".repeat(800_000) }));
      const body = '{"delete":{"key":"k"}}\n{"put":{"key":"k","value":"v"}}\n';
      for (let attempt = 0; attempt < 2; attempt += 1) {
        await world.sleep(restMs);
        served(await admin.ask("POST", "groups/g/batch", { body, headers: { "idempotency-key": "b" } }));
      }
      return (await admin.ask("GET", "groups/g/kv/k")).status;
    });
    expect(status).toBe(200);
  });

  test("finds out that its group was deleted, though it gets only stale reads", async () => {
    const status = await play(async (world, admin) => {
      served(await admin.ask("PUT", "groups/g/kv/k", { body: "v" }));
      await world.sleep(restMs);
      const id = world.leader("g");
      world.object(`g/${id}`).isDown = true;
      served(await admin.ask("DELETE", "groups/g?confirm=g"));
      await world.sleep(restMs);
      world.object(`g/${id}`).isDown = false;
      const read = (): Promise<Answer> =>
        new User(world, "eu").ask("GET", `groups/g/kv/k?consistency=stale&node=${id}`);
      await Promise.all([read(), world.sleep(1000)]);
      return (await read()).status;
    });
    expect(status).toBe(410);
  });

  test("is replaced for the Worker of the previous release if it has failed", async () => {
    const { default: app } = await loadRelease(previousRelease);
    const status = await play(async (world) => {
      await world.sleep(restMs);
      world.network.faults.set("weur", "down");
      const user = new User(world, "eu");
      Object.assign(user["isolate"], { app });
      return (await user.put()).status;
    });
    expect(status).toBe(200);
  });

  test("ends a lifetime when it is due", async () => {
    const statuses = await play(async (world, admin) => {
      served(await admin.put("k?ttl=100s"));
      await world.sleep(90_000);
      const early = await admin.get("?consistency=stale");
      await world.sleep(13_000);
      return [early.status, (await admin.get("?consistency=stale")).status, world.leaders.get("default")?.length];
    });
    expect(statuses).toEqual([200, 404, 1]);
  });

  test("and has been replaced meanwhile takes no write and serves no old value", async () => {
    const [read, write] = await play(async (world) => {
      await world.sleep(restMs);
      world.network.faults.set("weur", "down");
      served(await new User(world, "us").ask("PUT", "kv/k", { body: "new" }));
      await world.sleep(2 * restMs);
      world.network.faults.clear();
      return await Promise.all([new User(world, "eu").get(), new User(world, "eu").put("other")]);
    });
    expect([read.text, write.status]).toEqual(["new", 201]);
  });

  test("still finds a node whose data differs, though each read wakes the group only for a moment", async () => {
    const state = await play(async (world, admin) => {
      await world.sleep(restMs);
      world.object("default/n3").sql.exec("UPDATE kv_revisions SET time_ms = 5");
      for (let read = 0; read < 105; read += 1) {
        await Promise.all([admin.ask("GET", "kv?limit=1000"), world.sleep(11_000)]);
      }
      return (await admin.ask("GET", "cluster")).text;
    }, true);
    expect(state).toContain('"rebuilt"');
  });
});

test("a resting group whose chosen leader hangs is waited for only once", async () => {
  const figure = faults.find(({ name }) => name.startsWith("write to a resting group"))!;
  const { values } = await figure.measure({ ...conditions, keepLeader: false });
  expect(values[0]).toBeLessThanOrEqual(1200);
});

test("a read with max_staleness does not spend its time on a node that hangs", async () => {
  const answer = await play(async (world) => {
    await world.sleep(restMs);
    world.network.faults.set("weur", "hanging");
    served(await new User(world, "eu").listRecent("1s"));
    await world.sleep(restMs + 5000);
    return await new User(world, "us").listRecent("1s");
  });
  expect(answer.status).toBe(200);
});

test("a caller that can't reach a healthy leader causes no election", async () => {
  const [before, after] = await play(async (world) => {
    const [first, user] = [termOf(world), await warm(world, "eu")];
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      passage.from.startsWith("eu.worker") && passage.to === "default/n1"
        ? { kind: "lost", noticedAfterMs: 10 }
        : deliveryOf(passage);
    const other = await warm(world, "us");
    const failed = user.ask("GET", "kv?limit=1000&timeout=5s");
    for (let second = 0; second < 6; second += 1) await Promise.all([other.put(), world.sleep(1000)]);
    expect(await failed).toHaveProperty("status", 503);
    return [first, termOf(world)];
  });
  expect(after).toBe(before);
});

describe("a leader whose own calls work", () => {
  type Change = (usual: Delivery) => Delivery;
  const lost: Change = () => ({ kind: "lost", noticedAfterMs: null });
  const failed: Change = () => ({ kind: "lost", noticedAfterMs: 100 });
  const late: Change = () => ({ kind: "arrives", afterMs: 3000 });

  function changeResponses(world: World, change: Change, applies: (passage: Passage) => boolean): void {
    world.timeline.isTracing = false;
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      passage.way === "answer" && applies(passage) ? change(deliveryOf(passage)) : deliveryOf(passage);
  }

  const changesOf = (world: World, since: number | undefined): number => (termOf(world) ?? 0) - (since ?? 0);

  test.each<[string, Change, string, (user: User) => Promise<Answer>]>([
    ["are lost", lost, "", (user) => user.put("k", { "idempotency-key": "once" })],
    ["to Workers are lost", lost, "worker", (user) => user.put()],
    ["to Workers fail", failed, "worker", (user) => user.put()],
    ["to Workers are late", late, "worker", (user) => user.get()],
    ["to a follower that reads are lost", lost, "", (user) => user.get("?node=n2")],
  ])("hands over once if its responses %s", async (_, change, receivers, ask) => {
    const seen = await play(async (world) => {
      const first = termOf(world);
      changeResponses(world, change, ({ from, to }) => from === "default/n1" && to.includes(receivers));
      const answers = await every(
        world,
        () => 2000,
        9,
        () => ask(new User(world, "eu")),
      );
      return [changesOf(world, first), answers.slice(-2).map(({ status }) => status)];
    });
    expect(seen).toEqual([1, [200, 200]]);
  });

  test("stays if one Worker gets no responses, and another one does", async () => {
    const changes = await play(async (world) => {
      const [first, deaf, other] = [termOf(world), await warm(world, "eu"), await warm(world, "us")];
      changeResponses(world, lost, ({ from, to }) => from === "default/n1" && to.startsWith("eu.worker"));
      for (let round = 0; round < 6; round += 1) {
        void deaf.put();
        await Promise.all([other.put(), world.sleep(2000)]);
      }
      return changesOf(world, first);
    });
    expect(changes).toBe(0);
  });

  test("is not replaced again and again if each leader responds late", async () => {
    // With `keepLeader` the group would rest between the reads.
    const changes = await inWorld({ ...conditions, keepLeader: false, seed: 1 }, async (world) => {
      await begin(world);
      const [first, user] = [termOf(world), await warm(world, "eu")];
      changeResponses(world, late, ({ from, to }) => from === `default/${world.leader()}` && to.includes("worker"));
      const changesAfter = async (seconds: number): Promise<number> => {
        for (let second = 0; second < seconds; second += 10) await Promise.all([user.get(), world.sleep(10_000)]);
        return changesOf(world, first);
      };
      return [await changesAfter(30), await changesAfter(20)];
    });
    expect(changes).toEqual([1, 2]);
  });
});

test.each([
  ["nobody", ""],
  ["no Worker", "eu.worker"],
])("a leader that %s can call hands over, although its heartbeats arrive", async (_, callers) => {
  const answer = await play(async (world) => {
    const user = await warm(world, "eu");
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) =>
      passage.way === "request" && passage.from.startsWith(callers) && passage.to === "default/n1"
        ? { kind: "lost", noticedAfterMs: null }
        : deliveryOf(passage);
    return await user.put("k", { "idempotency-key": "once" });
  });
  expect(answer.status).toBe(200);
});

describe("a leader that the platform calls overloaded", () => {
  function overload(world: World, isRefused: () => boolean): void {
    world.timeline.isTracing = false;
    const object = world.object("default/n1");
    const receive = object.receive.bind(object);
    object.receive = () => {
      if (!isRefused()) return receive();
      throw Object.assign(new PlatformError("Durable Object is overloaded."), { overloaded: true });
    };
  }

  test.each([
    ["is awake", 0, false],
    ["is awake, and each request has a new isolate", 0, true],
    ["rests, and each request has a new isolate", restMs, true],
  ])("is replaced if no call gets through while it %s", async (_, pauseMs, isNew) => {
    const answers = await inWorld({ ...conditions, keepLeader: false, seed: 1 }, async (world) => {
      await begin(world);
      const user = await warm(world, "eu");
      await world.sleep(pauseMs);
      overload(world, () => true);
      return await every(
        world,
        () => 2000,
        6,
        () => (isNew ? new User(world, "eu") : user).put(),
      );
    });
    expect(answers.map(({ status }) => status)).toEqual(answers.map(() => 200));
  });

  test("stays if half of the calls get through", async () => {
    const leader = await play(async (world) => {
      const user = await warm(world, "eu");
      overload(world, () => world.random.chance(0.5));
      await every(
        world,
        () => 250,
        40,
        () => user.put(),
      );
      return world.leaders.get("default")?.map(({ node }) => node);
    });
    expect(new Set(leader)).toEqual(new Set(["n1"]));
  });
});
