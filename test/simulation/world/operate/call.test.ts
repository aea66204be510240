/** Tests that an operator's call reaches what a stub reaches, takes effect once, and tells the truth. */

import { expect, test, vi } from "vitest";
import { exactlyOnce, raftGroup, Replicated, replicate } from "../../../../src/index.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { isLong } from "../../../harness/extent.ts";
import { PlainRoom, Room, Rooms } from "../backups/backed-up-rooms.ts";
import { journal, nodeClassOf } from "../machines/scene.ts";
import { placesOf } from "../map.ts";
import { play } from "../world.ts";

class Event extends Room {
  static override readonly reads = ["lines"];

  echo(...args: unknown[]): unknown {
    return args.map((one) => (typeof one === "bigint" ? `bigint ${one}` : one));
  }

  odd(): unknown {
    return { big: 2n ** 64n, nested: [new Map([["a", new Uint8Array([255])]])], at: new Date(0), none: Number.NaN };
  }

  cycle(): unknown {
    const all: unknown[] = [];
    this.say("cycle");
    return Object.assign(all, [all]);
  }

  refuse(name: string): void {
    this.say("refused");
    if (this.ctx.id.name === name) throw new RangeError("Sold out");
  }
}

const call = "--group ROOM/gig call";

function withGig(nodeClass: unknown, scene: (world: Rooms) => Promise<void>): Promise<void> {
  return play(new Rooms(nodeClass), async (world) => {
    await world.say("first", "gig");
    await scene(world);
  });
}

