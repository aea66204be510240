/** Tests that a call which has met a refusal fails and writes nothing, and that correct code is not refused. */

import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { withCalmTiming } from "../../../../src/tools/local/calm-timing.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { Random } from "../../../simulation/core/random.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();
const miniflare = await startWorkers([
  {
    name: "app",
    entry: "test/runtime/e2e/replicated/refusals/worker.ts",
    compatibilityDate,
    compatibilityFlags,
    objects: {
      SUBJECT: "Subject",
      SETUP: "Setup",
      MISTYPED: "Mistyped",
      UNVERSIONED: "Unversioned",
      VERSIONED: "Versioned",
      LAZY: "Reminders",
      PREPARED: "PreparedReminders",
    },
    buckets: ["BUCKET"],
    // An earlier release let such a call succeed under this variable.
    variables: withCalmTiming({ RAFT_PROFILE: "laptop", RAFT_STRICT: false, RAFT_EFFECT_HOSTS: ["pay.invalid"] }),
  },
]);
afterAll(() => miniflare.dispose());
const url = await miniflare.unsafeGetDirectURL("app");

async function call(...body: unknown[]): Promise<unknown> {
  return await (await fetch(url, { method: "POST", body: JSON.stringify(body) })).json();
}

async function callWith(options: object, ...body: unknown[]): Promise<unknown> {
  const address = new URL(`?options=${encodeURIComponent(JSON.stringify(options))}`, url);
  return await (await fetch(address, { method: "POST", body: JSON.stringify(body) })).json();
}

const refused =
  "fetch savedFetch timer interval wait cache socket bookmark abort table column binding bindingValue object".split(
    " ",
  );
const correct =
  "nothing write storage ownError sqlError knownTable knownColumn instantTimer leftBinding keptBinding leftObject keptObject".split(
    " ",
  );
const manners = ["awaited", "dropped", "settled", "kept", "imported", "transaction"];

test("a call fails and writes nothing exactly if it has met a refusal, however that is swallowed", async () => {
  const random = new Random(1, "refusals");
  const wrong: string[] = [];
  for (const [at, deed] of [...refused, ...correct].entries()) {
    // Each deed gets half of the manners.
    for (const manner of manners.filter((_, place) => (at + place) % 2 === 0)) {
      const depth = [0, 1, 7, 200][Math.floor(random.next() * 4)];
      const name = `object${at % 2}`;
      const before = Number(await call("SUBJECT", name, "count"));
      const error = await call("SUBJECT", name, "run", deed, manner, depth);
      const written = Number(await call("SUBJECT", name, "count")) - before;
      const expected = refused.includes(deed) ? 0 : 1 + Number(deed === "write");
      if (written !== expected || (error === null) !== expected > 0) {
        wrong.push(`${deed}, ${manner} at depth ${depth}: ${written} rows, ${String(error)}`);
      }
    }
  }
  expect(wrong).toEqual([]);
});

test("a method that has never left work behind is refused when it first does", async () => {
  const wrong: string[] = [];
  for (const deed of refused) {
    // The node learns from these calls that the method needs no transaction that awaits.
    for (let at = 0; at < 2; at += 1) await call("SUBJECT", deed, "run", "nothing", "dropped", 0);
    const error = await call("SUBJECT", deed, "run", deed, "dropped", 3);
    if (error === null || (await call("SUBJECT", deed, "count")) !== 2) wrong.push(deed);
  }
  expect(wrong).toEqual([]);
});

test("a read that catches the refusal of its write fails", async () => {
  expect(await call("SUBJECT", "object0", "writeInRead")).toContain("reads");
});

test.each([
  ["dropped", expect.stringContaining('near "TABEL"')],
  ["kept", expect.stringContaining('near "TABEL"')],
  ["field", expect.stringContaining('To load fields, use "every-start"')],
  ["unawaited", 2],
  ["handled", 2],
])("a migration counts as done only if all its work has succeeded: %s", async (name, expected: unknown) => {
  expect([await call("SETUP", name, "tables"), await call("SETUP", name, "tables")]).toEqual([expected, expected]);
});

test.each(["LAZY", "PREPARED"])("the scheduler of agents is refused with the remedy: %s", async (binding) => {
  expect(await call(binding, "a", "add")).toContain("Use this.schedule(), or extend DurableObject");
});

test.each([0, 1, 5])("a helper that fails without being awaited undoes its call (after %i reads)", async (depth) => {
  expect(await call("SUBJECT", "forgetful", "forget", depth)).toContain("the helper has failed");
  expect(await call("SUBJECT", "forgetful", "count")).toBe(0);
});

const request = { fetch: "https://pay.invalid/", method: "POST" };

test.each([
  [{ ...request, header: {} }, "Unknown field `header`"],
  [{ ...request, headers: { a: null } }, "The header a"],
  [{ ...request, body: { cents: 1 } }, "JSON.stringify"],
  [{ ...request, secretHeaders: { authorization: "Bearer live" } }, "not the value"],
  [{ queue: "MISSING", message: 1 }, "no binding MISSING"],
  [{ object: "SUBJECT", name: "a", call: "count", arguments: [] }, "Unknown field `arguments`"],
])("the effect %j is refused before it is stored", async (effect, cause) => {
  const error = await call("SUBJECT", "promising", "promise", effect);
  expect(error).toContain(cause);
  expect(error).not.toContain("live");
  expect(await call("SUBJECT", "promising", "count")).toBe(0);
});

test.each([{ idempotencyKey: "k" }, { timeout: 5 }, { timeoutMs: "5" }, { consistency: "eventual" }])(
  "a stub with the options %j is refused",
  async (options) => {
    expect(await callWith(options, "SUBJECT", "optional", "note")).toContain(`\`${Object.keys(options)[0]}\``);
    expect(await call("SUBJECT", "optional", "count")).toBe(0);
  },
);

test("a repetition under a key may have the fields of its arguments in another order", async () => {
  const note = (value: unknown) => callWith({ key: "k" }, "SUBJECT", "keyed", "note", [value]);
  expect([await note({ a: 1, b: { c: 2, d: 3 } }), await note({ b: { d: 3, c: 2 }, a: 1 })]).toEqual([1, 1]);
  expect(await note({ a: 1, b: { c: 3, d: 2 } })).toContain("another call");
});

test("a mistyped hook, a missing binding and a missing time are named", async () => {
  expect(await call("MISTYPED", "a", "note")).toContain("Rename onMigration() to onMigrate()");
  expect(await call("MISSING", "a", "note")).toContain("takes the binding of a class");
  expect(await call("SUBJECT", "planning", "plan")).toContain("takes a valid Date");
});

test("onMigrate() needs a static version, which the class can inherit", async () => {
  expect(await call("UNVERSIONED", "a", "note")).toContain("Add `static readonly version = 2;`");
  expect(await call("VERSIONED", "a", "note")).toBe(2);
});

test("setAlarm() in a class without alarm() fails its call", async () => {
  expect(await call("SUBJECT", "sleeping", "wake")).toContain("needs a method alarm()");
  expect(await call("SUBJECT", "sleeping", "count")).toBe(0);
});
