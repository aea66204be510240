/** Tests resting groups whose nodes or callers can reach only some of the others. */

import { describe, expect, test } from "vitest";
import { extent, isLong } from "../../../harness/extent.ts";
import type { Passage } from "../../system/network.ts";
import { begin, every, restMs, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

function afterRest<Value>(scene: (world: World, admin: User) => Promise<Value>): Promise<Value> {
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    const admin = await begin(world);
    await world.sleep(restMs);
    return await scene(world, admin);
  });
}

/** Loses these passages, and returns the function that ends that. */
function lose(world: World, isLost: (passage: Passage) => boolean, noticedAfterMs: number | null = 20): () => void {
  const deliveryOf = world.network.deliveryOf.bind(world.network);
  world.network.deliveryOf = (passage) => (isLost(passage) ? { kind: "lost", noticedAfterMs } : deliveryOf(passage));
  return () => void (world.network.deliveryOf = deliveryOf);
}

const leader = "default/n1";

test.each([
  ["new nodes", ["n4", "n5", "n6"]],
  ["nodes of the same names", ["n4", "n2", "n3"]],
])("a node rests after its return, although %s have replaced all that it knows", async (_, successors) => {
  const requests = await afterRest(async (world, admin) => {
    const heal = lose(world, ({ from, to }) => from === leader || to === leader);
    const operator = new User(world, "us");
    served(await operator.put());
    for (const [at, id] of successors.entries()) {
      for (const change of [{ remove: `n${at + 1}` }, { add: { id, promote: true } }]) {
        const body = JSON.stringify({ changes: [change] });
        served(await operator.ask("POST", "cluster/members?force=true&timeout=30s", { body }));
        await world.sleep(5000);
      }
    }
    await world.sleep(restMs);
    heal();
    served(await admin.put());
    await world.sleep(2 * restMs);
    const before = world.bill().requests;
    await world.sleep(600_000);
    return world.bill().requests - before;
  });
  expect(requests).toBe(0);
});

test.each([
  ["n1", "removed"],
  ["n2 n3 n1", "removed"],
  ["n2 n3", "member"],
])(
  "a leader with uncommitted writes that misses the replacement of %s ends as %s, and rests",
  async (order, standing) => {
    const seen = await afterRest(async (world, admin) => {
      served(await admin.put());
      const heal = lose(world, ({ from, to }) => [from, to].includes(leader) && !(from + to).includes("worker"));
      await Promise.all(Array.from({ length: 40 }, (_, at) => admin.put(`${at}?timeout=300ms`)));
      lose(world, ({ from, to }) => [from, to].includes(leader));
      const operator = new User(world, "us");
      served(await operator.put());
      for (const [at, remove] of order.split(" ").entries()) {
        const body = JSON.stringify({ changes: [{ add: { id: `n${at + 4}` } }, { remove }] });
        served(await operator.ask("POST", "cluster/members?force=true&timeout=30s", { body }));
        await world.sleep(10_000);
      }
      served(await operator.ask("POST", "cluster/transfer", { body: '{"to":"n4"}' }));
      await world.sleep(3 * restMs);
      heal();
      await world.sleep(5 * restMs);
      const before = world.bill().requests;
      await world.sleep(600_000);
      const requests = world.bill().requests - before;
      await admin.get("?consistency=stale&node=n1");
      return [world.object(leader).node?.membership.status, requests];
    });
    expect(seen).toEqual([standing, 0]);
  },
);

test("a request with a short timeout finds a group whose listed nodes are replaced and down", async () => {
  const written = await afterRest(async (world, admin) => {
    const body = JSON.stringify({ nodes: ["n4", "n5", "n6"].map((id) => ({ id })) });
    served(await admin.ask("PUT", "groups/default?timeout=30s", { body }));
    await world.sleep(restMs);
    lose(world, ({ to }) => /^default\/n[123]$/.test(to));
    return await new User(world, "eu").put("k?timeout=2s");
  });
  expect(written.status).toBe(200);
});

describe.each([
  ["its calls fail", ({ from, to }: Passage) => to === leader && from.includes("worker"), 20],
  ["its calls vanish", ({ from, to }: Passage) => to === leader && from.includes("worker"), null],
  ["its responses vanish", ({ from, to }: Passage) => from === leader && to.includes("worker"), null],
])("a leader that only its peers reach, because for a Worker %s,", (_, isLost, noticedAfterMs) => {
  test.each([true, false])("is replaced after one short request (new isolate: %s)", async (isNew) => {
    const second = await afterRest(async (world, admin) => {
      lose(world, isLost, noticedAfterMs);
      const put = () => (isNew ? new User(world, "eu") : admin).put("k?timeout=1s");
      await Promise.all([put(), world.sleep(60_000)]);
      return await put();
    });
    expect(second.status).toBe(200);
  });

  test("is replaced within one write", async () => {
    const written = await afterRest((world, admin) => {
      lose(world, isLost, noticedAfterMs);
      return admin.put();
    });
    expect(written.status).toBe(200);
  });
});

