/** Shows the progress and the remaining time of a long task on a terminal. */

import { formatCount, formatDuration } from "../../../support/format.ts";

/** A task that finishes sooner shows no progress. */
const delayMs = 1000;
const intervalMs = 200;
const barWidth = 20;

export class ProgressLine {
  private readonly task: string;
  /** The amount of work in the whole task, or undefined if that is not known. */
  private readonly total: number | undefined;
  private readonly format: (amount: number) => string;
  private readonly startMs = performance.now();
  private shownMs = this.startMs + delayMs - intervalMs;
  private isShown = false;

  constructor(task: string, total?: number, format = formatCount) {
    this.task = task;
    this.total = total;
    this.format = format;
  }

  update(done: number): void {
    const nowMs = performance.now();
    if (!process.stderr.isTTY || nowMs - this.shownMs < intervalMs) return;
    this.shownMs = nowMs;
    this.isShown = true;
    // A line that wraps could not be erased. A terminal of unknown width reports 0.
    const line = this.describe(done, nowMs - this.startMs).slice(0, (process.stderr.columns || 80) - 1);
    process.stderr.write(`\r\u001B[K${line}`);
  }

  end(): void {
    if (this.isShown) process.stderr.write("\r\u001B[K");
    this.isShown = false;
  }

  private describe(done: number, elapsedMs: number): string {
    if (this.total === undefined) {
      const amount = this.format(done);
      return `${this.task}${amount === "" ? "" : ` ${amount}`}, ${formatDuration(elapsedMs)}`;
    }
    const share = Math.min(1, done / Math.max(1, this.total));
    const left = share === 0 ? "" : `, ${formatDuration((elapsedMs * (1 - share)) / share)} left`;
    const bar = "#".repeat(Math.floor(share * barWidth)).padEnd(barWidth, "-");
    return `[${bar}] ${this.task} ${this.format(done)} of ${this.format(this.total)}, ${Math.floor(share * 100)}%${left}`;
  }
}

/** Erases the progress line, so that other output can be printed. The next update shows the progress again. */
export function clearProgress(): void {
  if (process.stderr.isTTY) process.stderr.write("\r\u001B[K");
}

/** Shows the elapsed time of a task whose size is unknown, after `describe()`. Returns a function that ends the display. */
export function startElapsed(task: string, describe = () => ""): () => void {
  const startMs = performance.now();
  const progress = new ProgressLine(task, undefined, describe);
  const timer = setInterval(() => progress.update(performance.now() - startMs), intervalMs);
  return () => {
    clearInterval(timer);
    progress.end();
  };
}

export async function showElapsed<Result>(
  task: string,
  work: Promise<Result>,
  describe?: () => string,
): Promise<Result> {
  const end = startElapsed(task, describe);
  try {
    return await work;
  } finally {
    end();
  }
}
