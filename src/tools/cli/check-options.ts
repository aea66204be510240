/**
 * Reports each option that has no effect in the chosen mode of a command.
 *
 * commander accepts every option of a command and every global option, even where it does nothing. `raftctl restore
 * FILE --time T` would then ignore the time without a word. So before a command acts, this file refuses any option that
 * `modes.ts` does not list for its mode. A mode that only reads warns instead.
 */

import { type Command, Help, type Option } from "commander";
import { CliError, exitCode } from "./exit.ts";
import { type Given, type Mode, modes, table } from "./modes.ts";
import { etcdctlVariableWarnings, refuseEmptyVariables } from "./settings.ts";
import { findOption } from "./words.ts";

/** An option as the user wrote it. */
export interface Written {
  readonly flag: string;
  readonly value: string;
}

/** The options of etcdctl, and their equivalents in raftctl. */
const synonyms: Readonly<Record<string, string>> = {
  "--endpoints": "--url",
  "--command-timeout": "--timeout",
  "--prev-kv": "--previous",
  "--ignore-lease": "--keep-lease",
  "--rev": "--revision",
};
/**
 * The options of etcdctl that take a value where raftctl has a switch, such as `--order=DESCEND` for `--reverse`. The
 * value `on` sets that switch, and any other value clears it.
 */
const switches: Readonly<Record<string, { readonly flag: string; readonly on: string }>> = {
  "--write-out": { flag: "--json", on: "json" },
  "--order": { flag: "--reverse", on: "DESCEND" },
  "--consistency": { flag: "--stale", on: "s" },
};
const off = "off";
/** This option applies to every command. */
const universal = "--no-color";
/** An empty value is often an unset variable of a script, so only these options accept one, and the prefix of a read. */
const mayBeEmpty = ["--token", "--content-type", "--key", "--value"];
const notations = ["--hex", "--base64"];
/** Pairs of options of which only one has an effect. */
const rivals: readonly (readonly string[])[] = [
  ["--token", "--user"],
  ["--json", table],
];

export function checkOptionsOf(program: Command): void {
  const written: Written[] = [];
  const listen = (command: Command): void => {
    for (const option of command.options) {
      command.on(`option:${option.name()}`, (value: string | undefined) => {
        written.push({ flag: option.long ?? "", value: value ?? "" });
      });
    }
    for (const child of command.commands) listen(child);
  };
  listen(program);
  program.hook("preAction", (_, command) => {
    for (const warning of checkOptions(command, command.args, written)) process.stderr.write(`raftctl: ${warning}\n`);
  });
}

/** Returns the name of a command after the names of its parents, such as `lease grant`. */
export function pathOf(command: Command): string {
  const { parent } = command;
  return parent === null ? "" : `${pathOf(parent)} ${command.name()}`.trim();
}

/**
 * Returns the modes of a command, each with all the options that it uses. If a command has a single mode, `modes` does
 * not list the command's own options, so this function adds them. If it has several modes, `modes` lists the options of
 * each.
 */
export function modesOf(command: Command): readonly Mode[] {
  const declared = modes[pathOf(command)] ?? [];
  if (declared.length !== 1) return declared;
  const own = command.options.flatMap(({ long }) => long ?? []);
  return declared.map((mode) => ({ ...mode, uses: [...mode.uses, ...own] }));
}

/** The global options that have an effect on a command, for its help. */
export function usedGlobalOptions(command: Command): Option[] {
  const used = [command, ...command.commands].flatMap(modesOf).flatMap(({ uses }) => uses);
  const all = Object.assign(new Help(), { showGlobalOptions: true }).visibleGlobalOptions(command);
  return all.filter(({ long = "" }) => long === universal || used.includes(long));
}

