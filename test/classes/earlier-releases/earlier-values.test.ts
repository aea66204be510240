/** Tests how the values that a constructor has put under 75fb1e0 reach all nodes. */

import { expect, test } from "vitest";
import { keepEarlierValues } from "../../../src/classes/earlier-releases/earlier-values.ts";
import { ClassNode, TestClass, write } from "../class-node.ts";
import { bySnapshot } from "../copies.ts";

class Journaled extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE t (id INTEGER PRIMARY KEY)");
  }

  override migrate(from: number): void {
    const { values } = this.scope.parts;
    values.put([[`seen from ${from}`, values.get("journal") ?? null]]);
    values.delete("journal");
  }

  nothing(): void {}

  increment(key: string): void {
    const { values } = this.scope.parts;
    values.put([[key, Number(values.get(key)) + 1]]);
  }

  remove(key: string): void {
    this.scope.parts.values.delete(key);
  }
}

function deploy(version: number, earlierValues: Record<string, unknown>, { sql } = new ClassNode(new Journaled())) {
  return Object.assign(new ClassNode(new Journaled(), { version, sql, earlierValues }), { index: 10 * version });
}

const valuesOf = (node: ClassNode) => Object.fromEntries(node.machine.parts.values.list({}));

test("the next migration gives all nodes the leader's values, once", () => {
  const [leader, other] = [deploy(2, { journal: 7 }), deploy(2, {})];
  leader.apply(write("nothing"), {}, [other]);
  const later = deploy(3, { journal: 7 }, leader);
  later.apply(write("nothing"), {}, [deploy(3, {}, other)]);
  expect(valuesOf(other)).toEqual({ "seen from 1": 7, "seen from 2": null });
  expect(later.state).toEqual(other.state);
});

test.each([
  ["is new", {}],
  ["has missed the migrator", { journal: 6, stale: true }],
])("a leader that %s migrates with the values of its snapshot", (_, own) => {
  const sender = deploy(2, { journal: 7 });
  const leader = deploy(2, own, bySnapshot(sender, new Journaled(), undefined, deploy(2, own)));
  leader.apply(write("nothing"), {}, [sender]);
  expect(valuesOf(sender)).toEqual({ "seen from 1": 7 });
  expect(leader.state).toEqual(sender.state);
});

test("values that have changed after a return to 75fb1e0 replace those that were kept", () => {
  const copy = bySnapshot(deploy(2, { journal: 7 }), new Journaled(), undefined, deploy(2, { journal: 6 }));
  const leader = deploy(2, { journal: 8 }, copy);
  leader.apply(write("nothing"));
  expect(valuesOf(leader)).toEqual({ "seen from 1": 8 });
});

test("no start leaves the platform's list of values open", () => {
  const node = deploy(2, { journal: 7 });
  let open = 0;
  function* earlierValues(): Iterable<[string, unknown]> {
    open += 1;
    yield ["journal", 7];
    open -= 1;
  }
  keepEarlierValues(node.sql, { ...node.object, earlierValues });
  node.apply(write("nothing"));
  keepEarlierValues(node.sql, { ...node.object, earlierValues });
  expect(open).toBe(0);
});

test.each([
  ["increment", { count: 2 }],
  ["remove", {}],
])("a call of %s before the migration sees the values, and its change lasts", (method, left) => {
  const own = { count: 1, journal: 7 };
  const [leader, other] = [deploy(1, own), deploy(1, { ...own, count: 5 })];
  expect(valuesOf(leader)).toEqual(own);
  leader.apply(write(method, "count"), {}, [other]);
  deploy(2, own, other).apply(write("nothing"), {}, [deploy(2, own, leader)]);
  expect(valuesOf(leader)).toEqual({ ...left, "seen from 1": 7 });
  expect(leader.state).toEqual(other.state);
});

test("nodes that have drawn different values are not in dispute", () => {
  const [first, ...rest] = [{ id: 1 }, { id: 2 }, {}].map((own) => deploy(1, own).machine.digest("", 1000));
  expect(rest).toEqual([first, first]);
});

test("a value that can't be copied is reported, and the others are kept", () => {
  const leader = deploy(2, { boxed: new Object(1), journal: 7 });
  leader.apply(write("nothing"));
  expect(leader.failures).toEqual([expect.stringContaining('"boxed"')]);
  expect(valuesOf(leader)).toEqual({ "seen from 1": 7 });
});
