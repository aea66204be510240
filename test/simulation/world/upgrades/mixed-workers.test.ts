/** Tests counts, limits and permits in a deploy and its rollback, in which each request meets a Worker of either release. */

import { describe, expect, test } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { connect, type Fetch, type RaftClient, type RaftError } from "../../../../src/client/index.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { loadClient, loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { extent } from "../../../harness/extent.ts";
import { Isolate } from "../../system/isolate.ts";
import { atRandom, every } from "../benchmark/scenes.ts";
import type { Place } from "../map.ts";
import { fetchFrom } from "../transports.ts";
import { hour, inProject, type World } from "../world.ts";

const calls = 90;
let runs = 0;

/** Makes the calls while the nodes get today's code one by one, and go back. Returns the results of those that succeed. */
async function duringDeploy<Result>(
  seed: number,
  call: (raft: RaftClient, at: number, world: World) => Promise<Result>,
  check: (results: readonly Result[], raft: RaftClient) => Promise<void> | void,
): Promise<void> {
  const released = await loadRelease(previousRelease, `mixed${(runs += 1)}`);
  await inProject({ seed, nodeClass: released.KeyValueNode }, async (world) => {
    const { random } = world;
    const workers = [released.default, createApp()].map((app) => {
      const name = world.nameIsolate("@weur");
      return fetchFrom(world, "@weur" as Place, new Isolate(name, world.envOf(name), world.timeline, app));
    });
    const fetch: Fetch = async (url, init) => {
      const response = await random.pick(workers)(url, init);
      if (random.chance(0.2)) throw new Error("the response is lost");
      return response;
    };
    const created = await world.ask("weur", "POST", "tokens", { body: '{"name":"shop","role":"writer"}' });
    const { token } = created.json as { token: string };
    const raft = connect({ url: "http://localhost", token, fetch, timeoutMs: 60_000 });
    const deploys = [KeyValueNode, released.KeyValueNode].flatMap((nodeClass) =>
      random.shuffle(["n1", "n2", "n3"]).map((id) => [id, nodeClass] as const),
    );
    const results = await every(world, atRandom(world, 10), calls, (at) => {
      const [id, nodeClass] = at % 12 === 11 ? (deploys.shift() ?? []) : [];
      if (id !== undefined) Object.assign(world.object(`default/${id}`), { nodeClass }).crash();
      return call(raft, at, world);
    });
    await check(results, raft);
  });
}

const seeds = Array.from({ length: extent({ share: 2, all: 20 }) }, (_, at) => at + 1);

describe.each(seeds)("with seed %i", (seed) => {
  test("each increment of a token takes effect once", () =>
    duringDeploy(
      seed,
      (raft) => raft.increment("n"),
      async (results, raft) => {
        expect(new Set(results.map(({ value }) => value)).size).toBe(calls);
        expect(await raft.getText("n")).toBe(`${calls}`);
      },
    ));

  test.each([
    ["fixed", false],
    ["sliding", true],
  ])("a %s limit admits exactly its maximum", (_, sliding) =>
    duringDeploy(
      seed,
      (raft) => raft.limit("ada", { max: 70, windowMs: hour, sliding }),
      (results) => expect(results.filter(({ allowed }) => allowed)).toHaveLength(70),
    ),
  );

  test("no more callers than slots hold a permit, and none is left in the queue", () => {
    let holders = 0;
    const hold = async (world: World): Promise<number> => {
      const seen = (holders += 1);
      await world.sleep(400);
      holders -= 1;
      return seen;
    };
    return duringDeploy(
      seed,
      (raft, _, world) =>
        raft
          .withPermit("gpu", { slots: 2, waitMs: 0 }, () => hold(world))
          .catch((error: unknown) => (error as RaftError).code),
      async (results, raft) => {
        expect(new Set(results)).toEqual(new Set([1, 2, "lock_held"]));
        expect((await raft.list({ prefix: "_raft/gpu/" })).entries).toEqual([]);
      },
    );
  });
});

test.each([false, true])(
  "a call of a limit that 0.9.0 has counted by a transaction is not counted again (sliding: %s)",
  async (sliding) => {
    const [released, client] = [await loadRelease("524590e7", `retry-${sliding}`), await loadClient("524590e7")];
    await inProject({ nodeClass: released.KeyValueNode }, async (world) => {
      const name = world.nameIsolate("@weur");
      const former = fetchFrom(
        world,
        "@weur" as Place,
        new Isolate(name, world.envOf(name), world.timeline, released.default),
      );
      const options = { max: 3, windowMs: hour, sliding, idempotencyKey: "order-1" };
      await client.connect({ url: "http://localhost", token: "root", fetch: former }).limit("ada", options);
      for (const id of ["n1", "n2", "n3"]) {
        Object.assign(world.object(`default/${id}`), { nodeClass: KeyValueNode }).crash();
      }
      const path = `limits/ada?max=3&window=1h&sliding=${sliding}`;
      const retry = await world.ask("weur", "POST", path, {
        headers: { "idempotency-key": options.idempotencyKey },
      });
      expect(retry.json).toMatchObject({ allowed: true, remaining: 2 });
      for (const remaining of [1, 0]) {
        expect((await world.ask("weur", "POST", path)).json).toMatchObject({ allowed: true, remaining });
      }
    });
  },
);
