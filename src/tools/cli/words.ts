/**
 * Rewrites the parts of a command line that commander would misread.
 *
 * raftctl accepts the habits of etcdctl, and commander, its parser, does not know all of them. In etcdctl a switch, an
 * option without a value, can be written as `--prefix=true`. `prepareWords` respells that as `--prefix`. It also
 * refuses or warns of lines whose misreading would do harm. In `del a --prefix true`, for example, commander would take
 * `true` for the end of a range.
 */

import type { Command, Option } from "commander";
import { CliError, exitCode, withoutValue } from "./exit.ts";

/** The value of a flag such as `--prefix=true`, as programs in Go read it. */
export function parseSwitch(text: string): boolean | undefined {
  if (/^(?:1|t|T|true|True|TRUE)$/.test(text)) return true;
  return /^(?:0|f|F|false|False|FALSE)$/.test(text) ? false : undefined;
}

/**
 * Whether the word after a switch may be meant as its value, as in `--prefix true`. A single character such as `t` or
 * `0` is also a usual start of a range, so it counts only after another operand.
 */
export function mayBeSwitchValue(word: string | undefined, operandsBefore: number): boolean {
  return /^(?:true|false|yes|no|on|off)$/i.test(word ?? "") || (operandsBefore > 0 && /^[tfyn01]$/i.test(word ?? ""));
}

export function valueAsBound(flag: string): CliError {
  const hint = `Write ${flag} alone or ${flag}=false. For a range, put the options after both keys.`;
  return new CliError(
    `${flag} takes no separate value, so the next word would be a bound of a range.`,
    exitCode.usage,
    hint,
  );
}

/** A negative number is not a flag. */
export function isFlag(word: string): boolean {
  return /^-./s.test(word) && !/^-(?:\d+|\d*\.\d+)(?:e[+-]?\d+)?$/.test(word);
}

/**
 * Matches a mistyped dash at the start of a word. Word processors, web pages and Japanese input methods replace `--`
 * with other dashes, or put invisible characters before it.
 */
const dashes = /^(?!-+(?:[\0-\x7f]|$))[\s\p{Cf}]*[\p{Pd}\u2043\u2212\u2500\u2501\u30FC\uFF70]+/u;

/** The name of the option that a word may stand for, such as `prefix` for `—prefix`. Undefined unless it has such a dash. */
export function nameBehindDash(word: string): string | undefined {
  return dashes.test(word)
    ? word
        .replace(dashes, "")
        .replace(/=.*/s, "")
        .replaceAll(/\p{Pd}/gu, "-")
    : undefined;
}

export function mistypedDash(word: string): CliError {
  const hint = "Type an option with plain hyphens. An argument that begins like this must follow --.";
  return new CliError(
    `${JSON.stringify(withoutValue(word))} begins with a typographic dash or an invisible character.`,
    exitCode.usage,
    hint,
  );
}

function isMistypedOption(command: Command, word: string): boolean {
  const name = nameBehindDash(word);
  return name !== undefined && (findOption(command, `--${name}`) ?? findOption(command, `-${name}`)) !== undefined;
}

/** `lock` and `dev` run another program. Throws for a flag that follows the name of that program. */
function checkOwnerOf(flag: string, command: string, operands: readonly string[]): void {
  const program = { lock: operands[1], dev: operands[0] }[command];
  if (program === undefined) return;
  const hint = `Write raftctl ${command} [options] ${command === "lock" ? "NAME " : ""}-- COMMAND...`;
  throw new CliError(`${withoutValue(flag)} can belong to raftctl or to ${program}.`, exitCode.usage, hint);
}

