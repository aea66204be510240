/** The command line of `npm run chaos`. */

import { parseArgs } from "node:util";
import { mutants } from "./mutants.ts";
import { faults } from "./nemesis.ts";

const list = (names: readonly string[]): string => names.join(", ");
const table = (rows: readonly (readonly [string, string])[]): string =>
  rows.map(([name, text]) => `  ${name.padEnd(18)}${text}`).join("\n");

export const chaosUsage = `Runs a cluster with a separate process and disk for each node. Clients read and write through its HTTP APIs while
processes and links fail. Then checks all responses.

  npm run chaos -- [options]

  --minutes M     the duration (1)
  --seconds S     the duration in seconds
  --seed N        determines faults and requests, but not their exact timing
  --nodes N       1 to 7 nodes (3)
  --clients N     1 to 64 clients that read and write (12), besides those of locks, watches and the shipped client
  --nemesis A,B   the faults to choose from (all, or those that reveal the mistake)
  --face F        the APIs to use: rest, etcd or both (both)
  --mutant M      makes a deliberate mistake, which the run must find
  --history F     the file for the clients' history (written only if a rule breaks)
  --verbose       prints each fault and each new leader
  --help          shows this text

Faults and their intended effects:
${table(faults.map(({ name, aim }) => [name, aim]))}

Deliberate mistakes:
${table(Object.entries(mutants).map(([name, { text }]) => [name, text]))}

Exits with 0 if no rule broke or the mistake was found, with 1 otherwise, and with 2 if an option is invalid. However the
run ends, it leaves no process or file of the cluster behind.`;

export interface ChaosOptions {
  readonly durationMs: number;
  readonly seed: number;
  readonly nodes: number;
  readonly clients: number;
  readonly nemesis: readonly string[];
  readonly apis: readonly string[];
  /** Empty for none. */
  readonly mutant: string;
  readonly historyPath: string | null;
  readonly verbose: boolean;
  readonly help: boolean;
}

/** Throws an `Error` with a message of one line if an option is invalid. */
export function parseChaosOptions(words: readonly string[]): ChaosOptions {
  const { values } = parseArgs({
    args: [...words],
    options: {
      minutes: { type: "string" },
      seconds: { type: "string" },
      seed: { type: "string" },
      nodes: { type: "string", default: "3" },
      clients: { type: "string", default: "12" },
      nemesis: { type: "string" },
      face: { type: "string", default: "both" },
      mutant: { type: "string" },
      history: { type: "string" },
      verbose: { type: "boolean", default: false },
      help: { type: "boolean", short: "h", default: false },
    },
  });
  const mutant = parseNames("--mutant", values.mutant ?? "", Object.keys(mutants))[0] ?? "";
  const minutes = parseWithin("--minutes", values.minutes ?? "1", 0, 100_000);
  const seconds = values.seconds === undefined ? minutes * 60 : parseWithin("--seconds", values.seconds, 1, 1_000_000);
  return {
    durationMs: seconds * 1000,
    seed: Math.floor(parseWithin("--seed", values.seed ?? String(Math.floor(Math.random() * 1e6)), 0, 2 ** 31)),
    nodes: Math.floor(parseWithin("--nodes", values.nodes, 1, 7)),
    clients: Math.floor(parseWithin("--clients", values.clients, 1, 64)),
    nemesis: parseNemesis(values.nemesis, mutant),
    apis: parseNames("--face", values.face === "both" ? undefined : values.face, ["rest", "etcd"]),
    mutant,
    historyPath: values.history ?? null,
    verbose: values.verbose,
    help: values.help,
  };
}

function parseNemesis(text: string | undefined, mutant: string): readonly string[] {
  if (text === undefined && mutants[mutant] !== undefined) return mutants[mutant].nemesis;
  return parseNames(
    "--nemesis",
    text,
    faults.map(({ name }) => name),
  );
}

function parseWithin(option: string, text: string, least: number, most: number): number {
  const value = text.trim() === "" ? Number.NaN : Number(text);
  if (value >= least && value <= most) return value;
  throw new Error(`${option} takes a number from ${least} to ${most}, not ${JSON.stringify(text)}`);
}

function parseNames(option: string, text: string | undefined, known: readonly string[]): readonly string[] {
  if (text === undefined) return known;
  const names = text.split(",").filter((name) => name !== "");
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`${option} knows ${list(known)}, not ${JSON.stringify(unknown)}`);
  return names;
}
