/** Draws a state machine as a newcomer might write it: its tables, its slips and its migrations. */

import { allTables, exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { CommittedCommand, StateMachine } from "../../../../src/node/state-machine.ts";
import type { Random } from "../../core/random.ts";
import { decode, encode } from "./scene.ts";

/** `?` in a statement is the command's value: its `id`, or what its `source` returns. */
export interface Command {
  readonly id: number;
  readonly statements: readonly string[];
  readonly source?: keyof typeof sources;
  /** Whether `apply` lets the error of a statement escape. */
  readonly isCareless?: boolean;
  /** Whether it leaves the rows of its statements unread. */
  readonly isHasty?: boolean;
}

/** A row of the table `journal`, in which each command records itself. */
export interface Line {
  readonly position: number;
  readonly id: number;
  readonly index: number;
  readonly rules: number;
  readonly value: number | string;
}

export interface Result {
  readonly index: number;
  /** For each statement, its rows or "failed". Missing in a result that can be predicted. */
  readonly rows?: readonly unknown[];
}

interface Trait {
  /** Runs at each start. */
  readonly schema?: readonly string[];
  /** Runs at each start of the second version of the code. No result depends on it. */
  readonly laterSchema?: readonly string[];
  readonly commands?: readonly Omit<Command, "id">[];
}

const sources = {
  now: () => Date.now(),
  date: () => new Date().toISOString(),
  elapsed: () => performance.now(),
  random: () => Math.random(),
  uuid: () => crypto.randomUUID(),
};

const each = (...statements: string[]) => statements.map((statement) => ({ statements: [statement] }));
const table = (definition: string): string => `CREATE TABLE IF NOT EXISTS ${definition}`;

export const traits = {
  "rows without a key": {
    schema: [table("bag (item, count)")],
    laterSchema: ["CREATE INDEX IF NOT EXISTS bag_items ON bag (item)"],
    commands: each(
      "INSERT INTO bag VALUES (? % 4, 0) RETURNING rowid",
      "UPDATE bag SET count = count + 1 WHERE item = ? % 4",
      "DELETE FROM bag WHERE item = ? % 7",
    ),
  },
  "unusual columns": {
    schema: [
      table("pairs (a TEXT, b INTEGER, twice AS (2 * b), PRIMARY KEY (a, b DESC)) WITHOUT ROWID"),
      table("tickets (id INTEGER PRIMARY KEY AUTOINCREMENT, holder INTEGER UNIQUE) STRICT"),
    ],
    commands: each(
      "INSERT INTO pairs VALUES ('größe', ? % 5) RETURNING twice",
      "INSERT INTO tickets (holder) VALUES (? % 5) RETURNING id",
      "DELETE FROM tickets WHERE holder <> ? % 5",
    ),
  },
  "a caught error of a type": {
    schema: [table("typed (amount INTEGER) STRICT")],
    commands: each("INSERT INTO typed VALUES ('no number ' || ?)", "INSERT INTO typed VALUES (? % 9)"),
  },
  "foreign keys and triggers": {
    schema: [
      table("users (id INTEGER PRIMARY KEY)"),
      table("orders (id INTEGER PRIMARY KEY, user REFERENCES users ON DELETE CASCADE)"),
      table("audit (what)"),
      "CREATE TRIGGER IF NOT EXISTS audits AFTER DELETE ON orders BEGIN INSERT INTO audit VALUES (old.id); END",
    ],
    commands: [
      { statements: ["INSERT OR IGNORE INTO users VALUES (? % 3)", "INSERT INTO orders (user) VALUES (? % 3)"] },
      ...each("INSERT INTO orders (user) VALUES (? % 4) RETURNING id", "DELETE FROM users WHERE id = ? % 3"),
    ],
  },
  "virtual tables": {
    schema: [
      "CREATE VIRTUAL TABLE IF NOT EXISTS notes USING fts5(body)",
      "CREATE VIRTUAL TABLE IF NOT EXISTS places USING rtree(id, low, high)",
    ],
    commands: each(
      "INSERT INTO notes VALUES ('word' || CAST(? % 3 AS INTEGER))",
      "SELECT count(*), ? FROM notes WHERE notes MATCH 'word1'",
      "INSERT INTO places VALUES (?, 1, 2)",
    ),
  },
  "a table that is not listed": {
    schema: [table("forgotten (id)")],
    commands: each("INSERT INTO forgotten VALUES (?)"),
  },
  "no list of tables": {},
  "migrations by commands": {
    schema: [table("wide (id)")],
    commands: [
      { statements: [table("late (id)"), "INSERT INTO late VALUES (?)"] },
      { statements: ["ALTER TABLE wide ADD COLUMN note DEFAULT 'none'", "INSERT INTO wide VALUES (?, 'some')"] },
      ...each("INSERT INTO wide (id) VALUES (?)", "ALTER TABLE late RENAME TO later", "DROP TABLE later"),
    ],
  },
  "a start that throws": {},
  "time and chance": {
    schema: [table("draws (value)")],
    commands: (["now", "date", "elapsed", "random", "uuid"] as const).map((source) => ({
      source,
      statements: ["INSERT INTO draws VALUES (?)"],
    })),
  },
  "shared buffers": {},
  "a query that writes": {},
  "commands that throw": {
    schema: [table("seats (seat INTEGER PRIMARY KEY, guest NOT NULL)")],
    commands: [
      { isCareless: true, statements: ["DELETE FROM seats WHERE seat = 0", "INSERT INTO seats VALUES (?, NULL)"] },
      { isCareless: true, statements: ["INSERT INTO seats VALUES (? % 3, 'ada')"] },
    ],
  },
  "rows that are not read": {
    schema: [table("unread (id)")],
    commands: [{ isHasty: true, statements: ["INSERT INTO unread VALUES (?), (0) RETURNING id"] }],
  },
  /** It has no `exactlyOnce`, and gets plain commands. */
  "predicted results": {},
} satisfies Record<string, Trait>;

export type TraitName = keyof typeof traits;

/** One version of the code. */
export interface Version {
  readonly isLater: boolean;
  readonly rules: number;
  /** Whether its start throws, in the middle of a migration. */
  readonly isBroken?: boolean;
}

const commonSchema = [
  table('journal (position INTEGER PRIMARY KEY, id, "index", rules, value)'),
  table("ballast (id INTEGER PRIMARY KEY, text)"),
];

/** Runs a command in any database. Throws if the command is careless and a statement fails. */
export function run(sql: Sql, command: Command, { index, rules, value }: Omit<Line, "position" | "id">): Result {
  const { id, statements, isCareless, isHasty } = command;
  sql.exec('INSERT INTO journal (id, "index", rules, value) VALUES (?, ?, ?, ?)', id, index, rules, value);
  const rows = statements.map((statement) => {
    try {
      const cursor = sql.exec(statement, ...(statement.includes("?") ? [value] : []));
      return isHasty === true ? [] : cursor.toArray().map(Object.values);
    } catch (error) {
      if (isCareless === true) throw error;
      return "failed";
    }
  });
  return rows.length === 0 ? { index } : { index, rows };
}

export class DrawnMachine {
  readonly names: readonly TraitName[];
  private readonly traits: readonly Trait[];

  constructor(names: readonly TraitName[]) {
    this.names = names;
    this.traits = names.map((name) => traits[name]);
  }

  has(name: TraitName): boolean {
    return this.names.includes(name);
  }

  get isWrapped(): boolean {
    return !this.has("predicted results");
  }

  drawCommand(random: Random): Omit<Command, "id"> {
    return random.pick([{ statements: [] }, ...this.traits.flatMap(({ commands = [] }) => commands)]);
  }

  createTables(sql: Sql): void {
    for (const statement of [...commonSchema, ...this.traits.flatMap(({ schema = [] }) => schema)]) sql.exec(statement);
  }

  create(sql: Sql, { isLater, rules, isBroken }: Version): StateMachine {
    this.createTables(sql);
    if (isLater) for (const statement of this.traits.flatMap((one) => one.laterSchema ?? [])) sql.exec(statement);
    if (isBroken === true) {
      sql.exec("ALTER TABLE journal RENAME TO half_migrated");
      throw new Error("the migration is broken");
    }
    const scratch = new Uint8Array(100_000);
    const reused = (text: string) => scratch.subarray(0, new TextEncoder().encodeInto(text, scratch).written);
    const json = (value: unknown) => (this.has("shared buffers") ? reused : encode)(JSON.stringify(value));
    const apply = ({ command: bytes, index, rules: used = 0 }: CommittedCommand): Uint8Array => {
      const command = JSON.parse(decode(bytes)) as Command;
      if (this.has("shared buffers")) bytes.fill(0);
      const value = command.source === undefined ? command.id : sources[command.source]();
      return json(run(sql, command, { index, rules: used, value }));
    };
    const listed = allTables(sql).filter((name) => name !== "forgotten");
    const machine = {
      ...(!this.has("no list of tables") && { tables: listed }),
      rules,
      knownRules: 7,
      maxHoldMs: 2000,
      apply: (commands: readonly CommittedCommand[]) => commands.map(apply),
      query: (query: Uint8Array) => json(sql.exec(decode(query)).toArray()),
      predictResult: ({ command, index }: CommittedCommand) =>
        (JSON.parse(decode(command)) as Command).statements.length === 0 ? encode(JSON.stringify({ index })) : null,
    } as StateMachine;
    return this.isWrapped ? exactlyOnce(sql, machine) : machine;
  }
}