test("a method gets its arguments exactly, and a result that JSON can't carry is converted with a warning", () =>
  withGig(Event, async (world) => {
    const args = '"a" -1.5 null {"__proto__":[true]} 12345678901234567890';
    expect(await world.raftctl(`${call} echo ${args}`)).toBe(
      '["a",-1.5,null,{"__proto__":[true]},"bigint 12345678901234567890"]\n\nexit 0',
    );
    expect(await world.raftctl(`${call} say ada`)).toBe("exit 2");
    expect(await world.raftctl(`${call} odd`)).toMatch(
      /^{"big":"18446744073709551616","nested":\[\[\["a","\/w=="]]],"at":"1970.*"none":"NaN"}\s+JSON can't.*result.big is a bigint.*\nexit 0$/,
    );
    expect(await world.raftctl(`${call} cycle`)).toMatch(/^null\s+The call has succeeded.*contains itself.*\nexit 0$/);
    expect(await world.lines("gig")).toEqual(["first", "cycle"]);
  }));

test.each([
  ["Replicated", Event],
  ["wrapped", replicate(PlainRoom)],
])("a call reaches only the methods of a %s class that a stub reaches", (_, nodeClass) =>
  withGig(nodeClass, async (world) => {
    const hidden =
      "$admin constructor fetch connect then dup toString __proto__ #export #import alarm onCreate sql ctx";
    for (const method of [...hidden.split(" "), ...Object.getOwnPropertyNames(Replicated.prototype)]) {
      expect([method, await world.raftctl(`${call} ${method}`)]).toEqual([method, "exit 3"]);
    }
    expect(await world.raftctl(`${call} --query a`)).toBe("exit 1");
    expect(await world.raftctl(`${call} say "second"`)).toBe("null\n\nexit 0");
    expect(await world.raftctl(`${call} lines --json`)).toContain('"result":["first","second"]');
  }),
);

test("a wrapped method may wait, and the streams in its result are left out", () => {
  class Files extends PlainRoom {
    async open(): Promise<object> {
      await this.say("opened");
      return { name: "a", body: new Response("text") };
    }
  }
  return withGig(replicate(Files), async (world) => {
    expect(await world.raftctl(`${call} open`)).toMatch(/^{"name":"a","body":null}\s.*\s*.*result.body is not plain/);
    expect(await world.raftctl(`${call} open --key k`)).toBe("exit 1");
    expect(await world.lines("gig")).toEqual(["first", "opened"]);
  });
});

test("a mistyped name creates no object, unless that is asked for", () =>
  withGig(Event, async (world) => {
    for (const name of ["gog", "a:1"]) {
      expect(await world.raftctl(`--group ROOM/${name} call say "x"`)).toBe("exit 1");
    }
    expect(await world.raftctl('--group ROOM/a:1 call say "x" --create')).toBe("null\n\nexit 0");
    await world.sleep(5000);
    expect((await world.http("objects/ROOM")).objects.map(({ name }) => name)).toEqual(["a:1", "gig"]);
    expect(await world.raftctl("call --class ROOM lines")).toMatch(
      /^(?=[^]*ROOM\/a:1: \["x"])(?=[^]*ROOM\/gig: \["first"])/,
    );
    expect(await world.raftctl("call --class ROM lines")).toBe("exit 3");
  }));

test("a key takes effect once, and a method that throws is undone and does not stop the others", () =>
  withGig(Event, async (world) => {
    await world.say("first", "a", "z");
    for (const _ of [1, 2]) {
      const output = await world.raftctl('call --class ROOM refuse "gig" --key k --json');
      expect(output).toContain(
        '{"error":{"code":"method_failed","message":"refuse() has failed: RangeError: Sold out."',
      );
      expect(output).toMatch(/2 of 3 groups called\nexit 6$/);
    }
    expect([await world.lines("a"), await world.lines("gig")]).toEqual([["first", "refused"], ["first"]]);
    expect(await world.raftctl(`${call} refuse "gig"`)).toBe("exit 1");
    expect(await world.raftctl('--group ROOM/a call say "other" --key k')).toBe("exit 1");
  }));

test.each([
  ["Replicated", Event, /--key [\w-]+/],
  ["wrapped", replicate(PlainRoom), /--after \S+/],
])("after Ctrl-C, the advised command calls each %s object once", (_, nodeClass, advice) =>
  play(new Rooms(nodeClass), async (world) => {
    const names = Array.from({ length: isLong ? 100 : 9 }, (__, at) => `e${at}`);
    await world.say("first", ...names);
    using listening = vi.spyOn(process, "on");
    world.onCall = (from, to) => {
      const [, interrupt] = listening.mock.calls.findLast(([name]) => name === "SIGINT") ?? [];
      if (to === "e4/n1" && !from.includes("/")) interrupt?.();
    };
    const stopped = await world.raftctl('call --class ROOM say "once"');
    world.onCall = () => undefined;
    expect(await world.lines("e8")).toEqual(["first"]);
    expect(await world.raftctl(`call --class ROOM say "once" ${advice.exec(stopped)?.[0]}`)).toMatch(/exit 0$/);
    for (const name of names) expect(await world.lines(name)).toEqual(["first", "once"]);
  }),
);

test("a state machine takes a command once, and answers a query", () => {
  class Books extends Rooms {
    override envOf(from: string): Env {
      const env = super.envOf(from);
      return from.includes("/") ? { ...env, RAFT_NODE: Reflect.get(env, "ROOM") as never } : env;
    }
  }
  return play(new Books(nodeClassOf((sql) => exactlyOnce(sql, journal(sql)))), async (world) => {
    const env = world.envOf(world.nameIsolate(placesOf("A")[0]));
    await world.rooms(() => raftGroup(Reflect.get(env, "ROOM") as never, "gig", { env }).propose("first"));
    await world.sleep(2000);
    for (const _ of [1, 2]) expect(await world.raftctl(`${call} --command {"id":1e400} --key k`)).toBe("2\n\nexit 0");
    expect(await world.raftctl(`${call} --command 6869 --hex`)).toBe("33\n\nexit 0");
    expect(await world.raftctl("call --class ROOM --query count")).toContain("ROOM/gig: 3\n");
    expect(await world.raftctl(`${call} propose "x"`)).toBe("exit 1");
    const rows = world.object("gig/n1").sql.exec("SELECT text FROM journal").toArray();
    expect(rows.map(({ text }) => text)).toEqual(["first", '{"id":1e400}', "hi"]);
  });
});