test.each(["PUT kv/k", "GET kv"])("%s leaves a leader that has lost its peers", async (request) => {
  const [method = "", path = ""] = request.split(" ");
  const answer = await afterRest((world, admin) => {
    const ends = ({ from, to }: Passage): string[] => [from, to].filter((end) => end.startsWith("default/n"));
    lose(world, (passage) => ends(passage).length === 2 && ends(passage).includes(leader), null);
    return admin.ask(method, path, method === "PUT" ? { body: "v" } : {});
  });
  expect(answer.status).toBe(200);
  expect(answer.ms).toBeLessThan(3500);
});

test.each([
  ["PUT", "DELETE", undefined, 401],
  ["GET", "DELETE", undefined, 401],
  ["PUT", "PATCH", '{"role":"reader"}', 503],
  ["GET", "PATCH", '{"prefixes":["other/"]}', 503],
  ["GET", "PATCH", '{"name":"renamed"}', 200],
])("a %s that has waited meets a %s of its token with %s", async (method, change, body, status) => {
  const seen = await afterRest(async (world, admin) => {
    const created = served(await admin.ask("POST", "tokens", { body: '{"name":"t","role":"writer"}' }));
    const { id, token } = JSON.parse(created.text) as { readonly id: string; readonly token: string };
    const heal = lose(world, ({ from, to }) => from.startsWith("us.worker") && to.startsWith("default/"));
    const sent = { headers: { authorization: `Bearer ${token}` }, ...(method === "PUT" && { body: "late" }) };
    const waiting = new User(world, "us").ask(method, "kv/k?timeout=60s", sent);
    await world.sleep(500);
    served(await admin.ask(change, `tokens/${id}`, body === undefined ? {} : { body }));
    await world.sleep(11_000);
    served(await admin.ask("PUT", "kv/k", { body: "new" }));
    heal();
    return [(await waiting).status, (await admin.get()).text];
  });
  expect(seen).toEqual([status, "new"]);
});

test.each(isLong ? [600, 1200, 2000] : [600, 2000])(
  "a leader whose own calls alone take %i ms longer hands over",
  async (addedMs) => {
    const { answers, leaders } = await afterRest(async (world, admin) => {
      const deliveryOf = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) => {
        const delivery = deliveryOf(passage);
        const isSlow = passage.from === leader && passage.way === "request" && delivery.kind === "arrives";
        return isSlow ? { ...delivery, afterMs: delivery.afterMs + addedMs } : delivery;
      };
      return {
        answers: await every(
          world,
          () => 500,
          extent({ share: 50, all: 120 }),
          () => admin.put(),
        ),
        leaders: world.leaders.get("default"),
      };
    });
    expect(answers.filter(({ status }) => status !== 200)).toEqual([]);
    expect(Math.max(...answers.slice(30).map(({ ms }) => ms))).toBeLessThan(200);
    expect(leaders).toHaveLength(2);
  },
);

test("a leader whose commits alone are slow hands over, although writes are rare", async () => {
  const answers = await afterRest((world, admin) => {
    world.meters()[0]!.object.commitMs = 700;
    return every(
      world,
      () => 8000,
      6,
      () => admin.put(),
    );
  });
  expect(answers.at(-1)?.ms).toBeLessThan(200);
});

test.each(isLong ? [800, 825, 850, 875, 900, 950] : [800, 875, 950])(
  "a leader that stalls for %i ms costs no election timeout",
  async (stallMs) => {
    const answers = await afterRest(async (world, admin) => {
      const write = (count: number) =>
        every(
          world,
          () => 200,
          count,
          () => admin.put(),
        );
      await write(5);
      world.meters()[0]!.object.gate.opensAtMs = world.nowMs + stallMs;
      return await write(8);
    });
    expect(Math.max(...answers.map((answer) => served(answer).ms))).toBeLessThan(2500);
  },
);

test("callers that alternate move the leader once, although the group leaves memory in between", async () => {
  const leaders = await inWorld({ seed: 1, map: "B", commitMs: 15, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    served(await new User(world, "eu").put());
    for (const place of ["us", "eu", "us"] as const) {
      const user = new User(world, place);
      await every(
        world,
        () => 1500,
        30,
        () => user.put(),
      );
      await world.sleep(20_000);
    }
    return world.leaders.get("default");
  });
  expect(leaders).toHaveLength(2);
});

test("a resting leader whose own calls fail is replaced within one write", async () => {
  const written = await afterRest((world) => {
    lose(world, ({ from, way }) => from === leader && way === "request");
    return new User(world, "eu").put();
  });
  expect(served(written).ms).toBeLessThan(3500);
});

