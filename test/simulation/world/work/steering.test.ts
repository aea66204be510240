/** Tests how an operator sees and steers the effects, the schedules and the alarm of one object. */

import { expect, test } from "vitest";
import { type Effect, replicate } from "../../../../src/index.ts";
import { day, hour, minute, play } from "../world.ts";
import { charge, Shop, Shops, telling } from "./shops.ts";

const pay = (order: string, options: object = {}): Effect => ({
  service: "PAY",
  call: "take",
  args: [order],
  ...options,
});

test("raftctl shows the payment that holds up five others, and cancels only that one", () =>
  play(new Shops(), async (world) => {
    world.refuses = (order) => order === "bad";
    const orders = ["bad", "a", "b", "c", "d", "e"];
    const [id] = await world.shop((shop) => shop.ask(...orders.map((order) => pay(order, telling(order)))));
    await world.sleep(6 * minute);
    expect(await world.summary()).toMatchObject({
      failing: 1,
      waiting: 5,
      target: "service PAY",
      error: "Error: declined",
    });
    const listed = await world.raftctl("work list ROOM gig --failing");
    expect(listed).toMatch(new RegExp(`${id} +service PAY +– +failing .* 9 +.* 5 +Error: declined\\s+exit 0$`));
    expect(await world.raftctl("work --group ROOM/gig --json")).not.toMatch(/\bbad\b/);
    expect(await world.raftctl(`work list ROOM gig --id ${id} --details`)).toContain(
      '"args":["bad"],"then":["charged","bad"]',
    );
    expect(await world.raftctl("work list ROOM gig --limit 2")).toContain("continues with --after=");
    for (const line of ["cancel ROOM gig", "cancel ROOM gig --all", "retry ROOM gig --all --id 1", "list"]) {
      expect(await world.raftctl(`work ${line}`)).toMatch(/exit 2$/);
    }
    expect(await world.raftctl("work retry ROOM gig --all")).toContain("ROOM/gig: 1 item retried");
    await world.sleep(2000);
    expect(await world.work({ id })).toMatchObject([{ attempts: 10 }]);
    expect(await world.raftctl("work cancel ROOM gig --all --yes")).toContain("1 item cancelled");
    expect(await world.raftctl(`work cancel ROOM gig --id ${id}`)).toContain("0 items cancelled");
    await world.sleep(5000);
    expect([...world.paid]).toEqual(orders.slice(1));
    const notes = [...orders.slice(1).map((order) => `${order} ok`), "bad The effect was cancelled."];
    expect((await world.shop((shop) => shop.notes())).toSorted()).toEqual(notes.toSorted());
    expect(await world.raftctl("work list ROOM gig")).toContain("No work is pending.");
  }));

test("a schedule and the alarm show their errors, and only failing ones can be retried", () =>
  play(new Shops(), async (world) => {
    world.isBroken = true;
    const ids = [
      await world.shop((shop) => shop.later(1000, "one")),
      await world.shop((shop) => shop.later(day, "far")),
    ];
    await world.shop((shop) => shop.ringIn(5000));
    await world.sleep(5 * minute);
    const items = await world.work();
    expect(items).toMatchObject([
      { kind: "alarm", state: "failing", error: "Error: no 4 letters" },
      { id: String(ids[0]), target: "method note", state: "failing", error: "Error: no 3 letters", attempts: 9 },
      { id: String(ids[1]), state: "pending", attempts: 0, error: null },
    ]);
    expect(await world.summary()).toMatchObject({ failing: 2, kind: "schedule", sinceMs: items[1]?.failingSinceMs });
    expect(await world.shop((shop) => shop.$admin.retryWork({ id: String(ids[1]) }))).toEqual({ count: 0 });
    world.isBroken = false;
    expect(await world.shop((shop) => shop.$admin.retryWork({ all: true }))).toEqual({ count: 2 });
    await world.sleep(2000);
    expect([(await world.shop((shop) => shop.notes())).toSorted(), await world.summary()]).toEqual([
      ["one", "rang"],
      undefined,
    ]);
    // The cancellation of an earlier alarm does not reach a later one.
    await world.shop((shop) => shop.ringIn(day));
    expect(await world.shop((shop) => shop.$admin.cancelWork({ id: items[0]?.id }))).toEqual({ count: 0 });
    expect(await world.shop((shop) => shop.$admin.cancelWork({ all: true, pending: true }))).toEqual({ count: 2 });
    expect(await world.work()).toEqual([]);
  }));

test("deleteAll() leaves no error of a schedule behind", () =>
  play(new Shops(), async (world) => {
    world.isBroken = true;
    await world.shop((shop) => shop.later(0, "one"));
    await world.sleep(minute);
    await world.shop((shop) => shop.erase());
    await world.sleep(1000);
    expect(world.object("gig/n1").sql.exec("SELECT * FROM replicated_targets").toArray()).toEqual([]);
  }));

