/** Rates and latencies of a group, from two readings of its metrics. */

export interface Reading {
  readonly atMs: number;
  /** The samples of each node. Those that differ in other labels are added. */
  readonly nodes: ReadonlyMap<string, ReadonlyMap<string, number>>;
}

export interface Rates {
  readonly atMs: number;
  readonly writes: number;
  readonly reads: number;
  /** Mean times at the nodes. Null without writes or reads. */
  readonly writeMs: number | null;
  readonly readMs: number | null;
  /** Requests that the nodes refused since the last reading, because of load or a full storage. */
  readonly refusals: number;
  /** Elections since the last reading. */
  readonly elections: number;
}

export function readMetrics(text: string, atMs: number): Reading {
  const nodes = new Map<string, Map<string, number>>();
  for (const [, name = "", node = "", value] of text.matchAll(
    /^durable_raft_(\w+)\{(?:[^}]*,)?node="([^"]*)"[^}]*\} (\S+)$/gm,
  )) {
    const samples = nodes.getOrInsertComputed(node, () => new Map());
    samples.set(name, (samples.get(name) ?? 0) + Number(value));
  }
  return { atMs, nodes };
}

export function ratesBetween(before: Reading, after: Reading): Rates | null {
  const seconds = (after.atMs - before.atMs) / 1000;
  if (seconds <= 0) return null;
  const growth = (metric: string): number => {
    let sum = 0;
    for (const [node, samples] of after.nodes) {
      const known = before.nodes.get(node);
      // The first reading of a node is only a baseline.
      if (known === undefined) continue;
      const [now, earlier] = [samples.get(metric) ?? 0, known.get(metric) ?? 0];
      // A node that has restarted counts from 0 again.
      sum += now >= earlier ? now - earlier : now;
    }
    return sum;
  };
  const mean = (metric: string): number | null => {
    const count = growth(`${metric}_count`);
    return count === 0 ? null : (growth(`${metric}_sum`) / count) * 1000;
  };
  return {
    atMs: after.atMs,
    writes: growth("commit_seconds_count") / seconds,
    reads: growth("read_seconds_count") / seconds,
    writeMs: mean("commit_seconds"),
    readMs: mean("read_seconds"),
    refusals: growth("requests_refused_total"),
    elections: Math.max(0, termIn(after) - termIn(before)),
  };
}

/** Each election has a term of its own. */
function termIn({ nodes }: Reading): number {
  return Math.max(0, ...Array.from(nodes.values(), (samples) => samples.get("term") ?? 0));
}
