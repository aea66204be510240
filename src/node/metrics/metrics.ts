/** Counters, gauges and histograms as Prometheus text (exposition format 0.0.4). */

export type Labels = Readonly<Record<string, string>>;

/** Returns the lines of the samples of one metric. */
interface Family {
  lines(name: string, base: Labels): string[];
}

/** A set of metrics; all its samples carry the same base labels. */
export class MetricsRegistry {
  private readonly families: ((base: Labels) => string[])[] = [];

  counter(name: string, help: string): Counter {
    return this.add("counter", name, help, new Counter());
  }

  histogram(name: string, help: string, bounds: readonly number[]): Histogram {
    return this.add("histogram", name, help, new Histogram(bounds));
  }

  /** Adds a value that is read when the metrics are requested. */
  observed(type: "counter" | "gauge", name: string, help: string, read: () => readonly Sample[]): void {
    this.add(type, name, help, { lines: (_, base) => read().map((sample) => line(name, base, sample)) });
  }

  text(base: Labels): string {
    return `${this.families.flatMap((lines) => lines(base)).join("\n")}\n`;
  }

  private add<F extends Family>(type: string, name: string, help: string, family: F): F {
    this.families.push((base) => [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`, ...family.lines(name, base)]);
    return family;
  }
}

export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
}

export class Counter implements Family {
  private readonly values = new Map<string, { readonly labels: Labels; value: number }>();

  add(labels: Labels = {}, amount = 1): void {
    const key = JSON.stringify(labels);
    const known = this.values.get(key);
    if (known === undefined) this.values.set(key, { labels, value: amount });
    else known.value += amount;
  }

  lines(name: string, base: Labels): string[] {
    return [...this.values.values()].map((sample) => line(name, base, sample));
  }
}

export class Histogram implements Family {
  private readonly bounds: readonly number[];
  /** The last one is that of the values beyond all bounds. */
  private readonly counts: number[] = [];
  private sum = 0;

  /** @param bounds the upper bounds of the buckets, in increasing order */
  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
  }

  observe(value: number): void {
    this.sum += value;
    const bucket = this.bounds.findLastIndex((bound) => bound < value) + 1;
    this.counts[bucket] = (this.counts[bucket] ?? 0) + 1;
  }

  lines(name: string, base: Labels): string[] {
    let cumulative = 0;
    const buckets = [...this.bounds, "+Inf"].map((bound, at) => {
      cumulative += this.counts[at] ?? 0;
      return line(`${name}_bucket`, base, { labels: { le: String(bound) }, value: cumulative });
    });
    return [
      ...buckets,
      line(`${name}_sum`, base, { value: this.sum }),
      line(`${name}_count`, base, { value: cumulative }),
    ];
  }
}

function line(name: string, base: Labels, { labels, value }: Sample): string {
  const pairs = Object.entries({ ...base, ...labels }).map(([label, text]) => `${label}="${escape(text)}"`);
  return `${name}{${pairs.join(",")}} ${value}`;
}

function escape(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}
