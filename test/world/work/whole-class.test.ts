/** Lists and steers the failing work of a whole class with raftctl. */

import { expect, test } from "vitest";
import { isLong } from "../../support/extent.ts";
import { minute, play } from "../world.ts";
import { Shops } from "./shops.ts";

const pay = (order: string) => ({ service: "PAY", call: "take", args: [order] });

test("raftctl finds each object whose work fails without calling the others, and steers them all", () =>
  play(new Shops(), async (world) => {
    const names = ["ada@example.com", ...Array.from({ length: isLong ? 100 : 4 }, (_, at) => `gig-${at}`)];
    world.refuses = (order) => order !== "calm";
    for (const name of [...names, "calm"]) await world.shop((shop) => shop.ask(pay(name)), name);
    await world.sleep(6 * minute);
    const { requests } = world.object("calm/n1");
    const { length: count } = names;
    const listed = await world.raftctl("work list ROOM --limit 0");
    expect(listed.match(/failing .* declined/g) ?? listed).toHaveLength(count);
    const cursor = /--after=(\S+)/.exec(await world.raftctl("work list ROOM --limit 2"))?.[1];
    expect((await world.raftctl(`work list ROOM --after=${cursor}`)).match(/declined/g)).toHaveLength(count - 2);
    expect(await world.raftctl("status --all")).toContain("raftctl --group ROOM/gig-0 work list");
    for (const line of ["cancel ROOM --id 1", "cancel ROOM --all --pending --yes", "cancel ROOM --all"]) {
      expect(await world.raftctl(`work ${line}`)).toMatch(/exit 2$/);
    }
    expect(await world.raftctl("work list ROOMS")).not.toMatch(/exit 0$/);

    world.refuses = () => false;
    for (const id of ["n1", "n2"]) world.object(`gig-0/${id}`).suspend();
    expect(await world.raftctl("work retry ROOM --all")).toMatch(/ROOM\/gig-0: .*\nexit [^0]$/);
    await world.sleep(minute);
    expect(world.paid.size).toBe(count);
    world.heal();
    await world.sleep(minute);
    expect(await world.raftctl("work retry ROOM --all")).toMatch(/exit 0$/);
    await world.sleep(minute);
    expect([...world.paid].toSorted()).toEqual([...names, "calm"].toSorted());
    expect(await world.raftctl("work list ROOM")).toContain("No work is failing.");
    expect(world.object("calm/n1").requests).toBe(requests);
  }));
