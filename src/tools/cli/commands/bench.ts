/** `bench`: measures writes and reads from where you are. */

import { randomBytes } from "node:crypto";
import { type Command, Option } from "commander";
import { type Context, contextOf, parseCount, parseInterval, untilInterrupted } from "../context.ts";
import type { Store } from "../store.ts";
import { formatCount, formatDuration } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";

interface BenchFlags {
  readonly clients: number;
  readonly duration: number;
  readonly size: number;
}

interface Measurement {
  readonly name: string;
  readonly perSecond: number;
  /** The duration of each call, in ascending order. */
  readonly durationsMs: readonly number[];
}

export function addBenchCommand(program: Command): void {
  const bench = program
    .command("bench")
    .description("measure writes and reads, with keys that are deleted afterwards")
    .addOption(new Option("--clients <count>", "number of concurrent calls").argParser(parseCount).default(16))
    .addOption(
      new Option("--duration <duration>", "how long to measure writes, and then reads")
        .argParser(parseInterval)
        .default(3000, "3s"),
    )
    .addOption(new Option("--size <bytes>", "size of a value").argParser(parseCount).default(100))
    .action(async (flags: BenchFlags) => {
      const context = contextOf(bench);
      await context.connection.run((store) => measureStore(store, flags, context));
    });
}

async function measureStore(store: Store, flags: BenchFlags, { output }: Context): Promise<void> {
  const { clients, duration: durationMs, size } = flags;
  const prefix = `raftctl-bench/${randomBytes(6).toString("hex")}/`;
  const value = randomBytes(size);
  const interrupted = untilInterrupted();
  const key = (call: number): Buffer => Buffer.from(`${prefix}${call % 1000}`);
  const measure = async (name: string, call: (position: number) => Promise<unknown>): Promise<Measurement> => {
    const durationsMs: number[] = [];
    const startMs = performance.now();
    const progress = new ProgressLine(`measuring ${name},`, durationMs, formatDuration);
    let calls = 0;
    const work = async (): Promise<void> => {
      while (performance.now() - startMs < durationMs && !interrupted.aborted) {
        const sentMs = performance.now();
        calls += 1;
        await call(calls);
        durationsMs.push(performance.now() - sentMs);
        progress.update(performance.now() - startMs);
      }
    };
    await Promise.all(Array.from({ length: clients }, work));
    progress.end();
    const seconds = (performance.now() - startMs) / 1000;
    return { name, perSecond: durationsMs.length / seconds, durationsMs: durationsMs.sort((a, b) => a - b) };
  };
  try {
    const results = [
      await measure("writes", (call) => store.put(key(call), value)),
      await measure("reads", async (call) => {
        for await (const _ of store.entries({ key: key(call) }));
      }),
    ];
    if (output.isJson) {
      for (const result of results) await output.json({ ...summaryOf(result), clients, value_bytes: size });
      return;
    }
    const rows = results.map(summaryOf).map(({ name, per_second, p50_ms, p99_ms, max_ms }) => {
      return [name, formatCount(per_second), ...[p50_ms, p99_ms, max_ms].map(formatDuration)];
    });
    await output.table([["", "PER SECOND", "MEDIAN", "99%", "SLOWEST"], ...rows]);
  } finally {
    await store.txn({ success: [{ delete: { prefix } }] });
  }
}

function summaryOf({ name, perSecond, durationsMs }: Measurement) {
  const at = (share: number): number => {
    return Number(
      (durationsMs[Math.min(durationsMs.length - 1, Math.floor(durationsMs.length * share))] ?? 0).toFixed(2),
    );
  };
  return { name, per_second: Math.round(perSecond), p50_ms: at(0.5), p99_ms: at(0.99), max_ms: at(1) };
}
