/** Tests that 0.9.0 and today's code read each other's bodies, whether those travel in a header or not. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../../src/store/node.ts";
import { loadRelease } from "../../released/nodes.ts";
import { begin, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

const former = await loadRelease("524590e7", "short-bodies");
const ids = ["n1", "n2", "n3"];
/** Around the longest body that travels in a header. */
const lengths = [0, 1, 1900, 2048, 3000];

test("no call is misread while each node changes to today's code and back, below Workers of both", async () => {
  const forms = new Set<string>();
  const refusals: string[] = [];
  const observed = (name: string, Base: typeof KeyValueNode) =>
    class extends Base {
      override async fetch(request: Request): Promise<Response> {
        const response = await super.fetch(request);
        forms.add(`${name} takes ${request.method === "GET" ? "a header" : "a body"}`);
        if (!response.ok) refusals.push(await response.clone().text());
        return response;
      }
    };
  const [released, present] = [observed("0.9.0", former.KeyValueNode), observed("today", KeyValueNode)];
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    world.placement = null;
    for (const id of ids) world.object(`default/${id}`).nodeClass = released;
    // The Workers stay, with all that they have learned about the nodes.
    const users = [await begin(world), new User(world, "eu")] as const;
    Object.assign(users[1]["isolate"], { app: former.default });
    let count = 0;
    for (const nodeClass of [released, present, released]) {
      for (const id of ids) {
        Object.assign(world.object(`default/${id}`), { nodeClass }).crash();
        await world.sleep(5000);
        for (const [writer, reader] of [users, users.toReversed()] as (typeof users)[]) {
          for (const length of lengths) {
            const body = String((count += 1) % 10).repeat(length);
            served(await writer.ask("PUT", "kv/k", { body }));
            expect(await reader.get()).toMatchObject({ status: 200, text: body });
            expect(await reader.get(`?node=${id}`)).toMatchObject({ status: 200, text: body });
          }
        }
      }
    }
  });
  expect(refusals.filter((text) => text.includes("bad_request"))).toEqual([]);
  expect([...forms].toSorted()).toEqual([
    "0.9.0 takes a body",
    "0.9.0 takes a header",
    "today takes a body",
    "today takes a header",
  ]);
});
