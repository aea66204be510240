/** Tests that a wrapped class can wait as a plain one does, and what is left of its calls after a fault, in the real runtime. */

import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import type { Step } from "../../workers/wrapped-classes.ts";
import type { Order } from "../../workers/wrapped-worker.ts";
import type { ObjectStatus } from "../../../../src/group/admin.ts";
import { unhurried } from "../../../harness/steady-timing.ts";
import { patience } from "../patience.ts";

type Remote = (action: string, ...steps: Step[]) => Promise<unknown>;

let miniflare: Awaited<ReturnType<typeof startWorkers>>;
let objects = 0;

beforeAll(async () => {
  miniflare = await startWorkers([
    {
      name: "app",
      entry: "test/runtime/workers/wrapped-worker.ts",
      objects: { PLAIN: "Plain", BASED: "Based" },
      services: { MAIL: { worker: "app", exportName: "Mail" } },
      // An election would interrupt the open calls, so a busy machine must not cause one.
      variables: { ...readDeployment().variables, ...unhurried },
      compatibilityDate: readDeployment().compatibilityDate,
    },
  ]);
});

afterAll(() => miniflare.dispose());

function objectOf(name: string, on: Order["on"] = "BASED"): Remote {
  return async (action, ...steps) => {
    const body = JSON.stringify({ on, name, action, steps });
    return await (await fetch(await miniflare.unsafeGetDirectURL("app"), { method: "POST", body })).json();
  };
}

const sql = (text: string): Step => ["sql", text];
const table = sql("CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, text)");
const note = (text: string): Step => sql(`INSERT INTO notes (text) VALUES ('${text}')`);
const notes = sql("SELECT group_concat(text, ' ') AS texts FROM notes");
const countNotes = sql("SELECT count(*) FROM notes");
const caught = (step: Step): Step => ["try", "", step];
const [nap, unseen]: [Step, Step] = [["sleep"], ["unseen"]];

/** `ask` waits for a service until the action `release`. */
async function create(on: Order["on"] = "BASED", prefix = "object") {
  objects += 1;
  const name = `${prefix}-${objects}`;
  const object = objectOf(name, on);
  await object("define", table);
  const asked = async (): Promise<number> => ((await object("mails")) as string[]).filter((one) => one === name).length;
  return {
    name,
    object,
    ask: ["ask", name] as Step,
    asked,
    untilAsked: async () => await expect.poll(asked, patience).toBe(1),
    texts: async () => ((await object("call", notes)) as [[{ texts: string | null }]])[0][0].texts,
  };
}

describe.for<[string, Step]>([
  ["no wait", ["text", "0"]],
  ["a timer", nap],
  ["a binding", ["awaitMail"]],
  ["an unseen wait", unseen],
  ["an unseen wait that is over before its turn", ["overdue"]],
])("after %s, a call equals that of a plain object", ([, wait]) => {
  const family = sql("CREATE TABLE a (id INTEGER PRIMARY KEY); CREATE TABLE b (id REFERENCES a)");
  const childFirst = ["PRAGMA defer_foreign_keys = ON", "INSERT INTO b VALUES (1)", "INSERT INTO a VALUES (1)"].map(
    sql,
  );
  const kept = (...steps: Step[]): Step => ["transaction", "", steps];
  const undone = (...steps: Step[]): Step => kept(...steps, ["throw"]);
  const stories: Step[][] = [
    [note("a"), wait, sql("SELECT last_insert_rowid(), changes()"), note("b"), ["count"], wait, ["count"], notes],
    [
      ["slowly", "SELECT * FROM notes", wait],
      ["put", "x", 1],
      ["slowly", "", wait],
    ],
    [wait, family, ...childFirst, wait, sql("SELECT * FROM b")],
    [wait, note("c"), caught(["transaction", "", [note("undone"), ["throw"]]]), note("d"), notes],
    [wait, ["transaction", "", [note("e"), ["increment"]]], caught(["undo", "DELETE FROM notes"]), notes],
    [wait, ["settled", "", [kept(note("1")), undone(note("2")), note("3"), kept(note("4"))]], notes],
    [wait, kept(note("5"), caught(undone(note("6"), kept(note("7")))), ["rollback", "", [note("8")]]), notes],
    [wait, caught(undone(sql("CREATE TABLE c (n); DROP TABLE notes"))), caught(sql("SELECT * FROM c")), notes],
    [wait, ["slowly", "SELECT * FROM notes", caught(undone(["increment"]))], ["list"]],
    [wait, ["blockAll", "", [note("f"), wait, note("g")]], ["sync"], note("h"), ["throw"]],
    [wait, ["setAlarm", "", 4_000_000_000_000], wait, ["getAlarm"], ["list"], notes],
    [wait, ["erase"], note("i"), wait, ["list"], ["getAlarm"], notes, ["visit"]],
  ];

  test("with cursors, pragmas, transactions, errors and deleteAll()", async () => {
    const [plain, wrapped] = [await create("PLAIN"), await create()];
    for (const [at, story] of stories.entries()) {
      const [action, steps] = [at % 2 === 0 ? "call" : "fetch", [["visit"] as Step, ...story]];
      expect([steps, await wrapped.object(action, ...steps)]).toEqual([steps, await plain.object(action, ...steps)]);
    }
  });

  test("when it aborts after deleteAll()", async () => {
    const { object, texts } = await create();
    await object("call", ["count"], note("old"), ["visit"]);
    expect(await object("call", wait, ["erase"], note("lost"), ["abort"])).toBe("Error: aborted");
    expect([await texts(), await object("call", ["list"], ["visit"])]).toEqual([null, [[], 1]]);
  });
});

