/** Tests that the concurrent calls of one stub share round trips, and still take effect in their order. */

import { expect, test } from "vitest";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import { replicate } from "../../../../src/classes/replicate.ts";
import { Replicated } from "../../../../src/classes/replicated.ts";
import { loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { Invocation } from "../../system/invocation.ts";
import { Isolate } from "../../system/isolate.ts";
import type { Rule } from "../../system/network.ts";
import type { cartClass } from "../user.ts";
import { inWorld, type World } from "../world.ts";

/** The numbers that one caller has added, and the count of all callers' numbers. */
interface Seen {
  readonly own: readonly number[];
  readonly total: number;
}

const table = "CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, caller TEXT, number INTEGER)";

function seenIn(sql: Pick<SqlStorage, "exec">, caller: string): Seen {
  const rows = sql.exec<{ caller: string; number: number }>("SELECT caller, number FROM notes ORDER BY id").toArray();
  return { own: rows.filter((row) => row.caller === caller).map(({ number }) => number), total: rows.length };
}

const notesOn = (Base: typeof Replicated) =>
  class extends Base {
    static override reads = ["read", "padded"];

    override onCreate(): void {
      this.sql.exec(table);
    }

    add(caller: string, number: number): Seen {
      this.sql.exec("INSERT INTO notes (caller, number) VALUES (?, ?)", caller, number);
      return this.read(caller);
    }

    /** The caller takes it for a write. */
    peek(caller: string): Seen {
      return this.read(caller);
    }

    fail(caller: string, number: number): Seen {
      throw new Error(JSON.stringify({ ...this.read(caller), undone: this.add(caller, number).total }));
    }

    read(caller: string): Seen {
      return seenIn(this.sql, caller);
    }

    padded(caller: string): Seen {
      return Object.assign(this.read(caller), { padding: "x".repeat(20_000) });
    }
  };

const Notes = notesOn(Replicated);
type Notes = InstanceType<typeof Notes>;
const FormerNotes = notesOn((await loadReplicated(previousRelease)).Replicated);

class PlainNotes {
  readonly #sql: SqlStorage;

  constructor({ storage }: DurableObjectState) {
    this.#sql = storage.sql;
    this.#sql.exec(table);
  }

  add(caller: string, number: number): Seen {
    this.#sql.exec("INSERT INTO notes (caller, number) VALUES (?, ?)", caller, number);
    return this.peek(caller);
  }

  peek(caller: string): Seen {
    return seenIn(this.#sql, caller);
  }
}

type Method = "add" | "peek" | "fail" | "read" | "padded";

const settings = { map: "A", commitMs: 21, keepLeader: true, nodeClass: Notes as unknown as typeof cartClass } as const;

/** Returns a function that makes calls at once through one stub, in a request of a new isolate. */
function callerIn(world: World, place: string, object: string, timeoutMs = 60_000) {
  const name = world.nameIsolate(place);
  const env = world.envOf(name);
  const { actor } = new Isolate(name, env, world.timeline);
  return (methods: readonly Method[], first = 0): Promise<(Seen | Error)[]> => {
    world.timeline.current = actor;
    return world.timeline.request.run(new Invocation(), () => {
      const stub = replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Notes>, env).get(object, { timeoutMs });
      const thrown = (error: Error): Seen | Error =>
        error.message.includes("undone") ? (JSON.parse(error.message) as Seen) : error;
      return Promise.all(methods.map((method, at) => stub[method](place, first + at).catch(thrown)));
    });
  };
}

/** The network of a map has no rules of its own. */
function disturbWith({ network }: World, rule: Rule): void {
  const deliveryOf = network.deliveryOf.bind(network);
  network.deliveryOf = (passage) => rule(passage) ?? deliveryOf(passage);
}

const times = (length: number, method: Method): Method[] => Array.from({ length }, () => method);

/** What a plain object returns as `own` for these calls. */
function expected(methods: readonly Method[]): number[][] {
  return methods.map((_, at) => methods.slice(0, at + 1).flatMap((method, number) => (method === "add" ? number : [])));
}

test.each(["add", "read"] as const)("30 calls of %s through one stub take the time of a few", async (method) => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    await callerIn(world, "us", "notes")(["add"]);
    await world.sleep(9000);
    const call = callerIn(world, "as", "notes");
    await call(["add", "read"]);
    const oneMs = await world.timed(() => call([method]));
    expect(await world.timed(() => call(times(30, method)))).toBeLessThan(8 * oneMs);
  });
});

