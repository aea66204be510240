/** Tests the guards that a later turn of a wrapped class shares with a command, in virtual time. */

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { type Replica, replicate } from "../../../src/index.ts";
import { outsideRuns } from "../../../src/replicated/sandbox/late-code.ts";
import { importMethod } from "../../../src/replicated/transfer/table-import.ts";
import { Random } from "../../sim/random.ts";
import { StoredObject } from "../../system/object.ts";
import { TraceHash } from "../../system/trace-hash.ts";
import { Application, nodes } from "./application.ts";

const definition = "CREATE TABLE IF NOT EXISTS notes (text)";
let deployment: Application;
let hasQuota = true;
/** The node that has last ended a wait. */
let leader: StoredObject;

class Notes {
  private readonly sql: SqlStorage;

  constructor(ctx: DurableObjectState) {
    this.sql = ctx.storage.sql;
    this.sql.exec(definition);
  }

  /** Ignores errors, as some libraries do. Returns the time after its wait. */
  async add(isUnseen: boolean, delayMs = 100): Promise<number> {
    const wait = (): Promise<unknown> => new Promise((resolve) => setTimeout(resolve, delayMs));
    await (isUnseen ? outsideRuns(wait) : wait());
    leader = deployment.object(deployment.timeline.current.name.split("#")[0]!);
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
    expect(await call((stub) => (Reflect.get(stub, importMethod) as (step: object) => Promise<number>)(begin))).toBe(1);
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

test("a successor with an earlier format has the rows of later turns, and refuses to wait", async () => {
  await call((stub) => stub.add(false));
  for (const node of all().filter((one) => one !== leader)) {
    Object.assign(Reflect.get(node, "env") as object, { RAFT_FORMAT: "0.4" });
    node.crash();
  }
  deployment.timeline.after(500, deployment.timeline.self, () => leader.suspend());
  expect(await call((stub) => stub.add(false, 1000))).toContain("was interrupted");
  expect(await call((stub) => stub.add(false))).toContain('RAFT_FORMAT to "0.5"');
  expect(await call((stub) => stub.count())).toBe(1);
});
