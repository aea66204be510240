/** Writes and merges texts in Prometheus' exposition format. */

import { uncached } from "../../store/http/respond.ts";

export const expositionHeaders = {
  "content-type": "text/plain; version=0.0.4; charset=utf-8",
  "cache-control": uncached,
} as const;

export type Sample = readonly [labels: Readonly<Record<string, string | number>>, value: number];

/** A gauge, or a counter if its name ends with `_total`. */
export function metricFamily(name: string, help: string, samples: readonly Sample[]): string {
  const escape = (text: string): string => text.replaceAll(/["\\]/g, "\\$&").replaceAll("\n", "\\n");
  const lines = samples.map(([labels, value]) => {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escape(String(text))}"`);
    return `durable_raft_${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}\n`;
  });
  const type = name.endsWith("_total") ? "counter" : "gauge";
  return `# HELP durable_raft_${name} ${help}\n# TYPE durable_raft_${name} ${type}\n${lines.join("")}`;
}

interface Family {
  /** `# HELP` and `# TYPE`. Each may appear once per family. */
  readonly comments: Map<string, string>;
  readonly samples: string[];
}

const comment = /^# (HELP|TYPE) (\S+)/;
const sampleName = /^[A-Za-z_:][A-Za-z0-9_:]*/;
/** Histograms and summaries append these to the name of their family. */
const suffix = /_(?:bucket|sum|count)$/;

/** Merges the texts. The format requires each family once, with its samples together. */
export function mergeExpositions(texts: readonly string[]): string {
  const families = new Map<string, Family>();
  for (const line of texts.flatMap((text) => text.split("\n"))) {
    const [, kind = "", described] = comment.exec(line) ?? [];
    const [sample] = sampleName.exec(line) ?? [];
    const base = sample?.replace(suffix, "") ?? "";
    const name = described ?? (families.has(base) ? base : sample);
    if (name === undefined) continue;
    const family = families.getOrInsertComputed(name, () => ({ comments: new Map(), samples: [] }));
    if (described === undefined) family.samples.push(line);
    else if (!family.comments.has(kind)) family.comments.set(kind, line);
  }
  const lines = [...families.values()].flatMap(({ comments, samples }) => [...comments.values(), ...samples]);
  return lines.map((line) => `${line}\n`).join("");
}
