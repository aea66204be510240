/** Tests that a read which awaits its storage is served like a synchronous one, in virtual time. */

import { afterEach, expect, test, vi } from "vitest";
import { encodeLiveRequest } from "../../../src/classes/sockets/live-request.ts";
import { groupTarget } from "../../../src/group/base/target.ts";
import { clientOf } from "../../../src/group/client/binding-clients.ts";
import { Replicated } from "../../../src/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { Random } from "../../simulation/core/random.ts";
import { type Application, nodes } from "./application.ts";
import { Callers } from "./callers.ts";

interface Seen {
  /** What each query of one read has found, and then the field that caches it. */
  readonly counts: readonly number[];
  /** The sales that this instance has made, which no row stores. */
  readonly own: number;
}

const forms = ["sync", "declared", "returned", "sometimes"] as const;

class Hall extends Replicated {
  static override readonly reads = [...forms, "large", "writes", "waits", "throws"];
  private sold: number | undefined;
  private own = 0;

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE sales (id INTEGER PRIMARY KEY)");
  }

  sell(): number {
    this.sql.exec("INSERT INTO sales DEFAULT VALUES");
    [this.sold, this.own] = [this.count(), this.own + 1];
    this.send("sales", this.sold);
    return this.sold;
  }

  sync(): Seen {
    return { counts: [this.count(), this.sold ?? this.count()], own: this.own };
  }

  async declared(microtasks = 3): Promise<Seen> {
    const first = this.count();
    for (let left = microtasks; left > 0; left -= 1) await Promise.resolve();
    await this.ctx.storage.get("missing");
    const { counts, own } = this.sync();
    return { counts: [first, ...counts], own };
  }

  returned(microtasks?: number): Promise<Seen> {
    return this.declared(microtasks);
  }

  sometimes(microtasks = 0): Seen | Promise<Seen> {
    return microtasks % 2 === 0 ? this.sync() : this.declared(microtasks);
  }

  async large(): Promise<Uint8Array> {
    return await Promise.resolve(new Uint8Array(600_000));
  }

  async writes(): Promise<void> {
    await this.declared();
    this.sql.exec("INSERT INTO sales DEFAULT VALUES");
  }

  async waits(): Promise<void> {
    await new Promise(() => undefined);
  }

  async throws(): Promise<void> {
    await this.declared();
    throw new RangeError("Sold out.");
  }

  private count(): number {
    return this.sql.exec<{ count: number }>("SELECT count(*) AS count FROM sales").toArray()[0]!.count;
  }
}

/** Each instance needs a construction that awaits. */
class SetUpHall extends Hall {
  static override readonly setupRuns = "every-start";

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    void ctx.blockConcurrencyWhile(() => ctx.storage.get("missing"));
  }
}

let callers: Callers<Hall>;
afterEach(() => callers.deployment.close());

const lastIndex = ({ objects }: Application): number =>
  Math.max(...nodes.map((id) => objects.get(`a/${id}`)?.lastIndex ?? 0));

/** Collects the frames of a connection. */
async function listen(state: string, frames: Record<string, unknown>[]): Promise<void> {
  const target = groupTarget(callers.isolate.env as unknown as Env, "a");
  const client = { id: "page", key: "key", data: "null", shown: null, after: null };
  const request = encodeLiveRequest({ ...client, topics: ["sales"], state });
  for await (const frame of await clientOf(target).subscribe(target, { request, resume: () => request })) {
    frames.push(JSON.parse(new TextDecoder().decode(frame)) as Record<string, unknown>);
  }
}