test.each(seeds({ share: 3, all: 30 }))(
  "the calls of a stub keep their order beside another writer, late messages and crashes, seed %i",
  async (seed) => {
    const random = new Random(seed);
    const isWrapped = seed % 3 === 0;
    const kinds: Method[] = isWrapped ? ["add", "peek"] : ["add", "add", "peek", "fail", "read", "read"];
    const methods = Array.from({ length: 16 }, () => times(1 + random.below(6), random.pick(kinds))).flat();
    const nodeClass = isWrapped ? (replicate(PlainNotes) as unknown as typeof cartClass) : settings.nodeClass;
    // A new object with the second name refuses calls until it has been sent that name.
    const object = seed % 2 === 0 ? "notes" : "ada@example.com";
    const outcomes = await inWorld({ ...settings, seed, nodeClass }, async (world) => {
      world.timeline.isTracing = false;
      const disturb: Rule = ({ what, way, from }) => {
        if (way === "request" && what.includes("query")) return { kind: "arrives", afterMs: random.below(400) };
        if (way !== "answer" || !what.includes("propose") || random.below(8) > 0) return null;
        if (random.below(2) === 0) world.timeline.after(1, world.timeline.self, () => world.objects.get(from)?.crash());
        return { kind: "lost", noticedAfterMs: 50 };
      };
      disturbWith(world, disturb);
      const [own, other] = [callerIn(world, "as", object), callerIn(world, "us", object)];
      const made = own(methods);
      for (const ended = made.then(() => true); (await Promise.race([ended, other(["add"])])) !== true;);
      return await made;
    });
    // A wrapped class reports a read whose result was lost with its instance.
    const isLost = (one: Seen | Error): boolean =>
      isWrapped && one instanceof Error && /interrupted/i.test(String("code" in one ? one.code : one.message));
    const owns = outcomes.map((one, at) => (isLost(one) ? expected(methods)[at] : "own" in one ? one.own : one));
    expect(owns).toEqual(expected(methods));
    const totals = outcomes.flatMap((one) => ("total" in one ? one.total : []));
    expect(totals).toEqual(totals.toSorted((one, other) => one - other));
  },
);

const alternating = (length: number, read: Method = "read"): Method[] =>
  Array.from({ length }, (_, at) => (at % 2 === 0 ? "add" : read));
const ownOf = (one: Seen | Error): readonly number[] | Error => ("own" in one ? one.own : one);

/** Makes the calls, checks their results, and returns how many requests they have taken. */
async function requestsOf(world: World, methods: readonly Method[]): Promise<number> {
  world.timeline.isTracing = false;
  await callerIn(world, "us", "notes")(["peek"]);
  let requests = 0;
  disturbWith(world, ({ what, way }) => {
    if (way === "request" && /propose|query/.test(what)) requests += 1;
    return null;
  });
  expect((await callerIn(world, "eu", "notes")(methods)).map(ownOf)).toEqual(expected(methods));
  return requests;
}

test("200 alternating writes and reads of a stub take a few requests", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    expect(await requestsOf(world, alternating(200))).toBeLessThan(10);
  });
});

test("the nodes store no long result of a read between writes", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    await requestsOf(world, alternating(12, "padded"));
    const select = "SELECT max(length(result)) AS bytes FROM replicated_calls";
    expect(world.object("notes/n1").sql.exec(select).toArray()[0]?.["bytes"]).toBeLessThan(20_000);
  });
});

test("a leader of the previous release costs alternating calls one more request", async () => {
  await inWorld({ ...settings, seed: 1, nodeClass: FormerNotes as never }, async (world) => {
    expect(await requestsOf(world, alternating(30))).toBeLessThan(34);
  });
});

test.each(seeds({ share: 4, all: 40 }))(
  "a read between writes sees no later one when its trip is repeated, also at the previous release, seed %i",
  async (seed) => {
    const random = new Random(seed);
    const methods = alternating(40);
    await inWorld({ ...settings, seed }, async (world) => {
      world.timeline.isTracing = false;
      const call = callerIn(world, "eu", "notes");
      await call(["peek"]);
      const deploy = (node: string): void => {
        const nodeClass = seed % 2 === 0 ? random.pick([Notes, FormerNotes]) : Notes;
        Object.assign(world.object(node), { nodeClass }).crash();
      };
      let losses = 0;
      disturbWith(world, ({ what, way, from }) => {
        if (way !== "answer" || !what.includes("propose-all") || losses++ % 2 === 1) return null;
        if (random.chance(0.7)) world.timeline.after(1, world.timeline.self, () => deploy(from));
        return { kind: "lost", noticedAfterMs: 50 };
      });
      expect((await call(methods)).map(ownOf)).toEqual(expected(methods));
      expect(losses).toBeGreaterThan(0);
    });
  },
);

