/**
 * Draws stories in which `PRAGMA foreign_keys` follows uses of the storage that may or may not have written.
 *
 * After an uncommitted write, a wrapped class obeys a pragma that a plain object ignores, as the manual says. So `ON` only begins a
 * turn, and `OFF` ends one.
 */

import type { Random } from "../../../../simulation/core/random.ts";

export const tables = `CREATE TABLE IF NOT EXISTS users (id INTEGER PRIMARY KEY AUTOINCREMENT, name);
  CREATE TABLE IF NOT EXISTS posts (user REFERENCES users ON DELETE CASCADE)`;
const [on, off] = ["PRAGMA foreign_keys = ON", "PRAGMA foreign_keys = OFF"] as const;
const uses = [
  "put",
  "refused put",
  "empty put",
  "get",
  "delete",
  "setAlarm",
  "refused setAlarm",
  "deleteAlarm",
  "interval",
  "SELECT * FROM users",
  "INSERT INTO users (name) VALUES ('a')",
  "INSERT INTO users (id) VALUES ('no number')",
  "INSERT INTO missing VALUES (1)",
  "DELETE FROM users WHERE 0",
  "ALTER TABLE users ADD COLUMN name",
] as const;
const waits = ["timer", "sync", "unseen wait"] as const;

export type Step = typeof tables | typeof on | typeof off | (typeof uses | typeof waits)[number];

export interface Call {
  readonly kind: "call" | "waiting call" | "timer" | "restart";
  readonly steps: readonly Step[];
}

export interface Story {
  readonly construction: readonly Step[];
  readonly calls: readonly Call[];
}

export function drawStory(random: Random, length: number): Story {
  const drawUses = (): Step[] => Array.from({ length: random.pick([0, 1, 1, 1, 2]) }, () => random.pick(uses));
  const drawTurn = (): Step[] => [
    ...(random.chance(0.8) ? [on] : []),
    ...drawUses(),
    ...(random.chance(0.8) ? [off] : []),
  ];
  const drawCall = (): Call => {
    const kind = random.pick([
      "call",
      "call",
      "call",
      "waiting call",
      "waiting call",
      "timer",
      "timer",
      "restart",
    ] as const);
    if (kind === "restart") return { kind, steps: [] };
    return { kind, steps: random.chance(0.5) ? drawTurn() : [...drawTurn(), random.pick(waits), ...drawTurn()] };
  };
  const start = [...drawUses(), off];
  const construction = random.pick<Step[]>([[...start, tables], [...start, tables], [tables, ...start], [tables]]);
  return { construction, calls: Array.from({ length }, drawCall) };
}
