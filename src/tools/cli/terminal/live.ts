/** Shows lines on a terminal and replaces them by newer ones. */

import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import type { Output } from "./output.ts";

export interface Frame {
  readonly lines: readonly string[];
  /** Messages below the lines. Unlike those, they are wrapped if they are too wide. */
  readonly notes?: readonly string[];
  readonly intervalMs: number;
  /** Whether the content changes only after a request of another client. */
  readonly isIdle: boolean;
}

/** The size of a terminal that reports none. */
const endless = 10_000;
const idleMs = 60_000;

/** Shows the frames that `read` returns until `signal` aborts. */
export async function showLive(output: Output, signal: AbortSignal, read: () => Promise<Frame>): Promise<void> {
  let shown = 0;
  while (!signal.aborted) {
    const { lines, notes = [], intervalMs, isIdle } = await read();
    const pauseMs = isIdle ? Math.max(idleMs, intervalMs) : intervalMs;
    const footer = `${new Date().toLocaleTimeString()}, next update in ${Math.round(pauseMs / 1000)} s. Press Ctrl-C to quit.`;
    const wrapped = notes.flatMap((note) => wrap(note, process.stdout.columns || endless));
    const fitting = [...lines, ...wrapped, "", footer].slice(0, (process.stdout.rows || endless) - 1);
    // Up to the first line, and clear everything below.
    const start = shown === 0 ? "" : `\u001B[${shown}F\u001B[J`;

    await output.write(`${start}${fitting.map((line) => cut(line, process.stdout.columns || endless)).join("\n")}\n`);
    shown = fitting.length;
    await sleep(pauseMs, undefined, { signal }).catch(() => {});
  }
}

/** Breaks a text between words, or within one that is too long. */
export function wrap(text: string, width: number): string[] {
  return text.match(new RegExp(`\\S.{0,${width - 1}}(?=\\s|$)|\\S{${width}}`, "gu")) ?? [];
}

/** A line that wraps would move those below it. Colour codes have no width. */
function cut(line: string, width: number): string {
  const bare = stripVTControlCharacters(line);
  return bare.length <= width ? line : `${bare.slice(0, width - 1)}…`;
}