test("after an outage, each call that has failed without ambiguity has had no effect", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    const call = callerIn(world, "as", "notes", 5000);
    await call(["add"], -1);
    const [outcomes] = await Promise.all([call(times(25, "add")), world.sleep(300).then(() => world.outage(12_000))]);
    const [{ own }] = (await callerIn(world, "as", "notes")(["read"])) as [Seen];
    const numbers = (passes: (one: Seen | Error) => boolean): number[] =>
      outcomes.flatMap((one, at) => (passes(one) ? at : []));
    const mayCount = numbers((one) => "own" in one || ("ambiguous" in one && one.ambiguous === true));
    expect(numbers((one) => one instanceof Error)).not.toEqual([]);
    expect(own).toEqual(expect.arrayContaining(numbers((one) => "own" in one)));
    expect(own).toEqual([-1, ...mayCount.filter((at) => own.includes(at))]);
  });
});

test("a read that has overtaken an earlier one of its stub does not show an earlier state", async () => {
  await inWorld({ ...settings, seed: 1 }, async (world) => {
    const [own, other] = [callerIn(world, "us", "notes"), callerIn(world, "us", "notes")];
    await other(["add"]);
    await world.sleep(9000);
    await other(["peek"]);
    await own(["read"]);
    const delaysMs = [400];
    disturbWith(world, ({ what, way }) => {
      const afterMs = way === "request" && what.includes("query") ? delaysMs.pop() : undefined;
      return afterMs === undefined ? null : { kind: "arrives", afterMs };
    });
    const [seen] = await Promise.all([own(["read", "read"]), world.sleep(120).then(() => other(["add"]))]);
    expect(seen).toMatchObject([{ total: 2 }, { total: 2 }]);
  });
});

test("a wrapped class gets no batch, whose retry could repeat a read after a later write", async () => {
  const nodeClass = replicate(PlainNotes) as unknown as typeof cartClass;
  await inWorld({ ...settings, seed: 1, nodeClass }, async (world) => {
    const call = callerIn(world, "us", "notes");
    await call(["add"], -1);
    const paths: string[] = [];
    disturbWith(world, ({ what, way }) => {
      if (way === "request" && what.includes("propose")) paths.push(what);
      return null;
    });
    expect(await call(["peek", "add"])).toMatchObject([{ own: [-1] }, { own: [-1, 1] }]);
    expect(paths).toHaveLength(2);
  });
});

class Files extends Replicated {
  override onCreate(): void {
    this.sql.exec(table);
  }

  take(bytes: number): { readonly number: number; readonly text: string } {
    const [{ id }] = this.sql.exec("INSERT INTO notes DEFAULT VALUES RETURNING id").toArray() as [{ id: number }];
    return { number: id, text: "x".repeat(bytes) };
  }
}

test("a long trip whose results exceed the limit of a batch returns them all, and runs each call once", async () => {
  await inWorld({ ...settings, seed: 1, nodeClass: Files as unknown as typeof cartClass }, async (world) => {
    world.timeline.isTracing = false;
    const env = world.envOf(world.nameIsolate("eu"));
    const stub = replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Files>, env).get("files");
    await stub.take(0);
    const sizes = Array.from({ length: 24 }, (_, at) => (at < 10 ? 0 : 1_400_000));
    const results = await Promise.all(sizes.map((bytes) => stub.take(bytes)));
    expect(results.map(({ number, text }) => [number, text.length])).toEqual(sizes.map((bytes, at) => [at + 2, bytes]));
  });
});

test("without a timeout of its own, a stub serves more single calls than fit into the default", async () => {
  await inWorld({ ...settings, seed: 1, nodeClass: replicate(PlainNotes) as never }, async (world) => {
    world.timeline.isTracing = false;
    const env = world.envOf(world.nameIsolate("as"));
    const stub = replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Notes>, env).get("notes");
    const tookMs = await world.timed(() => Promise.all(Array.from({ length: 80 }, (_, at) => stub.add("as", at))));
    expect(tookMs).toBeGreaterThan(10_000);
  });
});