test.each([600, 900])("a leader that all calls reach %i ms late hands over", async (addedMs) => {
  const answers = await afterRest(async (world, admin) => {
    await admin.put();
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) => {
      const delivery = deliveryOf(passage);
      const isSlow = passage.to === leader && passage.way === "request" && delivery.kind === "arrives";
      return isSlow ? { ...delivery, afterMs: delivery.afterMs + addedMs } : delivery;
    };
    return await every(
      world,
      () => 1000,
      20,
      () => admin.put(),
    );
  });
  expect(Math.max(...answers.slice(15).map((answer) => served(answer).ms))).toBeLessThan(250);
});

test("a successor that has been well hands over when its own region becomes slow", async () => {
  const answers = await afterRest(async (world, admin) => {
    const write = (pauseMs: number, count: number) =>
      every(
        world,
        () => pauseMs,
        count,
        () => admin.put(),
      );
    world.network.faults.set("weur", "failing");
    await write(300, 30);
    world.network.faults.clear();
    await write(1000, 15);
    expect(world.leader()).toBeOneOf(["n2", "n3"]);
    world.network.faults.set(world.regions.get(world.leader()!)!, "slow");
    return await write(1000, 20);
  });
  // It takes six seconds of doubts, a survey and a slow transfer.
  expect(Math.max(...answers.slice(15).map((answer) => served(answer).ms))).toBeLessThan(250);
});

test("slowness that follows the leadership moves it only once", async () => {
  const leaders = await afterRest(async (world, admin) => {
    const deliveryOf = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) => {
      const delivery = deliveryOf(passage);
      const isSlow = passage.to === `default/${world.leader()}` && delivery.kind === "arrives";
      return isSlow ? { ...delivery, afterMs: delivery.afterMs + 550 } : delivery;
    };
    await every(
      world,
      () => 200,
      extent({ share: 180, all: 300 }),
      () => admin.put(),
    );
    return world.leaders.get("default");
  });
  expect(leaders).toHaveLength(2);
});

test.each(["eeur", "enam"] as const)("the chosen leader stays through a rest while %s is down", async (region) => {
  const answers = await afterRest((world) => {
    world.network.faults.set(region, "down");
    return every(
      world,
      () => 90_000,
      2,
      () => new User(world, "eu").put(),
    );
  });
  expect(answers.map((answer) => served(answer).node)).toEqual(["n1", "n1"]);
});

test("the chosen leader returns after an outage, although requests are rare", async () => {
  const leaders = await afterRest(async (world, admin) => {
    served(await admin.ask("POST", "cluster/transfer", { body: '{"to":"n2"}' }));
    await world.sleep(600_000);
    world.network.faults.set("enam", "down");
    const during = served(await admin.put());
    await world.sleep(2 * restMs);
    world.network.faults.clear();
    const later = await every(
      world,
      () => 90_000,
      3,
      () => admin.put(),
    );
    return [during.node === "n2", later.at(-1)?.node];
  });
  expect(leaders).toEqual([false, "n2"]);
});

test.each([true, false])("one failed call starts no election in a resting group (new isolate: %s)", async (isNew) => {
  const leaders = await afterRest(async (world, admin) => {
    let calls = 0;
    lose(world, ({ to }) => to === leader && (calls += 1) === 1);
    served(await (isNew ? new User(world, "eu") : admin).put());
    await world.sleep(5000);
    return world.leaders.get("default");
  });
  expect(leaders).toHaveLength(1);
});

test("stale reads leave a slow node, and return when it is well", async () => {
  const nodes = await afterRest(async (world, admin) => {
    const read = async () =>
      (
        await every(
          world,
          () => 1000,
          15,
          () => admin.get("?consistency=stale"),
        )
      ).at(-1)?.node;
    world.network.faults.set("weur", "slow");
    const during = await read();
    world.network.faults.clear();
    return [during, await read()];
  });
  expect(nodes).toEqual(["n3", "n1"]);
});

test("stale reads find a learner that was added in their region", async () => {
  const answers = await afterRest(async (world, admin) => {
    const body = JSON.stringify({ id: "n4", role: "learner", location_hint: "apac" });
    served(await admin.ask("POST", "cluster/members", { body }));
    await world.sleep(restMs);
    const reader = new User(world, "as");
    return await every(
      world,
      () => 1000,
      2,
      () => reader.get("?consistency=stale"),
    );
  });
  expect(answers.map((answer) => served(answer).node)).toEqual(["n3", "n4"]);
});

test("a leader that callers don't hear hands over again when it has got the leadership back", async () => {
  const answers = await afterRest(async (world, admin) => {
    const write = (count: number) =>
      every(
        world,
        () => 3000,
        count,
        () => admin.put(),
      );
    lose(world, ({ from, to }) => from === leader && to.includes("worker"), null);
    await write(5);
    await admin.ask("POST", "cluster/transfer", { body: '{"to":"n1"}' });
    return await write(16);
  });
  expect([answers[0]?.status, answers.at(-1)?.status]).toEqual([503, 200]);
});
