/** Tests that an observer of etcd's API keeps up with a leader on another continent. */

import { expect, test } from "vitest";
import { begin, served } from "../benchmark/scenes.ts";
import { User } from "../user.ts";
import { inWorld } from "../world.ts";

test("an observer has each value a second after the last one", async () => {
  await inWorld({ seed: 1, map: "A", commitMs: 21, keepLeader: true }, async (world) => {
    world.timeline.isTracing = false;
    const leader = await begin(world);
    const proclaim = async (value: string) => served(await leader.ask("PUT", "kv/e/1", { body: value }));
    await proclaim("0");
    const body = JSON.stringify({ name: btoa("e") });
    const response = await new User(world, "as").client.fetch("POST", "groups/default/v3/election/observe", { body });
    let text = "";
    const read = async () => {
      for await (const chunk of response.body!) text += new TextDecoder().decode(chunk);
    };
    const values = Array.from({ length: 50 }, (_, at) => String(at));
    const write = async () => {
      await world.sleep(2000);
      for (const value of values.slice(1)) await proclaim(value);
      await world.sleep(1000);
    };
    await Promise.race([read(), write()]);
    expect(Array.from(text.matchAll(/"value":"([^"]*)/g), ([, value]) => atob(value!))).toEqual(values);
  });
});