/** Returns warnings about options that are probably unintended. Throws a `CliError` for those that the mode refuses. */
export function checkOptions(command: Command, operands: readonly string[], written: readonly Written[]): string[] {
  const path = pathOf(command);
  const warnings: string[] = [];
  const found = byMeaning(command, written);
  const given: Given = {
    operands,
    options: new Map(Array.from(found, ([flag, { meant }]) => [flag, meant] as const).filter(isOn)),
  };
  const mode = modesOf(command).find(({ when }) => when === undefined || when(given));
  if (mode === undefined) throw new Error(`the command ${path} declares no mode`);
  const { name, uses, onlyReads = false, oneOf = [], maxOperands = Infinity, hints = {} } = mode;
  const subject = name === undefined ? path : `${path} ${name}`;
  const spelled = (flag: string): string => found.get(flag)?.spelling ?? flag;
  const report = (message: string, hint = "", isHarmless = onlyReads): void => {
    if (!isHarmless) throw new CliError(message, exitCode.usage, hint);
    warnings.push(`${message} ${hint}`.trim());
  };
  for (const flag of given.options.keys()) {
    if (flag === universal || uses.includes(flag)) continue;
    report(`${subject} does not use ${spelled(flag)}.`, hints[flag] ?? hints["*"] ?? (onlyReads ? "" : "Omit it."));
  }
  for (const flags of [notations, ...rivals, ...oneOf]) {
    const [first, second] = flags.filter((flag) => given.options.has(flag));
    if (first === undefined || second === undefined) continue;
    report(either(spelled(first), spelled(second)), "", onlyReads && flags !== notations);
  }
  const surplus = operands[maxOperands];
  if (surplus !== undefined) report(`${subject} does not use ${JSON.stringify(surplus)}.`);
  if (spelled("--json") === "--write-out=json") {
    warnings.push(
      "-w json prints the JSON of raftctl, without etcdctl's header, kvs and base64. If you mean that, use --json.",
    );
  }
  // `login` and `logout` take their settings from the command line alone.
  const unset = /^log(?:in|out)$/.test(path) ? [] : uses.filter((flag) => !given.options.has(flag));
  refuseEmptyVariables(unset, command.optsWithGlobals());
  return [...warnings, ...checkEmptyValues(command, written, onlyReads), ...etcdctlVariableWarnings(unset)];
}

function checkEmptyValues(command: Command, written: readonly Written[], onlyReads: boolean): string[] {
  const empty = written.filter(({ flag, value }) => value === "" && findOption(command, flag)?.required === true);
  return empty.map(({ flag }) => {
    if (mayBeEmpty.includes(flag) || (flag === "--prefix" && onlyReads)) return `The value of ${flag} is empty.`;
    throw new CliError(`The value of ${flag} is empty.`, exitCode.usage, "Give it a value, or omit the option.");
  });
}

interface Meaning {
  readonly spelling: string;
  readonly meant: string;
}

/**
 * Returns the written options by their flags in raftctl, after translating those of etcdctl. Throws for an
 * option that is given twice with different values.
 */
function byMeaning(command: Command, written: readonly Written[]): Map<string, Meaning> {
  const found = new Map<string, Meaning>();
  for (const one of written) {
    const { flag, ...meaning } = meaningOf(command, one);
    const earlier = found.get(flag);
    if (earlier !== undefined && earlier.meant !== meaning.meant && !isRepeatable(command, flag)) {
      const isSame = earlier.spelling === meaning.spelling;
      const twice = `${meaning.spelling} is given twice, with different values.`;
      throw new CliError(isSame ? twice : either(earlier.spelling, meaning.spelling), exitCode.usage);
    }
    found.set(flag, meaning);
  }
  return found;
}

/** Translates an option of etcdctl to its equivalent in raftctl. */
export function meaningOf(command: Command, { flag, value }: Written): Meaning & { readonly flag: string } {
  const spelling = `${flag}=${value}`;
  if (spelling === table) return { flag: table, spelling, meant: "" };
  const switched = switches[flag];
  if (switched !== undefined) return { flag: switched.flag, spelling, meant: value === switched.on ? "" : off };
  const isStart = flag === "--rev" && command.name() === "watch";
  return { flag: isStart ? "--from" : (synonyms[flag] ?? flag), spelling: flag, meant: value };
}

function isOn([flag, meant]: readonly [string, string]): boolean {
  return meant !== off || !Object.values(switches).some((switched) => switched.flag === flag);
}

/** The parser of a repeatable option collects its values. */
function isRepeatable(command: Command, flag: string): boolean {
  return command.options.some((option: Option) => option.long === flag && option.parseArg === collect);
}

export function collect(one: string, others: readonly string[] = []): string[] {
  return [...others, one];
}

function either(first: string, second: string): string {
  return `Use either ${first} or ${second}.`;
}
