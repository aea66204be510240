/** Tests that methods do with their tables what they do in a plain object, on all nodes. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import { definitions, type Habits, habits } from "./habits.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { HABITS, GATE } = env as unknown as {
  readonly HABITS: DurableObjectNamespace<Habits>;
  readonly GATE: DurableObjectNamespace;
};

afterEach(() => reset());

function rowsOf({ sql }: DurableObjectStorage): unknown {
  const items = "SELECT id, name, quote(value) AS value FROM items";
  return [items, "SELECT * FROM tags ORDER BY name"].map((select) => sql.exec(select).toArray());
}

test.each(Object.keys(habits))("methods %s", async (habit) => {
  // A plain object that has left memory survives the reset, so each case has its own.
  const [plain, expected] = await runInDurableObject(GATE.getByName(habit), (_, { storage }) => {
    for (const definition of definitions) storage.sql.exec(definition);
    const { sql } = storage;
    const result = habits[habit]?.({ sql, transactionSync: (work) => storage.transactionSync(work) });
    return [result, rowsOf(storage)] as const;
  });
  const replicated = replicas(HABITS).get("h1");
  expect(await replicated.run(habit)).toEqual(plain);
  for (const node of ["n1", "n2", "n3"]) {
    const rows = (): Promise<unknown> =>
      runInDurableObject(HABITS.getByName(`h1/${node}`), (_, { storage }) => rowsOf(storage));
    await expect.poll(rows).toEqual(expected);
  }
});

test("a class can put a wrapper in the place of sql", async () => {
  const replicated = replicas(HABITS).get("h4");
  expect(await replicated.wrapSql()).toEqual(["SELECT 1"]);
});

test("no method ends its node", async () => {
  const replicated = replicas(HABITS).get("h3");
  await expect(replicated.abort()).rejects.toThrow("ctx.abort() can't be used in a replicated call");
});