test.for([1, 2, 3, 4, 5, 6])("reads and states among writes see one state, and add no entry: seed %i", async (seed) => {
  const random = new Random(seed, "reads");
  callers = new Callers(seed, seed % 2 === 0 ? Hall : SetUpHall);
  await callers.run(() => callers.get().sell());
  // A follower that has no tables yet leaves a stale read to the log.
  await callers.pass(200);
  const [before, pages] = [lastIndex(callers.deployment), [] as Record<string, unknown>[][]];
  let [acknowledged, sales] = [1, 0];
  // The first time that it awaits, a method that has been synchronous costs its instance.
  const drawn = forms.filter((form) => form !== "sometimes" || seed > 4);
  const sell = async (): Promise<void> => {
    sales += 1;
    acknowledged = Math.max(await callers.get().sell(), acknowledged);
  };
  const connect = async (): Promise<void> => {
    pages.push([]);
    void listen(random.pick(drawn), pages.at(-1)!);
    await Promise.resolve();
  };
  const read = async (): Promise<void> => {
    const [least, isStale] = [acknowledged, random.chance(0.3)];
    const hall = callers.get({ consistency: isStale ? "stale" : "linearizable" });
    const { counts, own } = await hall[random.pick(drawn) as "declared"](random.below(2000));
    expect(new Set(counts).size).toBe(1);
    expect(counts[0]).toBeGreaterThanOrEqual(isStale ? 0 : least);
    expect(own === counts[0] || isStale || drawn.includes("sometimes")).toBe(true);
  };
  const acts = [connect, sell, sell, sell, read, read, read, read, read, read];
  await callers.runAll(Array.from({ length: 100 }, () => [random.below(200), random.pick(acts)]));
  await callers.pass(300);
  expect(lastIndex(callers.deployment) - before).toBe(sales);
  for (const [state, ...messages] of pages) {
    const [first = 0] = (state!["state"] as Seen).counts;
    const later = Array.from({ length: acknowledged - first }, (_, at) => first + at + 1);
    expect(messages.map(({ message }) => message)).toEqual(later);
  }
});

test("a read that fails after an await fails alone, and large results all arrive", async () => {
  callers = new Callers(1, Hall);
  await callers.run(() => callers.get().sell());
  const before = lastIndex(callers.deployment);
  const names = ["throws", "large", "writes", "large", "waits", "large", "large"] as const;
  const outcomes = await callers.run(() => Promise.allSettled(names.map((name) => callers.get()[name]())));
  expect(outcomes.map((one) => (one.status === "rejected" ? String(one.reason) : one.value?.length))).toEqual([
    "RangeError: Sold out.",
    600_000,
    expect.stringContaining("read"),
    600_000,
    expect.stringContaining("can only await its own storage"),
    600_000,
    600_000,
  ]);
  expect((await callers.run(() => callers.get().declared())).counts).toEqual([1, 1, 1]);
  expect(lastIndex(callers.deployment)).toBe(before);
});

test.for([
  ["throws", "Sold out."],
  ["sell", "sell() is not among the class's reads."],
] as const)("the node logs why it refuses a connection with the state %s", async ([state, reason]) => {
  callers = new Callers(1, Hall);
  using log = vi.spyOn(console, "log");
  const frames: Record<string, unknown>[] = [];
  await callers.run(() => listen(state, frames));
  expect(frames).toEqual([{ type: "failed", reason: expect.stringContaining(reason) as unknown }]);
  const lines = log.mock.calls.map(String).filter((line) => line.includes("connection_refused"));
  expect(lines).toEqual([expect.stringContaining(reason)]);
});

test.for([
  ["a misspelt name", { reads: ["synk"] }, undefined, 'reads has "synk", which is not a method'],
  ["a hook", { reads: ["onCreate"] }, undefined, 'reads has "onCreate"'],
  ["a string", { reads: "sync" }, undefined, "reads must be an array"],
  ["a set", { reads: new Set(["sync"]) }, undefined, "reads must be an array"],
  ["a field", { reads: [] }, ["sync"], "static readonly reads"],
  ["a field that counts", {}, 0, "1"],
  ["a field with other data", {}, ["Emma"], "1"],
] as const)("reads as %s", async ([, statics, field, outcome]) => {
  class Slipped extends Hall {
    readonly reads = field;
  }
  callers = new Callers(1, Object.assign(Slipped, statics));
  const sell = async (): Promise<number> => await callers.get().sell();
  expect(await callers.run(() => sell().then(String, String))).toMatch(outcome === "1" ? /^1$/ : outcome);
});
