/** Tests which statements of a constructor can wait for the first call. */

import { expect, test } from "vitest";
import { ConstructorSetup } from "../../../src/replicated/instance/constructor-setup.ts";
import { NodeSql } from "../../support/node-sql.ts";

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

test.each([
  ["read", "caught the refusal"],
  ["read create callback", "caught the refusal"],
  ["read alterOther", "caught the refusal"],
  ["create read alter", "none"],
  ["create callback", "none"],
])("the mistake of a constructor with the steps %s: %s", (names, mistake) => {
  const setup = new ConstructorSetup();
  const steps = {
    read: () => setup.refusedRead('SELECT b FROM "T"'),
    create: () => setup.addStatement("CREATE TABLE IF NOT EXISTS t (a)"),
    alter: () => setup.addStatement("ALTER TABLE t ADD b"),
    alterOther: () => setup.addStatement("ALTER TABLE other ADD b"),
    callback: () => setup.addCallback(() => undefined),
  };
  for (const name of names.split(" ")) steps[name as keyof typeof steps]();
  expect(setup.mistake?.message ?? "none").toContain(mistake);
});
