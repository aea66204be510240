/** Lists and steers the failing work of a whole class with raftctl. */

import { expect, test } from "vitest";
import { isLong } from "../../../harness/extent.ts";
import { minute, play } from "../world.ts";
import { charge, Shops } from "./shops.ts";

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

test("an operator finds a declined payment at once, under its customer's name, and a slip says what to type", () =>
  play(new Shops(), async (world) => {
    const [ada, list] = ["ROOM/ada@example.com", "work list ROOM"];
    world.respond = () => ({ status: 402 });
    await world.shop((shop) => shop.ask(charge("tea")), "ada@example.com");
    await world.sleep(minute);
    const status = await world.raftctl("status --all");
    expect(status).toContain(`${ada}: An effect for fetch https://pay.example.com`);
    expect(status).toMatch(new RegExp(`${ada} +warning`));
    expect(await world.raftctl(/`raftctl ([^`]* work list)`/.exec(status)?.[1] ?? "")).toContain("set aside");
    expect(await world.raftctl(list)).toMatch(new RegExp(`${ada} .* set aside`));
    expect(await world.raftctl("cost --all")).toContain(ada);

    expect(await world.raftctl(`${list} --target pay`)).toContain("No failing work has this target.");
    for (const slip of ["retry ROOM --target pay", `cancel ${ada} --id 7`]) {
      const advised = /`raftctl (work list [^`]*)`/.exec(await world.raftctl(`work ${slip}`))?.[1];
      expect(await world.raftctl(advised?.replaceAll("'", "") ?? "")).toContain("set aside");
    }
    expect(await world.raftctl("call notes")).toBe("exit 2");

    expect(await world.raftctl("work cancel ROOM --all --yes")).toContain(`${ada}: 1 item cancelled`);
    await world.sleep(minute);
    expect(await world.raftctl("status --all")).not.toContain("An effect");
  }));

test("a retry whose leader does not confirm it advises a repetition, which needs no key", () =>
  play(new Shops(), async (world) => {
    world.refuses = () => true;
    await world.shop((shop) => shop.ask(pay("tea")));
    await world.sleep(minute);
    await world.shop((shop) => shop.note("awake"));
    const { leader } = await world.shop((shop) => shop.$admin.status());
    for (const id of ["n1", "n2", "n3"]) if (id !== leader) world.object(`gig/${id}`).suspend();
    expect(await world.raftctl("work retry ROOM --all")).toMatch(/take effect\. It is safe to repeat\..*exit 6$/s);
  }));