test.for(["setTimeout", "scheduler"])(
  "a write commits during a loop whose waits with %s are always over",
  async (wait) => {
    const { name, object } = await create();
    const results = await object("call", note("a"), ["background", name, []], ["busyUntilMailed", name, wait]);
    expect(results).toEqual([[], null, true]);
  },
);

test("concurrent calls with mixed waits lose no increment", async () => {
  const { object } = await create();
  const waits: Step[] = [nap, unseen, ["overdue"], ["awaitMail"]];
  const call = (wait: Step): Promise<unknown> => object("call", ["loop", "3", [wait, ["loop", "20", [["increment"]]]]]);
  const outcomes = await Promise.all([...waits, ...waits, ...waits].map(call));
  expect(outcomes.filter((outcome) => !Array.isArray(outcome))).toEqual([]);
  expect(await object("call", ["list"])).toEqual([[["sum", 12 * 3 * 20]]]);
});

test.for<[string, Step[], unknown[]]>([
  ["only changes a field", [["visit"]], [1]],
  ["waits", [["visit"], nap, ["count"]], [1, null, 1]],
])("the repetition of a call that %s does not run it again", async ([, steps, value]) => {
  const { object } = await create();
  await object("call", notes);
  expect(await object("twice", ...steps)).toEqual({ kind: "returned", value });
  expect(await object("call", ["visit"])).toEqual([2]);
});

test("alarms that come due among many calls do not cost the instance", async () => {
  const { object, name } = await create();
  await objectOf(`${name} alarm`)("define", ["alarmIn", "12"]);
  await object("call", ["alarmIn", "0"]);
  const visits = Array.from({ length: 20 }, (): Step => ["loop", "1", [["visit"], ["count"]]]);
  await Promise.all(Array.from({ length: 8 }, () => object("together", ...visits)));
  await objectOf(`${name} alarm`)("define");
  expect(await object("call", ["visit"])).toEqual([161]);
});

test.for([nap, unseen])("a turn that writes too much after %s is undone, and earlier turns stay", async (wait) => {
  const { object, texts } = await create();
  const large: Step = ["repeat", "12", [sql("INSERT INTO notes (text) VALUES (randomblob(1000000))")]];
  expect(await object("call", nap, note("kept"), wait, note("lost"), large)).toMatch(/Divide \w+ work/);
  expect(await texts()).toBe("kept");
});

test("a timer and the code behind an unawaited binding store their writes", async () => {
  const { object, texts } = await create();
  await object("call", ["background", "job", [note("sent"), ["timer", "", [note("later")]]]]);
  await expect.poll(texts, patience).toBe("sent later");
});

test("calls wait in their order for a constructor that awaits a service", async () => {
  const { object, ask, untilAsked, texts } = await create();
  await object("define", ask, table);
  const calls = object("together", note("a"), note("b"), note("c"));
  await untilAsked();
  await object("release");
  await calls;
  expect(await texts()).toBe("a b c");
});

test("the next call of an ordered stub does not wait for a long poll", async () => {
  const { object, ask, texts } = await create();
  const calls = object("together", ask, note("next"));
  await expect.poll(texts, patience).toBe("next");
  await object("release");
  await calls;
});

