/** Random methods: short programs over random tables, which can throw, and ask for later methods and effects. */

import type { Random } from "../../simulation/core/random.ts";
import { drawStatement } from "../ordinary-sql.ts";

export const tables = ["red", "green"] as const;
export type Table = (typeof tables)[number];

export type Step =
  | { readonly do: "put"; readonly table: Table; readonly key: number; readonly value: number }
  | { readonly do: "add"; readonly table: Table; readonly key: number; readonly value: number }
  | { readonly do: "delete"; readonly table: Table; readonly key: number }
  /** Inserts the row twice, which fails the second time, or the first, and goes on. */
  | { readonly do: "clash"; readonly table: Table; readonly key: number; readonly value: number }
  /** Writes the row in a transaction of its own, and undoes it. */
  | { readonly do: "undo"; readonly table: Table; readonly key: number; readonly value: number }
  /** Writes more than one entry of the log can hold. */
  | { readonly do: "fill" }
  /** Runs statements over tables with all that SQLite offers, and adds to the result which of them have failed. */
  | { readonly do: "sql"; readonly statements: readonly string[] }
  /** Adds the row to the result. */
  | { readonly do: "read"; readonly table: Table; readonly key: number }
  /** Stores what differs on each node without the replicated world: the time, chance, and what SQLite knows of earlier calls. */
  | { readonly do: "draw" }
  | { readonly do: "throw" }
  | { readonly do: "schedule"; readonly inMs: number; readonly program: Program }
  /** Asks a service, whose answer runs the program. */
  | { readonly do: "ask"; readonly program: Program }
  /** Runs the program in another object, and notes its answer. */
  | { readonly do: "tell"; readonly object: string; readonly program: Program };

export interface Program {
  /** No other program has this name. */
  readonly name: string;
  readonly steps: readonly Step[];
}

const plain = [
  "put",
  "add",
  "add",
  "delete",
  "clash",
  "undo",
  "read",
  "read",
  "read",
  "draw",
  "sql",
  "sql",
  "sql",
  "sql",
] as const;
const later = ["throw", "schedule", "schedule", "ask", "ask", "tell"] as const;

/** Draws a program, whose later parts are less deep. */
export function drawProgram(random: Random, name: string, other: string, depth = 2): Program {
  const count = 1 + random.below(5);
  const steps = Array.from({ length: count }, (_, position): Step => {
    const table = random.pick(tables);
    const key = random.below(4);
    const value = random.below(10);
    const inner = (object: string): Program => drawProgram(random, `${name}.${position}`, object, depth - 1);
    if (random.chance(0.01)) return { do: "fill" };
    const kind = random.pick(depth > 0 ? [...plain, ...later] : plain);
    switch (kind) {
      case "draw":
      case "throw":
        return { do: kind };
      case "sql":
        return { do: kind, statements: Array.from({ length: 4 }, () => drawStatement((most) => random.below(most))) };
      case "schedule":
        return { do: kind, inMs: random.pick([0, 100, 3000, 20_000]), program: inner(other) };
      case "ask":
        return { do: kind, program: inner(other) };
      case "tell":
        // What the other object is told asks for nothing in turn.
        return { do: kind, object: other, program: drawProgram(random, `${name}.${position}`, other, 0) };
      default:
        return { do: kind, table, key, value };
    }
  });
  return { name, steps };
}