test.each(["retryWork", "cancelWork"] as const)(
  "the alarm of a wrapped class shows its error, and %s ends it",
  (action) => {
    const rings = { count: 0, fails: true };
    class Clock {
      readonly ctx: DurableObjectState;

      constructor(ctx: DurableObjectState) {
        this.ctx = ctx;
      }

      ringIn(inMs: number): Promise<void> {
        return this.ctx.storage.setAlarm(Date.now() + inMs);
      }

      async alarm(): Promise<void> {
        await new Promise((resolve) => setTimeout(resolve, 50));
        if (rings.fails) throw new Error("stuck");
        rings.count += 1;
      }
    }
    return play(new Shops(replicate(Clock)), async (world) => {
      await world.shop((shop) => shop.ringIn(1000));
      expect(await world.work()).toMatchObject([{ kind: "alarm", state: "pending" }]);
      await world.sleep(40_000);
      expect(await world.work()).toMatchObject([{ state: "failing", attempts: 5, error: "Error: stuck" }]);
      expect(await world.summary()).toMatchObject({ failing: 1, target: "alarm" });
      rings.fails = false;
      expect(await world.shop((shop) => shop.$admin[action]({ target: "alarm" }))).toEqual({ count: 1 });
      await world.sleep(3000);
      expect([await world.work(), await world.summary(), rings.count]).toEqual([
        [],
        undefined,
        Number(action === "retryWork"),
      ]);
    });
  },
);

test("an effect waits for the deploy of its secret", () =>
  play(new Shops(Shop, { PAY_KEY: "secret" }), async (world) => {
    world.respond = () => ({ status: 503 });
    await world.shop((shop) => shop.ask(charge("a", { secretHeaders: { authorization: "PAY_KEY" } })));
    const deploy = (secret?: string): void => {
      world.variables["PAY_KEY"] = secret;
      world.release(() => Shop);
    };
    deploy();
    world.respond = () => ({});
    await world.sleep(61 * minute);
    expect(await world.work()).toMatchObject([{ state: "failing", error: "the deployment has no secret PAY_KEY" }]);
    deploy("secret");
    await world.sleep(11 * minute);
    expect([...world.paid]).toEqual(["a"]);
  }));

test("a call of another object waits for its method, is set aside if that throws, and happens once", () =>
  play(new Shops(), async (world) => {
    await world.shop((shop) => shop.ask({ object: "ROOM", name: "cart", call: "add", args: ["paid"] }));
    await world.sleep(61 * minute);
    expect(await world.work()).toMatchObject([
      { state: "failing", error: expect.stringContaining("no method add()") as string },
    ]);
    class Later extends Shop {
      add(text: string): void {
        this.note(text);
      }
    }
    world.isBroken = true;
    world.release(() => Later);
    await world.sleep(11 * minute);
    expect(await world.work()).toMatchObject([
      { state: "set_aside", target: "object ROOM/cart", error: "Error: no 4 letters" },
    ]);
    world.isBroken = false;
    await world.shop((shop) => shop.$admin.retryWork({ all: true }));
    await world.sleep(minute);
    expect([await world.work(), await world.shop((shop) => shop.notes(), "cart")]).toEqual([[], ["paid"]]);
  }));

test("the lanes of a target that hangs leave calls to other targets", () =>
  play(new Shops(), async (world) => {
    world.respond = () => new Promise((resolve) => setTimeout(() => resolve({}), 25_000));
    await world.shop((shop) => shop.ask(...Array.from({ length: 200 }, (_, lane) => charge("slow", { lane }))));
    await world.sleep(1000);
    await world.shop((shop) => shop.ask(pay("other")));
    await world.sleep(30_000);
    expect(world.paid).toContain("other");
    await world.sleep(3 * minute);
    // Waiting for a turn is no failure.
    expect(await world.summary()).toBeUndefined();
  }));

test("a list wakes no idle object, and creates none", () =>
  play(new Shops(), async (world) => {
    world.respond = () => ({ status: 400 });
    await world.shop((shop) => shop.ask(charge("a")));
    await world.sleep(hour);
    const state = async () =>
      (await world.shop((shop) => shop.$admin.status())).nodes.map(({ status }) => [
        status?.quiescent,
        status?.log.lastIndex,
      ]);
    const before = await state();
    expect(await world.http("groups/ROOM%2Fgig/work")).toMatchObject({
      items: [{ state: "set_aside", next_attempt: null }],
    });
    expect([await state(), before[0]?.[0]]).toEqual([before, true]);
    expect(await world.http("groups/ROOM%2Fnone/work")).toMatchObject({ status: 404 });
    const wrong = ["work?after=x", "work?limit=1001", "retry-work", "retry-work?all=", "cancel-work?id=1&target=x"];
    for (const path of [...wrong, "retry-work?all=true&pending=true"]) {
      const { status } = await world.http(`groups/ROOM%2Fgig/${path}`, path.startsWith("work") ? "GET" : "POST");
      expect([path, status]).toEqual([path, 400]);
    }
    await expect(world.shop((shop) => shop.$admin.cancelWork({ targets: "x" } as never))).rejects.toThrow(
      "Unknown option",
    );
  }));
