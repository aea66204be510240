/** Compares the SQL of a state machine with that of a plain object: the same rows and errors, or a refusal, and no restart. */

import { runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { groupTarget } from "../../../src/group/base/target.ts";
import { type ApiError, ClusterClient } from "../../../src/index.ts";
import { MachineGuard } from "../../../src/machines/guard/machine-guard.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";
import { Random } from "../../simulation/core/random.ts";
import { contents, drawConflict, drawScript, rebuild, runScript, schema, type Script } from "./drawn-sql.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { bytes, text } from "./test-group.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const { SINK } = env as unknown as { SINK: DurableObjectNamespace };
const scriptOf = (...texts: readonly string[]): Script => ({ steps: texts.map((one) => [one]) });
const failed = (reason: string): unknown => ({ failed: expect.stringContaining(reason) as string });

async function machine(start: readonly string[]) {
  faults.startSql = start;
  const [group, cluster] = [new NumberGroup(), new ClusterClient()];
  const target = groupTarget(group.env, group.name, 20_000);
  await group.converged();
  const outcome = (call: Promise<{ body: Uint8Array }>): Promise<unknown> =>
    call.then(
      ({ body }) => JSON.parse(text(body)) as unknown,
      (error: unknown) => ({ failed: `${(error as ApiError).code} ${String(error)}` }),
    );
  const encode = (script: Script): Uint8Array => bytes(`script ${JSON.stringify(script)}`);
  return {
    group,
    restarts: () => group.ids.reduce((sum, id) => sum + (faults.starts.get(group.object(id)) ?? 0) - 1, 0),
    apply: (script: Script) => outcome(cluster.propose(target, encode(script), true)),
    query: (script: Script) => outcome(cluster.query(target, encode(script))),
    batch: async (scripts: readonly Script[]) =>
      (await cluster.proposeAll(target, scripts.map(encode), true)).answers.map((one) =>
        one instanceof Error ? { failed: one.message } : (JSON.parse(text(one.body)) as unknown),
      ),
  };
}

/** Runs a script as one call of a plain object, which is undone if it throws, and whose cursors and pragmas end with it. */
async function inPlain(name: string, script: Script): Promise<{ rows: unknown } | { error: string }> {
  let error: string | undefined;
  try {
    return await runInDurableObject(SINK.getByName(name), async (_, { storage }) => {
      const cursors: { close?(): void }[] = [];
      const exec = (statement: string): never => {
        try {
          return cursors[cursors.push(storage.sql.exec(statement) as object) - 1] as never;
        } catch (error_) {
          try {
            storage.transactionSync(() => undefined);
          } catch {
            error ??= (error_ as Error).message;
          }
          throw error_;
        }
      };
      // SQLite ignores this one within a transaction.
      const off = rebuild[0]!;
      if (script.steps[0]?.[0].startsWith(off) === true) storage.sql.exec(off);
      try {
        const rows = storage.transactionSync(() => runScript({ exec }, script));
        return { rows: JSON.parse(JSON.stringify(rows)) as unknown };
      } catch (error_) {
        return { error: (error ??= (error_ as Error).message) };
      } finally {
        for (const cursor of cursors) cursor.close?.();
        await storage.sync();
        storage.sql.exec("PRAGMA foreign_keys = ON; PRAGMA case_sensitive_like = OFF; PRAGMA defer_foreign_keys = OFF");
      }
    });
  } catch {
    // The object has been reset, by a rollback or by a deferred key at its commit.
    return { error: error ?? "FOREIGN KEY constraint failed" };
  }
}

test.each([0, 1, 2, 3])("drawn SQL has the rows and errors of a plain object, or is refused: seed %i", async (seed) => {
  const [random, name] = [new Random(seed), `twin ${seed}`];
  const { group, apply, batch, query, restarts } = await machine(schema);
  await inPlain(name, scriptOf(...schema));
  let refusals = 0;
  for (let round = 0; round < 35; round += 1) {
    const script = round < 30 ? drawScript(random) : drawConflict(random);
    await query({ steps: [["SELECT * FROM audit", "first"]] });
    const outcome = await apply(script);
    const isRefused = JSON.stringify(outcome).includes("PRAGMA foreign_keys = OFF can't");
    const twin = isRefused ? { error: "command_failed" } : await inPlain(name, script);
    expect([script, outcome]).toEqual([script, "rows" in twin ? twin.rows : failed(twin.error)]);
    refusals += Number(isRefused);
    expect([script, { rows: await query(contents) }]).toEqual([script, await inPlain(name, contents)]);
  }
  const reading = scriptOf("PRAGMA foreign_keys", "SELECT 'a' LIKE 'A' AS same");
  const setting = scriptOf("PRAGMA foreign_keys = OFF; PRAGMA case_sensitive_like = ON");
  expect((await batch([setting, reading]))[1]).toEqual(await apply(reading));
  await group.converged();
  expect([restarts(), refusals < 5]).toEqual([0, true]);
});

test("a start that rebuilds a table keeps its children, and only its other pragmas last", async () => {
  const rows = "INSERT OR IGNORE INTO chats VALUES (1, 0); INSERT INTO lines VALUES (1); INSERT INTO pins VALUES (1)";
  const { group, apply, query } = await machine(schema);
  await apply(scriptOf(rows));
  faults.startSql = ["SELECT * FROM sqlite_schema", "PRAGMA case_sensitive_like = ON", rebuild.join(";")];
  for (const id of group.ids) await group.abort(id);
  const children = scriptOf("SELECT chat FROM lines UNION ALL SELECT chat FROM pins", "SELECT 'a' LIKE 'A' AS same");
  expect(await query(children)).toMatchObject([
    [[{ chat: 1 }, { chat: 1 }], null],
    [[{ same: 0 }], null],
  ]);
  await apply(scriptOf("PRAGMA case_sensitive_like = OFF; DELETE FROM chats"));
  expect(await query(children)).toMatchObject([
    [[{ chat: null }], null],
    [[{ same: 0 }], null],
  ]);
});

test("a stored trigger that raises ROLLBACK fails one command, and the triggers keep their order", async () => {
  const { group, apply, query, restarts } = await machine([]);
  await inPlain("stored", scriptOf(...schema));
  for (const id of group.ids) {
    await runInDurableObject(group.stub(id), (_, { storage }) => void storage.sql.exec(schema.join(";")));
    await group.abort(id);
  }
  await group.converged();
  const before = restarts();
  for (const count of [2, 3]) {
    const script = { ...scriptOf(`INSERT INTO orders VALUES (${count})`), catches: true };
    const twin = await inPlain("stored", script);
    expect(await apply(script)).toEqual("rows" in twin ? twin.rows : failed(twin.error));
  }
  expect([{ rows: await query(contents) }, restarts()]).toEqual([await inPlain("stored", contents), before]);
});

test("an allocation above SQLite's limit fails one call, and ends an instance only where SQLite ends the transaction", async () => {
  const counting = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 18000)";
  const list = (from: string): string => `${counting} SELECT jsonb_group_array(printf('%.1000c', 'x')) FROM n, ${from}`;
  const { group, apply, batch, query, restarts } = await machine(["CREATE TABLE IF NOT EXISTS one (v)"]);
  await apply(scriptOf("INSERT INTO one VALUES (1)", `CREATE VIEW large AS ${list("one")}`));
  for (const call of [query, apply]) expect(await call(scriptOf(list("one")))).toEqual(failed("SQLITE_NOMEM"));
  expect(await apply({ ...scriptOf(list("one")), catches: true })).toEqual(failed("SQLITE_NOMEM"));
  await group.converged();
  expect(restarts()).toBe(0);
  const inBatch = async (script: Script) => (await batch([scriptOf("SELECT 1"), script, scriptOf("SELECT 2")]))[1];
  for (const [at, call] of [query, apply, inBatch].entries()) {
    const before = restarts();
    expect(await call(scriptOf(`SELECT ${at}, * FROM large`))).toEqual(failed("SQLITE_NOMEM"));
    expect(await apply(scriptOf("SELECT v FROM one"))).toEqual([[[{ v: 1 }], null]]);
    await group.converged();
    // A node that meets the command in a batch learns which one it is only at its second restart.
    expect(restarts() - before).toBeLessThanOrEqual((call === query ? 1 : 2) * group.ids.length);
  }
});

