/**
 * Prints what nodes log only where a test fails.
 *
 * Vitest's plugin (1.4.10) sends a line that another object than its own logs together with the next message. If that is the last line
 * of a file, Vitest waits for its delivery and sends no further message, for ever.
 */

import { beforeEach } from "vitest";

interface Held {
  readonly print: Console["log"];
  lines: unknown[][];
}

/** This module is loaded for each file, and the console is the same for all of them. */
const state = globalThis as { heldLogs?: Held };
const held = (state.heldLogs ??= { print: console.log, lines: [] });
console.log = console.warn = console.error = (...line: unknown[]) => void held.lines.push(line);

beforeEach(({ onTestFailed }) => {
  held.lines = [];
  onTestFailed(() => {
    for (const line of held.lines) held.print(...line);
  });
});
