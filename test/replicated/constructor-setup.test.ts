/** Tests which statements of a constructor can wait for the first call. */

import { expect, test } from "vitest";
import { ConstructorSetup } from "../../src/replicated/constructor-setup.ts";
import { NodeSql } from "../support/node-sql.ts";

test.each([
  ["PRAGMA foreign_keys = ON", true],
  ["pragma foreign_keys(1); CREATE TABLE IF NOT EXISTS t (a)", true],
  ["PRAGMA foreign_keys = OFF", false],
  ["PRAGMA foreign_keys", false],
])("%s can wait: %s", (text, canWait) => expect(new ConstructorSetup().addStatement(text)).toBe(canWait));

test.each(["SELECT 1", "CREATE TABLE t (a)"])(
  "a column can be added before its table is created, after %s",
  (before) => {
    const [setup, sql] = [new ConstructorSetup(), new NodeSql()];
    sql.exec(before);
    setup.addStatement("ALTER TABLE T ADD b");
    setup.addStatement("CREATE TABLE IF NOT EXISTS t (a, b)");
    setup.runStatements(sql);
    expect(sql.exec("SELECT name FROM pragma_table_info('t')").toArray()).toEqual([{ name: "a" }, { name: "b" }]);
  },
);
