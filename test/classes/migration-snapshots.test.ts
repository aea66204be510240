/** Tests snapshots between nodes whose tables have different versions. */

import { expect, test } from "vitest";
import { DefinedSnapshots } from "../../src/node/snapshot/defined-snapshots.ts";
import { simpleConfiguration } from "../../src/raft/configuration.ts";
import { ClassMachine } from "../../src/classes/machine/class-machine.ts";
import type { CommittedCommand } from "../../src/node/state-machine.ts";
import { ClassNode, TestClass, write } from "./class-node.ts";

class Shop extends TestClass {
  create(): void {
    this.sql.exec("CREATE TABLE items (id TEXT PRIMARY KEY, old TEXT)");
    this.sql.exec("CREATE INDEX items_by_old ON items (old)");
  }

  override migrate(from: number): void {
    if (from === 1) this.sql.exec("CREATE TABLE orders (id TEXT PRIMARY KEY)");
    if (from !== 2) return;
    this.sql.exec("ALTER TABLE items ADD COLUMN note TEXT NOT NULL DEFAULT ''");
    this.sql.exec("DROP INDEX items_by_old");
    this.sql.exec("ALTER TABLE items DROP COLUMN old");
  }

  add(id: string): void {
    this.sql.exec("INSERT INTO items (id) VALUES (?)", id);
  }
}

/** A node with a row, in small pages. */
function nodeWithRows(version: number): ClassNode {
  const node = new ClassNode(new Shop(), { version });
  for (const id of ["b", "a", "c"]) node.apply(write("add", id));
  return node;
}

function transfer(from: ClassNode, to: ClassNode, open: "openCut" | "openBareCut" = "openCut"): void {
  const snapshot = { index: 7, term: 2, timeMs: 1000, configuration: simpleConfiguration(["n1", "n2"]) };
  const [sender, receiver] = [new DefinedSnapshots(from.sql), new DefinedSnapshots(to.sql)];
  if (open === "openBareCut") from.sql.exec("PRAGMA query_only = ON");
  sender[open]("cut", "n2", snapshot, from.machine.tables);
  receiver.beginStaging("cut", snapshot);
  for (let isOver = false; !isOver;) {
    const page = sender.readCut(100);
    // Another instance of the node.
    new DefinedSnapshots(to.sql).stage(page, 0);
    sender.advanceCut(0);
    isOver = page.done;
  }
  receiver.installStaging();
  from.sql.exec("PRAGMA query_only = OFF");
  sender.closeCut();
}

/** The same node with newer code. */
function deployed(node: ClassNode, version: number): ClassMachine {
  return new ClassMachine(node.sql, { ...node.object, version });
}

/** What the node proposes as the leader of members that all have code of this version. */
function proposed(machine: ClassMachine, command: Uint8Array, version: number): readonly CommittedCommand[] {
  const [entries = []] = machine.prepare([command], { index: 100, timeMs: 0, most: 8, rules: 5 + version });
  return entries.map((entry, at) => ({ index: 100 + at, term: 1, timeMs: 0, command: entry }));
}

function migration(machine: ClassMachine, version: number): readonly CommittedCommand[] {
  return proposed(machine, machine.timerCommand(), version);
}

function schemaOf({ sql }: ClassNode): unknown {
  return sql
    .exec("SELECT type, name, tbl_name FROM sqlite_schema WHERE name NOT GLOB 'raft_watch_on_*' ORDER BY name")
    .toArray();
}

test.each(["openCut", "openBareCut"] as const)(
  "a node that has missed migrations gets the tables of the others: %s",
  (open) => {
    const one = nodeWithRows(3);
    const late = nodeWithRows(1);
    deployed(late, 3);
    transfer(one, late, open);
    deployed(late, 3);
    expect(late.state).toEqual(one.state);
    expect(schemaOf(late)).toEqual(schemaOf(one));
  },
);

test.each([2, 3])(
  "a new node with the code of version %i gets the old tables, and migrates with the others",
  (version) => {
    const one = nodeWithRows(1);
    const fresh = new ClassNode(new Shop(), { version });
    transfer(one, fresh);
    const entries = migration(deployed(one, version), version);
    for (const node of [one, fresh]) deployed(node, version).apply(entries);
    expect(one.sql.exec("SELECT version FROM replicated_state").toArray()).toEqual([{ version }]);
    expect(fresh.state).toEqual(one.state);
    expect(schemaOf(fresh)).toEqual(schemaOf(one));
  },
);

test("the machine says before which commands it changes its tables", () => {
  const machine = deployed(nodeWithRows(1), 3);
  const current = deployed(nodeWithRows(1), 1);
  const commands = [migration(current, 1), migration(machine, 2), proposed(current, write("add", "d"), 1)];
  expect(commands.map((entries) => machine.changesTables(entries))).toEqual([false, true, false]);
});
