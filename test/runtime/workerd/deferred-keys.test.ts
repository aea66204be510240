/** Tests the check of deferred foreign keys on the platform's SQLite, which alone counts the rows that a statement reads. */

import { runInDurableObject } from "cloudflare:test";
import { expect, test } from "vitest";
import { GuardedSql } from "../../../src/machines/guard/guarded-sql.ts";
import { Random } from "../../simulation/core/random.ts";
import { NumberGroup } from "./number-node.ts";

const schema = `CREATE TABLE p (id INTEGER PRIMARY KEY, v);
  CREATE TABLE c (id REFERENCES p DEFERRABLE INITIALLY DEFERRED, v);
  CREATE TABLE strict (id REFERENCES p ON DELETE CASCADE)`;
const forms = [
  "INSERT OR IGNORE INTO p (id) VALUES (N)",
  "INSERT INTO c (id) VALUES (N)",
  "UPDATE c SET id = N WHERE id = N",
  "PRAGMA defer_foreign_keys = ON; INSERT INTO strict VALUES (N)",
  ...["p", "c"].flatMap((table) => [`DELETE FROM ${table} WHERE id = N`, `UPDATE ${table} SET v = N`]),
];

test("a command fails exactly if it leaves an orphan, and only then is a child table searched", async () => {
  await runInDurableObject(new NumberGroup().stub("n1"), (_, { storage }) => {
    let searches = 0;
    const exec = (text: string, ...values: unknown[]): unknown => {
      if (text.includes("foreign_key_check")) searches += 1;
      return storage.sql.exec(text, ...values);
    };
    const sql = { exec } as SqlStorage;
    const transactionSync = storage.transactionSync.bind(storage);
    const guarded = new GuardedSql({ storage: { sql, transactionSync }, refusedWrite() {}, requireSingle() {} });
    guarded.rights = { mayWrite: true, isRepeated: true };
    sql.exec(schema);
    guarded.open(guarded.connection.over(sql));
    const failures = Array.from({ length: 300 }, (__, seed) => new Random(seed)).filter((random) => {
      const draw = (): string => random.pick(forms).replaceAll(/\bN\b/g, () => String(random.below(4)));
      const texts = Array.from({ length: 1 + random.below(4) }, draw);
      let [hasOrphan, error] = [false, ""];
      searches = 0;
      try {
        transactionSync(() => {
          for (const text of texts) guarded.sql.exec(text);
          hasOrphan = storage.sql.exec("PRAGMA foreign_key_check").toArray().length > 0;
          guarded.endCommand();
        });
      } catch (error_) {
        error = String(error_);
        guarded.open(guarded.connection.over(sql));
      }
      guarded.finish();
      const defers = storage.sql.exec("PRAGMA defer_foreign_keys").one()["defer_foreign_keys"];
      const outcome = [error.includes("FOREIGN KEY constraint failed in"), error !== "", searches > 0, defers];
      expect([texts, ...outcome]).toEqual([texts, hasOrphan, hasOrphan, hasOrphan, 0]);
      return hasOrphan;
    });
    expect(failures.length).toBeGreaterThan(30);
    expect(failures.length).toBeLessThan(270);
  });
});