describe("code that resumes unseen", () => {
  test.for<[string, Step, Step, unknown]>([
    ["inserts", ["repeat", "2000", [note("x")]], countNotes, [{ "count(*)": 2001 }]],
    ["unawaited puts", ["repeat", "2000", [["count"]]], ["list"], [["count", 2000]]],
    ["awaited reads and writes", ["loop", "2000", [["increment"]]], ["list"], [["sum", 2000]]],
  ])("makes 2,000 %s, and writes fewer than ten rows for each", async ([, loop, read, expected]) => {
    const { object, name, texts } = await create();
    // A lazy turn can't pause while a transaction is open, so the wait lasts until the first turn has committed.
    const call = object("call", note("first"), ["unseenUntil", name], loop);
    await expect.poll(texts, patience).toBe("first");
    await object("release");
    await call;
    // SQLite's count includes the rows that were undone.
    const [[{ rows }]] = (await object("call", sql("SELECT total_changes() AS rows"))) as [[{ rows: number }]];
    expect(rows).toBeLessThan(10 * 2000);
    expect(await object("call", read)).toEqual([expected]);
  });

  test("has its writes on a majority when its call returns", async () => {
    const { object, texts } = await create();
    await object("call", unseen, note("a"), unseen, note("b"));
    await object("loseLeader");
    expect(await texts()).toBe("a b");
  });

  test("loses its whole turn, and no earlier one, if a queued write fails", async () => {
    const { object, texts } = await create();
    const clash = caught(sql("INSERT INTO notes VALUES (1, 'clash')"));
    const error = await object("call", nap, note("kept"), unseen, ["repeat", "50", [note("x")]], clash);
    expect(error).toMatch(/UNIQUE constraint.*scheduler\.wait\(0\)/);
    expect(await texts()).toBe("kept");
  });

  test("is refused during blockConcurrencyWhile() of another call, which goes on", async () => {
    const { object, name, ask, untilAsked, texts } = await create();
    const intruder = object("call", note("first"), ["unseenUntil", `${name} go`], caught(note("intruder")));
    await expect.poll(texts, patience).toBe("first");
    const blocker = object("call", ["blockAll", "", [note("in"), ask, note("out")]]);
    await untilAsked();
    await objectOf(`${name} go`)("release");
    expect(await intruder).toContain("during blockConcurrencyWhile() of another call");
    await object("release");
    await blocker;
    expect(await texts()).toBe("first in out");
  });
});

test("a refusal or an unsendable result fails only its own call, in each kind of turn", async () => {
  const { object, name, ask, asked, untilAsked, texts } = await create();
  const waiting = object("call", ask, note("spared"));
  await untilAsked();
  const refused: [Step[], string][] = [
    [[["transaction", "", [note("half"), ask, note("whole")]]], "can only await the storage"],
    [[["text", "34000000"]], "more than 33554432 bytes"],
    [[["symbol"]], "returned"],
    [[caught(["bookmark"])], "$admin.export()"],
    [[caught(sql("INSERT OR ROLLBACK INTO notes VALUES (9, 9)")), caught(note("regardless"))], "Use ABORT"],
  ];
  for (const before of [[], [nap], [unseen]]) {
    for (const [steps, error] of refused) expect(await object("call", ...before, ...steps)).toContain(error);
  }
  await object("release");
  expect([await waiting, await texts(), await asked()]).toEqual([[name, []], "spared", 1]);
});

describe("a call that waits for a service", () => {
  test.for<[string, string, Step[], string]>([
    ["its leader is lost", "loseLeader", [], "asked"],
    ["another call aborts", "call", [nap, ["abort"]], "asked"],
    ["a backup is restored", "restore", [], "restored"],
    ["an object moves in", "move", [], "moved"],
  ])("is interrupted when %s, and never runs again", async ([, action, steps, expected]) => {
    const { object, name, ask, asked, untilAsked, texts } = await create("BASED", "moving");
    if (action === "restore") await objectOf("backup")("call", table, note("restored"));
    if (action === "move") await objectOf(name, "PLAIN")("call", note("moved"));
    const call = object("call", ...(action === "move" ? [] : [note("asked")]), ask, note("answered"));
    await untilAsked();
    await object(action, ...steps);
    expect(await call).toContain(action === "call" ? "aborted" : "was interrupted");
    await object("release");
    expect([await texts(), await asked()]).toEqual([expected, 1]);
  });

  test("goes on after deleteAll() of another call", async () => {
    const { object, ask, untilAsked, texts } = await create();
    const call = object("call", note("asked"), ask, note("answered"));
    await untilAsked();
    await object("call", ["erase"]);
    await object("release");
    await call;
    expect(await texts()).toBe("answered");
  });

  test("gets its result from the log if the final response is lost", async () => {
    const { object } = await create();
    await object("loseResults");
    expect(await object("call", ["count"], nap, ["count"])).toEqual([1, null, 2]);
  });
});

