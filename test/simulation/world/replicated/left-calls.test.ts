/** Tests the calls of replicated objects that a node makes within its few slots. */

import { expect, test } from "vitest";
import { CallBudget } from "../../../../src/node/transport/call-budget.ts";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../../src/classes/replicated.ts";
import { stubOf } from "../../../../src/classes/caller/stub.ts";
import { extent } from "../../../harness/extent.ts";
import { begin, restMs } from "../benchmark/scenes.ts";
import { cartClass, User } from "../user.ts";
import { inWorld } from "../world.ts";

const regions = ["enam", "weur", "apac", "eeur"] as const;

test.each([
  [5, "their regions hang", /\/n[12]/],
  [7, "their regions hang", /\/n[123]/],
  [7, "only they hang", /^cart\d\/n[123]/],
])(
  "beside an effect, a call reaches an object of %i voters past the first nodes, if %s",
  async (length, _, hanging) => {
    const outcomes: unknown[] = [];
    class Sender extends Replicated<{ RAFT_NODE: DurableObjectNamespace<Sender> }> {
      add(): void {
        if (this.ctx.id.name !== "cart") return;
        const at = 2 * outcomes.length;
        this.after({ object: "RAFT_NODE", name: `cart${at}`, call: "add" });
        const other = replicas(this.env.RAFT_NODE, this.env).get(`cart${at + 1}`, { timeoutMs: 10_000 });
        // A method can't wait for this call, so the test observes it past the promise's own `then`.
        const note = (error: unknown) => outcomes.push(error ?? "made");
        void Promise.prototype.then.call(other.add(), note, note);
      }
    }
    const members = Array.from({ length }, (__, at) => ({
      id: `n${at + 1}`,
      locationHint: regions[at % 4]!,
      role: "voter",
    }));
    const nodeClass = Sender as unknown as typeof cartClass;
    await inWorld(
      { seed: 2, map: "B", commitMs: 21, keepLeader: true, vars: { RAFT_MEMBERS: members }, nodeClass },
      async (world) => {
        for (const { id, locationHint } of members) world.regions.set(id, locationHint);
        await begin(world);
        expect(await new User(world, "us").addToEach(6)).toEqual([]);
        await world.sleep(restMs);
        outcomes.length = 0;
        const deliveryOf = world.network.deliveryOf.bind(world.network);
        world.network.deliveryOf = (passage) =>
          hanging.test(passage.to) || hanging.test(passage.from)
            ? { kind: "lost", noticedAfterMs: null }
            : deliveryOf(passage);
        for (let round = 0; round < 3; round += 1) {
          await new User(world, "us").add(round);
          await world.sleep(15_000);
        }
      },
    );
    expect(outcomes).toEqual(["made", "made", "made"]);
  },
);

test.each(["healthy", "hanging"] as const)(
  "two slots carry 20 distant writes a second, with a %s leader",
  async (state) => {
    const errors = await inWorld(
      { seed: 1, map: "A", commitMs: 21, keepLeader: true, nodeClass: cartClass },
      async (world) => {
        await begin(world);
        const [env, budget] = [world.envOf(world.nameIsolate("as")), new CallBudget()];
        budget.configure(["a", "b", "c", "d"], 1250);
        const self = stubOf(budget.limit(env.RAFT_NODE), env, "cart", {}, { hasFewCalls: true }) as unknown as {
          add(id: number): Promise<void>;
        };
        const calls: Promise<unknown>[] = [];
        for (let at = 0; at < extent({ share: 200, all: 300 }); at += 1) {
          if (at === 50 && state === "hanging") {
            world.network.faults.set(world.regions.get(world.leader("cart")!)!, state);
          }
          calls.push(self.add(at).catch(String));
          await world.sleep(50);
        }
        return (await Promise.all(calls)).filter((error) => error !== undefined);
      },
    );
    expect(errors).toEqual([]);
  },
);
