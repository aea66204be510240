/** `top`: shows the load of each node, live on a terminal. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import { type Context, contextOf, parseInterval, untilInterrupted } from "../context.ts";
import { formatBytes, formatCount, formatDuration } from "../../../support/format.ts";
import { showLive } from "../terminal/live.ts";

/**
 * The values of one reading of the metrics, by node and metric name. Samples that differ only in labels other than
 * `node` and `role` are summed.
 */
type Scrape = ReadonlyMap<string, ReadonlyMap<string, number>>;

interface Reading {
  readonly atMs: number;
  readonly nodes: Scrape;
}

interface Load {
  readonly node: string;
  readonly role: string;
  readonly writes_per_second: number;
  readonly commit_ms: number | null;
  readonly rows_per_second: number;
  readonly refused_per_second: number;
  readonly subscribers: number;
  readonly stored_bytes: number;
}

export function addTopCommand(program: Command): void {
  const top = program
    .command("top")
    .description("show the load of each node, live on a terminal")
    .addOption(
      new Option("--interval <duration>", "duration of each measurement").argParser(parseInterval).default(2000, "2s"),
    )
    .action(async ({ interval }: { readonly interval: number }) => {
      const context = contextOf(top);
      const { output } = context;
      let before = await readMetrics(context);
      await sleep(interval);
      if (!output.isTerminal || output.isJson) {
        const loads = loadsOf(before, await readMetrics(context));
        if (output.isJson) for (const load of loads) await output.json(load);
        else await output.table(rowsOf(loads));
        return;
      }
      await showLive(output, untilInterrupted(), async () => {
        const now = await readMetrics(context);
        const lines = output.formatTable(rowsOf(loadsOf(before, now)));
        before = now;
        const isIdle = [...now.nodes.values()].every((samples) => samples.get("quiescent") === 1);
        return { lines, intervalMs: interval, isIdle };
      });
    });
}

async function readMetrics({ connection }: Context): Promise<Reading> {
  const text = await connection.administer((admin) => admin.metrics());
  const nodes = new Map<string, Map<string, number>>();
  for (const [, name = "", labels = "", value = ""] of text.matchAll(/^durable_raft_(\w+)\{([^}]*)\} (\S+)$/gm)) {
    const node = /\bnode="([^"]*)"/.exec(labels)?.[1] ?? "";
    const role = /\brole="([^"]*)"/.exec(labels)?.[1];
    const samples = nodes.getOrInsertComputed(node, () => new Map());
    const metric = role === undefined ? name : `${name} ${role}`;
    samples.set(metric, (samples.get(metric) ?? 0) + Number(value));
  }
  return { atMs: performance.now(), nodes };
}

function loadsOf(before: Reading, now: Reading): Load[] {
  const seconds = (now.atMs - before.atMs) / 1000;
  return Array.from(now.nodes, ([node, samples]) => {
    // A node that has restarted counts from 0 again.
    const growth = (metric: string): number =>
      Math.max(0, (samples.get(metric) ?? 0) - (before.nodes.get(node)?.get(metric) ?? 0));
    const rate = (metric: string): number => Number((growth(metric) / seconds).toFixed(1));
    const commits = growth("commit_seconds_count");
    const [, role = "unreachable"] =
      [...samples].find(([metric, value]) => metric.startsWith("role ") && value === 1)?.[0].split(" ") ?? [];
    return {
      node,
      role,
      writes_per_second: rate("commit_seconds_count"),
      commit_ms: commits === 0 ? null : Number(((growth("commit_seconds_sum") / commits) * 1000).toFixed(2)),
      rows_per_second: rate("rows_written_total"),
      refused_per_second: rate("requests_refused_total"),
      subscribers: samples.get("subscribers") ?? 0,
      stored_bytes: samples.get("store_bytes") ?? 0,
    };
  });
}

function rowsOf(loads: readonly Load[]): string[][] {
  return [
    ["NODE", "ROLE", "WRITES/S", "COMMIT", "ROWS/S", "REFUSED/S", "WATCHES", "STORED"],
    ...loads.map((load) => [
      load.node,
      load.role,
      formatCount(load.writes_per_second),
      load.commit_ms === null ? "–" : formatDuration(load.commit_ms),
      formatCount(load.rows_per_second),
      formatCount(load.refused_per_second),
      formatCount(load.subscribers),
      formatBytes(load.stored_bytes),
    ]),
  ];
}
