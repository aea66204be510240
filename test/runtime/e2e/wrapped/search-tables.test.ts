/** Tests that an FTS5 table with its own rows does in a wrapped class what it does in the plain one, in the real runtime. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { drawSearchWrite, searchMigrations, searchQueries, searchSchema } from "../../../classes/search-sql.ts";
import { Random } from "../../../simulation/core/random.ts";
import type { Step } from "../../workers/wrapped-classes.ts";
import type { Order } from "../../workers/wrapped-worker.ts";

let miniflare: Awaited<ReturnType<typeof startWorkers>>;

beforeAll(async () => {
  miniflare = await startWorkers([
    {
      name: "app",
      entry: "test/runtime/workers/wrapped-worker.ts",
      objects: { PLAIN: "Plain", BASED: "Based" },
      // An unintended election would interrupt a call that waits. A node that was cut off needs a snapshot.
      variables: {
        RAFT_PROFILE: "world",
        RAFT_LOG: { keepEntries: 3, maxEntries: 6 },
      },
      compatibilityDate: readDeployment().compatibilityDate,
    },
  ]);
});

afterAll(() => miniflare.dispose());

/** FTS5 names no column when it refuses a rowid, so such errors are shortened. */
async function order(on: Order["on"], name: string, action: string, steps: readonly Step[] = []): Promise<unknown> {
  const body = JSON.stringify({ on, name, action, steps });
  const response = await fetch(await miniflare.unsafeGetDirectURL("app"), { method: "POST", body });
  return JSON.parse((await response.text()).replaceAll(/"[^"]*constraint failed[^"]*"/g, '"refused"'));
}

const running = (statements: readonly string[]): Step[] => statements.map((statement) => ["sql", statement]);
const queries = running(searchQueries);
const writes = (random: Random, length: number): Step[] =>
  Array.from({ length }, () => ["try", "", ["sql", drawSearchWrite(random)]]);

async function expectSame(name: string, steps: readonly Step[]): Promise<void> {
  const expected = await order("PLAIN", name, "call", [...steps, ...queries]);
  expect(expected).toBeInstanceOf(Array);
  expect(await order("BASED", name, "call", [...steps, ...queries])).toEqual(expected);
}

test("searches find the same rows after migrations, lost leaders and deleteAll()", async () => {
  const random = new Random(1);
  await expectSame("lost", running(searchSchema));
  for (const migration of Object.values(searchMigrations)) {
    // Earlier versions of SQLite ignore `content_rowid` without `content`. That of workerd 1.20261229 refuses it, also in a plain object.
    await expectSame("lost", running(migration.map((one) => one.replace(", content_rowid = id", ""))));
    for (let call = 0; call < 8; call += 1) await expectSame("lost", writes(random, 4));
    await order("BASED", "lost", "loseLeader");
    await expectSame("lost", []);
  }
  await expectSame("lost", [["erase"], ...running(searchSchema)]);
  expect(await order("BASED", "lost", "call", running(["SELECT title FROM docs('fox')"]))).toEqual([
    [{ title: "first" }],
  ]);
});

test("the table is created, written and searched in the later turns of a call", async () => {
  const random = new Random(3);
  const steps = [
    ...running([searchSchema.join(";")]),
    ...writes(random, 20),
    ...running(searchMigrations["renamed twice"]),
  ];
  await expectSame(
    "waiting",
    steps.flatMap((step): Step[] => [["sleep"], step]),
  );
  await order("BASED", "waiting", "loseLeader");
  expect(await order("BASED", "waiting", "call", queries)).toEqual(await order("PLAIN", "waiting", "call", queries));
});

test("a move and a restore bring the table, its rows and the triggers that write to it", async () => {
  const random = new Random(2);
  const [before, after] = [
    [...running(searchSchema), ...writes(random, 20)],
    [...queries, ...writes(random, 40), ...queries],
  ];
  for (const name of ["staying", "moving in"]) await order("PLAIN", name, "call", before);
  await order("BASED", "whole copy", "call", running(searchSchema));
  for (const action of ["move", "copy"]) expect(await order("BASED", "moving in", action)).toBeNull();
  const expected = (await order("PLAIN", "staying", "call", after)) as readonly unknown[][];
  expect(expected[1]?.length).toBeGreaterThan(1);
  for (const name of ["moving in", "whole copy", "streamed copy"]) {
    expect(await order("BASED", name, "call", after)).toEqual(expected);
    expect(await order("BASED", name, "call", queries)).toEqual(expected.slice(-2));
  }
});
