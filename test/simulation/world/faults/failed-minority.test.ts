/** Tests the first requests at a resting group whose minority has failed, in seeded shapes, places and kinds of failure. */

import { expect, test } from "vitest";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { begin, restMs, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

/** Only a node that hangs is lost to Workers, too. */
const faults = ["hangs", "cut off", "deaf", "mute"] as const;

function fail(world: World, failed: ReadonlyMap<string, (typeof faults)[number]>, group = "default") {
  const isLost = (from: string, to: string) => {
    const [sender, receiver] = [from, to].map((end) => failed.get(end.replace(`${group}/`, "")));
    if (sender === "hangs" || receiver === "hangs") return true;
    const arePeers = [from, to].every((end) => end.startsWith(`${group}/`));
    return arePeers && ((sender ?? "deaf") !== "deaf" || (receiver ?? "mute") !== "mute");
  };
  const deliveryOf = world.network.deliveryOf.bind(world.network);
  world.network.deliveryOf = (passage) =>
    isLost(passage.from, passage.to) ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
}

const settings = { seed: 1, map: "A", commitMs: 21, keepLeader: true } as const;
const recent = "?consistency=stale&max_staleness=500ms";

test.each(seeds({ share: 6, all: 24 }))("a recent read or a watch is served within 7 s, seed %i", async (seed) => {
  const random = new Random(seed, "minority");
  await inWorld({ ...settings, seed }, async (world) => {
    world.timeline.isTracing = false;
    const admin = await begin(world);
    const [voters, learners] = [random.pick([3, 5, 7]), random.pick([0, 1, 2])];
    const ids = Array.from({ length: voters + learners }, (_, at) => `n${at + 1}`);
    for (const id of ids.slice(3)) {
      const region = random.pick(["weur", "enam", "eeur", "apac"] as const);
      world.regions.set(id, region);
      const body = JSON.stringify({
        id,
        location_hint: region,
        role: ids.indexOf(id) < voters ? "voter" : "learner",
      });
      served(await admin.ask("POST", "cluster/members", { body }));
      await world.sleep(3000);
    }
    const user = new User(world, random.pick(["eu", "us", "as"] as const));
    if (random.pick([true, false])) served(await user.ask("GET", "cluster"));
    await world.sleep(restMs);
    const failed = new Map([[world.leader()!, random.pick(faults)]]);
    while (2 * failed.size < voters - 1) failed.set(random.pick(ids.slice(0, voters)), random.pick(faults));
    fail(world, failed);
    const startMs = world.nowMs;
    const read = () => (seed % 4 === 0 ? user.get(recent) : user.listRecent("500ms"));
    served(await (seed % 2 === 0 ? read() : user.watch()));
    expect(world.nowMs - startMs).toBeLessThan(7000);
  });
});

test("reads leave a near node that is cut off, and return to it", async () => {
  await inWorld(settings, async (world) => {
    served(await (await begin(world)).ask("POST", "cluster/transfer", { body: '{"to":"n1"}' }));
    const user = new User(world, "us");
    await world.sleep(restMs);
    const failed = new Map([["n2", "cut off" as const]]);
    fail(world, failed);
    served(await user.listRecent("500ms"));
    const startMs = world.nowMs;
    served(await user.listRecent("500ms"));
    expect(world.nowMs - startMs).toBeLessThan(500);
    failed.clear();
    await world.sleep(restMs);
    expect(await user.listRecent("500ms")).toMatchObject({ status: 200, node: "n2" });
  });
});

test.each(faults)("a change of members passes a resting leader with the fault '%s'", async (fault) => {
  await inWorld(settings, async (world) => {
    const admin = await begin(world);
    await world.sleep(restMs);
    const leader = world.leader()!;
    fail(world, new Map([[leader, fault]]));
    expect(await admin.ask("DELETE", `cluster/members/${leader}?force=true`)).toMatchObject({ status: 200 });
  });
});

test.each([34, 39])("a distant read passes a deposed leader that can't make calls, seed %i", async (seed) => {
  await inWorld({ ...settings, seed }, async (world) => {
    const [writer, user] = [new User(world, "eu"), new User(world, "as")];
    served(await writer.put());
    served(await user.ask("POST", "leases?ttl=1h"));
    await world.sleep(1000);
    const [leader, deliveryOf] = [`default/${world.leader()}`, world.network.deliveryOf.bind(world.network)];
    world.network.deliveryOf = (passage) => {
      const caller = passage.way === "answer" ? passage.to : passage.from;
      return caller === leader ? { kind: "lost", noticedAfterMs: null } : deliveryOf(passage);
    };
    const startMs = world.nowMs;
    served(await user.get(recent));
    expect(world.nowMs - startMs).toBeLessThan(7000);
  });
});

test.each([
  ["eu", "10s", 1],
  ["as", "10s", 1],
  ["eu", "500ms", 20],
] as const)(
  "from %s with timeouts of %s, the farthest voter is elected if a nearer one has missed the creation",
  async (place, timeout, requests) => {
    await inWorld(settings, async (world) => {
      world.timeline.isTracing = false;
      const admin = new User(world, "eu");
      const put = (user: User) => user.ask("PUT", "groups/g/kv/k", { body: "1" });
      served(await put(admin));
      await world.sleep(3000);
      const failed = new Map<string, (typeof faults)[number]>([["n3", "hangs"]]);
      fail(world, failed, "g");
      await admin.ask("DELETE", "groups/g?confirm=g&timeout=30s");
      served(await admin.ask("PUT", "groups/g?recreate=true&timeout=30s", { body: "{}" }));
      expect(await put(admin)).toMatchObject({ status: 201, node: "n1" });
      await world.sleep(60_000);
      failed.clear();
      await world.sleep(15_000);
      failed.set("n1", "cut off");
      const user = new User(world, place);
      const write = () => user.ask("PUT", `groups/g/kv/k?timeout=${timeout}`, { body: "1" });
      for (let left = requests; left > 1; left -= 1) await write();
      expect(await write()).toMatchObject({ status: 200, node: "n2" });
    });
  },
);

test.each(seeds({ share: 1, all: 2 }))(
  "a group of seven is deleted and created again while three hang, seed %i",
  async (seed) => {
    const hints = ["weur", "enam", "eeur", "weur", "enam", "enam", "apac"] as const;
    const members = hints.map((locationHint, at) => ({ id: `n${at + 1}`, locationHint }));
    await inWorld({ ...settings, seed, vars: { RAFT_MEMBERS: members } }, async (world) => {
      world.timeline.isTracing = false;
      for (const { id, locationHint } of members) world.regions.set(id, locationHint);
      const admin = new User(world, "eu");
      served(await admin.ask("PUT", "groups/g/kv/k", { body: "1" }));
      await world.sleep(3000);
      for (const group of ["g", "_system"]) fail(world, new Map(["n1", "n5", "n6"].map((id) => [id, "hangs"])), group);
      served(await admin.ask("PUT", "groups/g/kv/k?timeout=60s", { body: "2" }));
      await admin.ask("DELETE", "groups/g?confirm=g&timeout=30s");
      expect(await admin.ask("PUT", "groups/g?recreate=true&timeout=30s", { body: "{}" })).toMatchObject({
        status: 200,
      });
    });
  },
);

test.each(seeds({ share: 1, all: 3 }))(
  "four voters of seven serve although two have missed the growth and their leader's end, seed %i",
  async (seed) => {
    const hints = ["weur", "enam", "eeur", "apac", "enam"] as const;
    const members = hints.map((locationHint, at) => ({ id: `n${at + 1}`, locationHint }));
    await inWorld({ ...settings, seed, vars: { RAFT_MEMBERS: members } }, async (world) => {
      world.timeline.isTracing = false;
      for (const { id, locationHint } of members) world.regions.set(id, locationHint);
      const admin = await begin(world);
      await world.sleep(restMs);
      const leader = world.leader()!;
      const [follower, ...others] = members.map(({ id }) => id).filter((id) => id !== leader);
      const failed = new Map([leader, follower!].map((id) => [id, "hangs" as const]));
      fail(world, failed);
      for (const id of ["m1", "m2"]) {
        world.regions.set(id, "weur");
        const body = JSON.stringify({ id, location_hint: "weur" });
        served(await admin.ask("POST", "cluster/members?timeout=60s", { body }));
        await world.sleep(8000);
      }
      await world.sleep(60_000);
      failed.clear();
      await world.sleep(15_000);
      for (const id of others) failed.set(id, "hangs");
      const startMs = world.nowMs;
      served(await new User(world, "eu").put());
      expect(world.nowMs - startMs).toBeLessThan(6000);
    });
  },
);

test("a stream of etcd's API gets the progress of 32 watches from a distant majority", async () => {
  const hints = ["weur", "enam", "eeur", "apac", "enam", "weur", "eeur"] as const;
  const members = hints.map((locationHint, at) => ({ id: `n${at + 1}`, locationHint }));
  await inWorld({ ...settings, vars: { RAFT_MEMBERS: members } }, async (world) => {
    world.timeline.isTracing = false;
    for (const { id, locationHint } of members) world.regions.set(id, locationHint);
    const admin = await begin(world);
    served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n4"}' }));
    fail(world, new Map(["n1", "n3", "n6"].map((id) => [id, "hangs"])));
    served(await admin.put());
    const creations = Array.from({ length: 32 }, (_, at) => ({
      create_request: { key: btoa(`quiet${at}`), start_revision: 2 },
    }));
    const body = [...creations, { progress_request: {} }].map((message) => JSON.stringify(message)).join("\n");
    const response = await new User(world, "us").client.fetch("POST", "groups/default/v3/watch", { body });
    let text = "";
    const read = async () => {
      for await (const chunk of response.body!) text += new TextDecoder().decode(chunk);
    };
    await Promise.race([read(), world.sleep(15_000)]);
    expect(text).toContain('"watch_id":"-1"');
  });
});

test("a serializable read of etcd's API finds a revision that the near node lacks", async () => {
  await inWorld(settings, async (world) => {
    const admin = await begin(world);
    served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n1"}' }));
    fail(world, new Map([["n2", "cut off"]]));
    const { revision } = JSON.parse((await admin.ask("PUT", "kv/new", { body: "1" })).text) as { revision: number };
    const read = (at: number) => {
      const body = JSON.stringify({ key: btoa("new"), revision: at, serializable: true });
      return new User(world, "us").ask("POST", "groups/default/v3/kv/range", { body });
    };
    expect(JSON.parse((await read(revision)).text)).toMatchObject({ kvs: [{ value: btoa("1") }] });
    expect((await read(revision + 1)).text).toContain("future revision");
  });
});
