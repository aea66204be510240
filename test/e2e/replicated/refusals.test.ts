/** Tests that a call which has met a refusal fails and writes nothing, and that correct code is not refused. */

import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../scripts/lib/deployment.ts";
import { withCalmTiming } from "../../../src/local/calm-timing.ts";
import { startWorkers } from "../../../src/local/local-worker.ts";
import { Random } from "../../sim/random.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();
const miniflare = await startWorkers([
  {
    name: "app",
    entry: "test/e2e/replicated/refusals/worker.ts",
    compatibilityDate,
    compatibilityFlags,
    objects: { SUBJECT: "Subject", SETUP: "Setup", LOCK: "Lock", LAZY: "Reminders", PREPARED: "PreparedReminders" },
    buckets: ["BUCKET"],
    // An earlier release let such a call succeed under this variable.
    variables: withCalmTiming({ RAFT_PROFILE: "laptop", RAFT_STRICT: false }),
  },
]);
afterAll(() => miniflare.dispose());
const url = await miniflare.unsafeGetDirectURL("app");

async function call(...body: unknown[]): Promise<unknown> {
  return await (await fetch(url, { method: "POST", body: JSON.stringify(body) })).json();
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

test("without setupRuns, a setup whose write has nothing to change yet fails the first call", async () => {
  expect(await call("LOCK", "a", "take")).toContain("static readonly setupRuns");
});

test.each(["LAZY", "PREPARED"])("the scheduler of agents is refused with the remedy: %s", async (binding) => {
  expect(await call(binding, "a", "add")).toContain("Use this.schedule(), or extend DurableObject");
});