test("appends to a full row end each instance at most once, and fail even if they are caught", async () => {
  const { group, apply, restarts } = await machine(["CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, text)"]);
  const append = "UPDATE notes SET text = text || text WHERE id = 1;";
  await apply(scriptOf("INSERT INTO notes VALUES (1, hex(zeroblob(2500000)))"));
  for (let count = 0; count < 6; count += 1) {
    const script = { ...scriptOf(`SELECT ${count}`, append), catches: count % 2 === 0 };
    expect(await apply(script)).toEqual(failed("SQLITE_TOOBIG"));
  }
  expect(await apply(scriptOf("UPDATE notes SET text = 'a'", append, "SELECT text FROM notes"))).toEqual([
    [[], null],
    [[], null],
    [[{ text: "aa" }], null],
  ]);
  await group.converged();
  expect(restarts()).toBeLessThanOrEqual(group.ids.length);
});

test("a read in steps keeps its cursor between them, also beside a DROP", async () => {
  await runInDurableObject(SINK.getByName("steps"), (_, { storage }) => {
    const guard = new MachineGuard(storage, () => {});
    const create = (sql: Sql): StateMachine => ({
      apply: () => [bytes(String(sql.exec("DROP TABLE other").rowsWritten))],
      query: (query) => query,
      *queryInSteps() {
        const values: unknown[] = [];
        for (const { v } of sql.exec("SELECT v FROM t")) yield values.push(v);
        return bytes(values.join());
      },
    });
    storage.sql.exec("CREATE TABLE t (v); CREATE TABLE other (v); INSERT INTO t VALUES (1), (2), (3)");
    const hosted = guard.create(guard.over(storage.sql), create, { aheadMs: 0, isRead: false });
    const steps = hosted.queryInSteps!(bytes(""), 0);
    steps.next();
    hosted.query(bytes(""), 0);
    steps.next();
    hosted.apply([{ index: 1, term: 1, timeMs: 0, command: bytes("") }]);
    expect([steps.next().done, steps.next().value]).toEqual([false, bytes("1,2,3")]);
  });
});
