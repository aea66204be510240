/** Tests the guards that a later turn of a wrapped class shares with a command, in virtual time. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { type Replica, replicate } from "../../../src/index.ts";
import { outsideRuns } from "../../../src/classes/sandbox/late-code.ts";
import { callLibrary } from "../../../src/classes/caller/stub.ts";
import { importMethod } from "../../../src/classes/transfer/table-import.ts";
import { Random } from "../../simulation/core/random.ts";
import { StoredObject } from "../../simulation/system/object.ts";
import type { Actor } from "../../simulation/system/timeline.ts";
import { TraceHash } from "../../simulation/system/trace-hash.ts";
import { Application, nodes } from "./application.ts";

const definition = "CREATE TABLE IF NOT EXISTS notes (text)";
let deployment: Application;
let hasQuota = true;
/** The node that has last ended a wait. */
let leader: StoredObject;
let leaderActor: Actor;

/** What the last instance would do in a listener, by the part of its `ctx` that it uses. */
let listeners: Readonly<Record<string, () => unknown>>;

class Notes {
  private readonly ctx: DurableObjectState;
  private readonly sql: SqlStorage;

  constructor(ctx: DurableObjectState) {
    this.ctx = ctx;
    this.sql = ctx.storage.sql;
    this.sql.exec(definition);
  }

  /** Ignores errors, as some libraries do. Returns the time after its wait. */
  async add(isUnseen: boolean, delayMs = 100): Promise<number> {
    const wait = (): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, delayMs));
    await (isUnseen ? outsideRuns(wait) : wait());
    leader = deployment.object(deployment.timeline.current.name.split("#")[0]!);
    leaderActor = deployment.timeline.current;
    leader.isOverQuota = !hasQuota;
    try {
      this.sql.exec("INSERT INTO notes VALUES ('late')");
    } catch {
      // The call must fail all the same.
    }
    return Date.now();
  }

  async alternate(isUnseen: boolean): Promise<void> {
    await this.add(isUnseen);
    while (Number(this.sql.exec("SELECT count(*) AS n FROM notes").one()["n"]) < 700) {
      this.sql.exec("INSERT INTO notes VALUES (1)");
    }
  }

  addLater(delayMs: number): void {
    void this.add(false, delayMs);
  }

  /** Returns or throws the count after a wait. */
  async report(way: "result" | "error" | "abort"): Promise<string> {
    await new Promise((resolve) => setTimeout(resolve, 500));
    const text = `${this.count()} notes`;
    if (way === "abort") this.ctx.abort(text);
    if (way === "error") throw new Error(text);
    return text;
  }

  /** Streams the count after a wait. */
  fetch(): Response {
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      controller.enqueue(new TextEncoder().encode(await this.report("result")));
      controller.close();
    };
    return new Response(new ReadableStream({ pull }));
  }

  async listen(): Promise<void> {
    const [{ ctx, sql }, { storage }] = [this, this.ctx];
    const [entries, insert] = [storage.kv.list()[Symbol.iterator](), "INSERT INTO notes VALUES ('listener')"];
    const ended = await storage.transaction((open) => Promise.resolve(open));
    listeners = {
      sql: () => sql.exec(insert),
      kv: () => storage.kv.put("key", 1),
      put: () => storage.put("key", 1),
      setAlarm: () => storage.setAlarm(Date.now() + 1e9),
      transaction: () => storage.transaction(() => Promise.resolve(sql.exec(insert))),
      transactionSync: () => storage.transactionSync(() => sql.exec(insert)),
      block: () => ctx.blockConcurrencyWhile(() => Promise.resolve(sql.exec(insert))),
      deleteAll: () => storage.deleteAll(),
      list: () => entries.next(),
      endedTransaction: () => ended.put("key", 1),
      abort: () => ctx.abort("late"),
    };
  }

  /** Calls a listener within this instance's call, as an emitter in a module would. */
  async emit(name: string): Promise<void> {
    await listeners[name]?.();
  }

  count(): number {
    return this.sql.exec("SELECT * FROM notes").toArray().length;
  }
}

class Wrapped extends replicate(Notes) {}

beforeEach(() => {
  deployment = new Application(1, new TraceHash(), { nodeClass: Wrapped });
  hasQuota = true;
});

afterEach(() => {
  deployment.close();
  vi.restoreAllMocks();
});

const all = (): StoredObject[] => nodes.map((id) => deployment.object(`a/${id}`));

/** Returns the result, or the text of the error. */
async function call(work: (stub: Replica<Notes>) => Promise<unknown>): Promise<unknown> {
  const [{ timeline }, { actor, objects }] = [deployment, deployment.isolate(new Random(1, "caller"))];
  const outcomes: unknown[] = [];
  const start = async (): Promise<unknown> => outcomes.push(await work(objects.get("a") as never).catch(String));
  timeline.after(0, actor, () => void start());
  await timeline.run(timeline.nowMs + 600_000, () => outcomes.length > 0);
  return outcomes[0];
}