/** Spells `--prefix=true` as commander knows it. Throws if a flag can be meant for something else. */
export function prepareWords(program: Command, given: readonly string[], warn?: (message: string) => void): string[] {
  const left = [...given];
  const words: string[] = [];
  const operands: string[] = [];
  const switches = new Map<Option, boolean>();
  const hasCertificate = given.some((word) => /^--cert(?:=|$)/.test(word));
  let command = program;
  let asksVersion = false;
  let falseBound: CliError | undefined;
  let doubt: string | undefined;
  for (let word = left.shift(); word !== undefined; word = left.shift()) {
    if (isMistypedOption(command, word)) throw mistypedDash(word);
    if (!isFlag(word)) {
      if (nameBehindDash(word) !== undefined) falseBound = mistypedDash(word);
      const next = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word));
      if (next === undefined || operands.length > 0) operands.push(word);
      else command = next;
      words.push(word);
      continue;
    }
    checkOwnerOf(word, command.name(), operands);
    if (word === "--") {
      operands.push(...left);
      words.push(word, ...left.splice(0));
      break;
    }
    // etcdctl's name for the key of a certificate cannot be a global option, because `import` has its own.
    if (/^--key(?:=|$)/.test(word) && hasCertificate && findOption(command, "--key") === undefined) {
      left.unshift(word.replace("key", "cert-key"));
      continue;
    }
    asksVersion ||= word === "--version";
    const [, flag = word, value] = /^(--[^=]+)=(.*)$/s.exec(word) ?? [];
    const option = findOption(command, flag);
    const isOn = option?.required === false && value !== undefined ? parseSwitch(value) : undefined;
    if (option?.required === false) noteSwitch(switches, option, isOn ?? true);
    if (option?.required === false && value === undefined && mayBeSwitchValue(left[0], operands.length)) {
      falseBound = valueAsBound(flag);
      doubt = `${flag} takes no separate value, so "${left[0]}" is an argument. If you mean that, put the options last.`;
    }
    if (isOn === undefined) words.push(word);
    else if (isOn) words.push(flag);
    if (option?.required === true && value === undefined) words.push(...takeValue(command, option, left));
  }
  // Neither a misspelled option nor the value of a switch may become the bound of a range.
  if (falseBound !== undefined && command.name() === "del" && operands.length > 1) throw falseBound;
  if (doubt !== undefined) {
    if (["cp", "mv"].includes(command.name())) throw new CliError(doubt, exitCode.usage);
    // Scripts may rely on `put KEY --if-absent true`.
    warn?.(doubt);
  }
  // It would print the version of raftctl and succeed, without running the command.
  if (asksVersion && operands.length > 0) {
    throw new CliError("--version prints the version of raftctl, and takes no arguments.", exitCode.usage);
  }
  const asksHelp = words.some((word) => /^(?:help|--help|-h)$/.test(word));
  if (command !== program && !asksHelp) checkSubcommand(command, operands);
  return words;
}

/** commander would pass an unknown subcommand to the default one, and report too many arguments. */
function checkSubcommand(command: Command, operands: readonly string[]): void {
  // `token NAME` is short for `token show NAME`.
  if (command.commands.length === 0 || operands.length <= (command.name() === "token" ? 1 : 0)) return;
  const names = command.commands.map((one) => one.name()).join(", ");
  throw new CliError(`${command.name()} has no such subcommand.`, exitCode.usage, `Use one of these: ${names}.`);
}

/**
 * Throws for a line such as `--prefix --prefix=false`. A switch that is off is removed before commander parses the
 * line, so commander would obey the other one.
 */
function noteSwitch(switches: Map<Option, boolean>, option: Option, isOn: boolean): void {
  if (switches.get(option) === !isOn) {
    throw new CliError(`${option.long} is given twice, with different values.`, exitCode.usage);
  }
  switches.set(option, isOn);
}

/** In `--prefix $UNSET --dry-run`, commander would take the second option as the value of the first. */
function takeValue(command: Command, { long }: Option, left: string[]): string[] {
  const [next = ""] = left;
  // Other words that begin with a dash can be values, such as tokens.
  const isOption = /^(?:--|-h|--[a-z][a-z\d]*(?:-[a-z\d]+)*)(?:=|$)/.test(next) || isShortForm(command, next);
  if (!isOption && !isMistypedOption(command, next)) return left.splice(0, 1);
  const shown = withoutValue(next);
  const hint = `If ${shown} is the value, write ${long}=${shown}`;
  throw new CliError(`${long} needs a value, but is followed by ${shown}.`, exitCode.usage, hint);
}

/** Such as `-wjson`, or several switches in one word. */
function isShortForm(command: Command, word: string): boolean {
  if (!/^-[a-z]+$/.test(word)) return false;
  const options = Array.from(word.slice(1), (letter) => findOption(command, `-${letter}`));
  return options.every((option) => option !== undefined) || options[0]?.argChoices?.includes(word.slice(2)) === true;
}

export function findOption(command: Command | null, flag: string): Option | undefined {
  if (command === null) return undefined;
  return command.options.find(({ long, short }) => flag === long || flag === short) ?? findOption(command.parent, flag);
}
