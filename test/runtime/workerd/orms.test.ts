/** Tests replicated classes with the libraries and the SQL that people use, in the real runtime. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { drizzle } from "drizzle-orm/durable-sqlite";
import { migrate } from "drizzle-orm/durable-sqlite/migrator";
import { afterEach, expect, test } from "vitest";
import { replicas } from "../../../src/classes/caller/replicas.ts";
import { exactRows } from "../../classes/copies.ts";
import { drawStatement, ordinarySchema } from "../../classes/ordinary-sql.ts";
import { Random } from "../../simulation/core/random.ts";
import { type Kept, LAB, lab } from "./lab.ts";
import { rowsOf } from "./node-rows.ts";
import type { Ported, Unawaiting, WithDrizzle, WithFetch, WithKysely } from "./orms.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { DRIZZLE, KYSELY, FETCHING, GATE } = env as unknown as {
  readonly DRIZZLE: DurableObjectNamespace<WithDrizzle>;
  readonly KYSELY: DurableObjectNamespace<WithKysely>;
  readonly FETCHING: DurableObjectNamespace<WithFetch>;
  readonly GATE: DurableObjectNamespace;
};

afterEach(() => reset());

test("Drizzle runs with its migrator", async () => {
  const object = replicas(DRIZZLE).get("d");
  expect(await object.insertAndList({ name: "Ann", age: 30 })).toEqual([{ id: 1, name: "Ann", age: 30 }]);
  await expect(object.insertAndList({ name: "ANN", age: 1 })).rejects.toThrow("UNIQUE");
  expect(await object.rename(1, "Bo")).toEqual({ id: 1, name: "Bo", age: 30 });
  const tables = (await rowsOf(DRIZZLE, "d")).map((row) => row.split(":")[0]);
  expect(tables).toEqual(["__drizzle_migrations", "__drizzle_migrations", "sqlite_sequence", "users"]);
});

test("Kysely runs with its migrator, and calls that await neither interleave nor half happen", async () => {
  const object = replicas(KYSELY).get("k");
  expect(await object.names()).toEqual([]);
  const counts = await Promise.all(Array.from({ length: 12 }, (_, at) => object.add(`a${at}`, `b${at}`)));
  expect(counts.toSorted((one, other) => one - other)).toEqual(Array.from({ length: 12 }, (_, at) => 2 * at + 2));
  await expect(object.add("new", "a0")).rejects.toThrow("UNIQUE");
  expect(await object.names()).toHaveLength(24);
  expect((await rowsOf(KYSELY, "k")).filter((row) => row.startsWith("pets"))).toHaveLength(24);
});

test("a method that runs Drizzle's migrator fails with the refusal that the migrator hides", async () => {
  const journal = { entries: [{ idx: 0, when: 1, tag: "m0", breakpoints: true }] };
  const migrations = { journal, migrations: { m0000: "CREATE TABLE t (a)" } };
  const call = lab("late migrator", "").wait(({ storage }) => migrate(drizzle(storage), migrations));
  await expect(call).rejects.toThrow(/Rollback, after .*onCreate\(\).*blockConcurrencyWhile\(\)/);
});

test("each call names the refusal if a method ignores its failed migrator, and notes that it has run", async () => {
  const object = lab("ignored migrator", "");
  const migrated = new WeakSet();
  const query = ({ object: instance, sql }: Kept): unknown => {
    try {
      if (!migrated.has(instance)) sql.exec("CREATE TABLE t (a)");
    } catch {
      migrated.add(instance);
    }
    return sql.exec("SELECT * FROM t").toArray();
  };
  await expect(object.run(query)).rejects.toThrow(/no such table.*, after .*onCreate\(\)/);
  await expect(object.run(query)).rejects.toThrow(/no such table.*, after .*onCreate\(\)/);
});

test.each(["QUEUEING", "UNAWAITING"])("a write that only a library starts is kept: %s", async (binding) => {
  const namespace = Reflect.get(env, binding) as DurableObjectNamespace<Unawaiting>;
  const object = replicas(namespace).get("u");
  await Promise.all(["a", "b"].map((name) => object.add(name)));
  await object.add("c");
  expect(await rowsOf(namespace, "u")).toHaveLength(3);
});

test("all nodes have what a plain object has after the same random SQL", async () => {
  const random = new Random(1);
  const statements = Array.from({ length: 300 }, () => drawStatement((count) => random.below(count)));
  const run = (sql: SqlStorage, some: readonly string[]): readonly string[] =>
    some.map((statement) => {
      try {
        return String(sql.exec(statement).rowsWritten > 0);
      } catch (error) {
        return String(error);
      }
    });
  const [outcomes, rows] = await runInDurableObject(GATE.getByName("plain"), (_, { storage: { sql } }) => {
    for (const statement of ordinarySchema) sql.exec(statement);
    return [run(sql, statements), exactRows(sql)];
  });
  const object = lab("random", ordinarySchema.join(";"));
  const found: unknown[] = [];
  for (let at = 0; at < statements.length; at += 20) {
    found.push(await object.run(({ sql }) => run(sql, statements.slice(at, at + 20))));
  }
  expect(found.flat()).toEqual(outcomes);
  expect(await rowsOf(LAB, "random")).toEqual(rows);
  expect(rows.length).toBeGreaterThan(20);
});

test("a method that is in the way of the node is named by the first call", async () => {
  await expect(replicas(FETCHING).get("f").hello()).rejects.toThrow("Leave out fetch() in WithFetch");
});

test("a constructor can add columns, read and write", async () => {
  const objects = replicas(Reflect.get(env, "PORTED") as DurableObjectNamespace<Ported>);
  const names = ["alters", "seeds", "loads", "fills", "starts", "asks", "backfills"];
  const outcomes = [];
  for (const name of names) outcomes.push(await objects.get(name).add().catch(String));
  expect(outcomes).toEqual(names.map((name) => (name === "seeds" ? { a: 1 } : { a: 1, b: 5 })));
});