describe.for([false, true])("with an unseen wait: %s", (isUnseen) => {
  test("a later turn can't write to a table that is being moved here", async () => {
    const schema = [{ type: "table", name: "notes", tbl_name: "notes", sql: definition }];
    const begin = { copy: 1, source: "plain", step: 0, tables: ["notes"], schema };
    expect(await call((stub) => callLibrary(stub, importMethod, [begin]))).toBe(1);
    expect(await call((stub) => stub.add(isUnseen))).toContain("notes is being moved here");
    expect(await call((stub) => stub.count())).toBe(0);
  });

  test("a failure of the storage ends the node, even if the class catches it", async () => {
    await call((stub) => stub.count());
    hasQuota = false;
    const crash = vi.spyOn(StoredObject.prototype, "crash");
    expect(await call((stub) => stub.add(isUnseen))).toContain("was interrupted");
    expect(crash.mock.contexts).toContain(leader);
    leader.isOverQuota = false;
    await deployment.timeline.run(deployment.timeline.nowMs + 60_000, () => false);
    expect(await call((stub) => stub.count())).toBe(0);
  });
});

test("the time of a later turn does not go back on a leader whose clock is behind", async () => {
  for (const node of all()) node.skewMs = 60_000;
  const beforeMs = await call((stub) => stub.add(false));
  for (const node of all()) Object.assign(node, { skewMs: 0 }).crash();
  expect(await call((stub) => stub.add(false))).toBeGreaterThanOrEqual(beforeMs as number);
});

test("a call and a timer outlast minutes in which their group is idle", async () => {
  expect(await call((stub) => stub.add(false, 120_000))).toBeTypeOf("number");
  await call((stub) => stub.addLater(120_000));
  await deployment.timeline.run(deployment.timeline.nowMs + 125_000, () => false);
  expect(await call((stub) => stub.count())).toBe(2);
});

test("a long loop of reads and writes is refused after an unseen wait, and runs after a known one", async () => {
  expect(await call((stub) => stub.alternate(true))).toContain("await scheduler.wait(0)");
  expect(await call((stub) => stub.count())).toBe(0);
  await call((stub) => stub.alternate(false));
  expect(await call((stub) => stub.count())).toBe(700);
});

test("a deletion interrupts a call that waits, and the next object of that name has none of its rows", async () => {
  const error = await call(async (stub) => {
    const waiting = stub.add(true, 3000).catch(String);
    await new Promise((resolve) => setTimeout(resolve, 2000));
    await stub.$admin.delete();
    await stub.$admin.create();
    return await waiting;
  });
  expect([error, await call((stub) => stub.count())]).toEqual([expect.stringContaining("was interrupted"), 0]);
});

test.for(["result", "error", "abort", "body"] as const)(
  "the %s of a call that has waited at a deposed leader does not show its outdated rows",
  async (way) => {
    const report = (): Promise<unknown> =>
      call(async (stub) => (way === "body" ? (await stub.fetch("http://notes/")).text() : stub.report(way)));
    await call((stub) => stub.add(false));
    expect(await report()).toMatch(/1 notes$/);
    await call((stub) => stub.add(false));
    const [{ timeline, network }, { name }] = [deployment, leader];
    // The open connection of the call stays.
    timeline.after(100, timeline.self, () => {
      for (const other of ["worker1", "worker2", ...all().map((node) => node.name)]) network.cut(other, name, false);
      for (const node of all()) network.cut(name, node.name, true);
      const { actor, objects } = deployment.isolate(new Random(1, "caller"));
      timeline.after(0, actor, () => void (objects.get("a") as unknown as Replica<Notes>).add(false, 1));
    });
    expect(await report()).toContain("was interrupted");
    expect(await call((stub) => stub.count())).toBe(3);
  },
);

describe("code without an async context", () => {
  /** Returns "done", or the text of the error. */
  async function fire(name: string): Promise<string | undefined> {
    const [{ timeline }, outcomes] = [deployment, [] as string[]];
    const run = async (): Promise<unknown> => await listeners[name]?.();
    timeline.after(0, leaderActor, () =>
      outsideRuns(
        () =>
          void run()
            .then(() => "done", String)
            .then((one) => outcomes.push(one)),
      ),
    );
    await timeline.run(timeline.nowMs + 1000, () => false);
    return outcomes[0];
  }

  beforeEach(async () => {
    await call((stub) => stub.add(false));
    await call((stub) => stub.listen());
  });

  test("uses the storage while its instance lives", async () => {
    for (const name of ["sql", "kv", "put", "setAlarm", "transaction", "transactionSync", "block"]) {
      expect([name, await fire(name)]).toEqual([name, "done"]);
    }
    expect(await call((stub) => stub.count())).toBe(5);
  });

  test("reaches no later instance, even if that one calls it", async () => {
    await call((stub) => stub.report("abort"));
    await call((stub) => stub.count());
    for (const name of Object.keys(listeners)) {
      const error = name === "abort" ? "Error: late" : "Error: 1 notes";
      expect([name, await fire(name), await call((stub) => stub.emit(name))]).toEqual([name, error, error]);
    }
    expect(await call((stub) => stub.count())).toBe(1);
  });
});