describe("a streamed response", () => {
  test("ends with an error when its leader is lost, and all that it has shown is kept", async () => {
    const { object, ask, untilAsked } = await create();
    const events = object("events", ["count"], nap, ["count"], ["sync"], ask, ["count"]);
    await untilAsked();
    await object("loseLeader");
    expect(String(await events)).toContain("was interrupted");
    expect(await object("call", ["list"])).toEqual([[["count", 2]]]);
  });

  test("can have more than 1 MiB", async () => {
    const { object } = await create();
    const lines = await object("events", ...Array.from({ length: 6 }, (): Step => ["text", "500000"]), nap, ["count"]);
    expect((lines as string[]).map(({ length }) => length)).toEqual([...Array<number>(6).fill(500_000), 9, 1, 0]);
  });

  test("is cancelled when its caller leaves", async () => {
    const { object, name } = await create("BASED", "leave");
    await object("events", ["name"], ...Array.from({ length: 3000 }, () => nap));
    await expect.poll(() => object("mails"), patience).toContain(`${name} has no reader`);
  });
});

describe("an alarm that waits", () => {
  test("is not started again meanwhile, and the next alarm follows it", async () => {
    const { object, name, ask, untilAsked, texts } = await create();
    await objectOf(`${name} alarm`)("define", note("rung"), ask, note("done"));
    await object("call", ["setAlarm", "", Date.now()]);
    await untilAsked();
    // Its first retry is due by then.
    await sleep(2200);
    await object("call", ["setAlarm", "", Date.now()], nap, nap);
    expect(await texts()).toBe("rung");
    await object("release");
    await expect.poll(texts, patience).toBe("rung done rung done");
    expect(await object("call", ["getAlarm"])).toEqual([null]);
  });

  test("runs again when its leader is lost", async () => {
    const { object, name, ask, untilAsked, texts } = await create();
    await objectOf(`${name} alarm`)("define", note("rung"), ask, note("done"));
    await object("call", ["setAlarm", "", Date.now()]);
    await untilAsked();
    await object("loseLeader");
    await object("release");
    await expect.poll(texts, patience).toBe("rung rung done");
  });
});

describe("a call that stores nothing", () => {
  // A change of leader adds entries, and a long burst on a busy machine can meet one. So test/simulation/world counts 1,000 calls.
  test("adds no entry in 100 calls, keeps the fields, and leaves the database as it is", async () => {
    const { object } = await create();
    const lastIndex = async (): Promise<number> => {
      const { nodes } = (await object("status")) as ObjectStatus;
      return Math.max(...nodes.map((node) => node.status?.log.lastIndex ?? 0));
    };
    await object("call", note("a"));
    const [size, index] = [await object("call", ["size"]), await lastIndex()];
    const visits = Array.from({ length: 8 }, (): Step => ["visit"]);
    await Promise.all(Array.from({ length: 10 }, () => object("together", ...visits, notes, ["text", "200000"])));
    expect(index).toBeGreaterThan(0);
    expect([await object("call", ["size"]), await lastIndex()]).toEqual([size, index]);
    expect(await object("call", ["visit"])).toEqual([81]);
  });

  test("gets no result from a leader without a majority", async () => {
    const { object } = await create();
    await object("call", note("a"));
    await object("cutOffFollowers");
    expect(await object("hasty", notes)).toMatch(/^\w*Error/);
    await object("heal");
  });
});

describe("idFromString", () => {
  test("finds a named object by the text that the object or its caller has taken from the id", async () => {
    const [inside] = (await objectOf("Zoë's room")("call", ["id"], ["count"])) as [string];
    const outside = (await objectOf("unused")("idText")) as string;
    // The index takes an id in the background.
    await expect.poll(() => objectOf(inside)("byId", ["name"], ["count"]), patience).toEqual(["Zoë's room", 2]);
    await expect.poll(() => objectOf(outside.toUpperCase())("byId", ["id"]), patience).toEqual([outside]);
  });

  test("refuses a text that is not the id of an object", async () => {
    expect(await objectOf("lobby")("byId", ["count"])).toContain("64 hexadecimal digits");
    expect(await objectOf("a".repeat(64))("byId", ["count"])).toContain("No replicated object is known");
  });
});
