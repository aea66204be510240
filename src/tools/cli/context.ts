/**
 * The context of a command: its connection, its output and the notation of keys.
 *
 * The notation says whether keys and values on the command line and in the output are text, hexadecimal digits or
 * base64.
 */

import { type Command, InvalidArgumentError, Option } from "commander";
import { parseTtlMs } from "../../support/time/duration.ts";
import type { Span } from "../../client/index.ts";
import { fromBytes, type Notation, toBytes, toKey } from "./bytes.ts";
import { Connection } from "./connection.ts";
import { CliError, exitCode } from "./exit.ts";
import { resolveSettings, checkExposure } from "./settings.ts";
import { Output } from "./terminal/output.ts";
import { visibleBytes } from "./terminal/visible.ts";

interface GlobalFlags {
  readonly url?: string;
  readonly endpoints?: string;
  readonly token?: string;
  readonly user?: string;
  readonly group?: string;
  readonly etcd?: boolean;
  readonly timeout?: number;
  readonly commandTimeout?: number;
  readonly json?: boolean;
  readonly writeOut?: "json" | "simple" | "table";
  readonly color: boolean;
  readonly hex?: boolean;
  readonly base64?: boolean;
}

export interface Context {
  readonly connection: Connection;
  readonly output: Output;
  readonly notation: Notation;
}

export function addGlobalOptions(program: Command): void {
  const hidden = (flags: string): Option => new Option(flags).hideHelp();
  program
    .optionsGroup("Server:")
    .option("--url <address>", "address of the server (RAFT_URL)")
    .option("--token <token>", "access token (RAFT_TOKEN)")
    .option("--group <name>", "group of the store, or BINDING/NAME (RAFT_GROUP)", parseName)
    .option("--timeout <duration>", "how long a call may take, such as 5s", parseInterval)
    .option("--etcd", "the server is etcd")
    .option("--user <name:password>", "etcd user", parseUser)
    .option("--cacert <file>", "trust only this certificate authority")
    .option("--cert <file>", "client certificate")
    .option("--cert-key <file>", "key of that certificate")
    .optionsGroup("Format:")
    .option("--json", "print JSON, one value per line")
    .option("--hex", "keys and values are hexadecimal digits")
    .option("--base64", "keys and values are base64")
    .option("--no-color", "print without colours (NO_COLOR)")
    // The options of etcdctl.
    .addOption(hidden("--endpoints <address>"))
    .addOption(hidden("--command-timeout <duration>").argParser(parseInterval))
    .addOption(hidden("-w, --write-out <format>").choices(["simple", "json", "table"]));
}

/** @param group replaces the group of the flags and settings */
export function contextOf(command: Command, group?: string): Context {
  const flags = command.optsWithGlobals<GlobalFlags>();
  const url = flags.url ?? flags.endpoints;
  const settings = resolveSettings({
    ...flags,
    ...(url !== undefined && { url }),
    ...(group !== undefined && { group }),
  });
  if (!/^log(?:in|out)$/.test(command.name())) checkExposure(settings);
  return {
    connection: new Connection(settings, flags.timeout ?? flags.commandTimeout),
    output: new Output({ json: flags.json === true || flags.writeOut === "json", colour: flags.color }),
    notation: flags.hex === true ? "hex" : flags.base64 === true ? "base64" : "text",
  };
}

/** The text of a key or value on one line. */
export function show(bytes: Uint8Array, notation: Notation): string {
  return notation === "text" ? visibleBytes(bytes) : fromBytes(bytes, notation);
}

export interface SpanFlags {
  readonly prefix?: boolean;
  readonly fromKey?: boolean;
  readonly all?: boolean;
}

/** The keys that `KEY [END]` name, with the flags of etcdctl. */
export function spanOf(
  key: string | undefined,
  end: string | undefined,
  { prefix, fromKey, all }: SpanFlags,
  notation: Notation,
): Span {
  if (all === true) {
    if (key !== undefined) throw new CliError("--all takes no key.", exitCode.usage);
    return { all: true };
  }
  if (key === undefined) throw new CliError("Name a key, or use --all.", exitCode.usage);
  const start = toBytes(key, notation);
  if (prefix === true || fromKey === true) {
    if (end !== undefined) {
      throw new CliError(`${prefix === true ? "--prefix" : "--from-key"} takes one key.`, exitCode.usage);
    }
    if (start.length === 0) return { all: true };
    return prefix === true ? { prefix: start } : { start };
  }
  if (end === "") throw new CliError("The end of the range is empty.", exitCode.usage, "--from-key has no end.");
  return end === undefined ? { key: toKey(key, notation) } : { start, end: toBytes(end, notation) };
}

/**
 * Whether a key is a single zero byte. As in etcd, that is the first possible key, and as the end of a range it means
 * that the range has no upper bound.
 */
export function isZero(key: Span["start"]): boolean {
  return key === "\0" || (key instanceof Uint8Array && key.join() === "0");
}

export function mayBeAllKeys({ all, start, end }: Span): boolean {
  return all === true || (isZero(start) && (end === undefined || isZero(end)));
}

/**
 * Prints the result of a command that overwrites or deletes, and names the group at a terminal. Scripts read
 * standard output, and may take any text on standard error for a failure.
 */
export async function reportChange({ connection, output }: Context, result: object, line?: string): Promise<void> {
  if (output.isJson) {
    await output.json({ ...result, group: connection.group });
    return;
  }
  if (line !== undefined) await output.line(line);
  if (process.stderr.isTTY) output.note(`in ${connection.name}`);
}

/** Refuses an empty name, which often comes from an unset variable of a script, and must not select the default. */
export function parseName(text: string): string {
  if (text.trim() === "") throw new InvalidArgumentError("The name is empty.");
  return text;
}

/**
 * Throws a `CliError`, because for an `InvalidArgumentError` commander would print the text, which may be the password.
 */
function parseUser(text: string): string {
  if (!text.includes(":")) throw new CliError("--user takes the name, a colon and the password.", exitCode.usage);
  return text;
}

/** Seconds, or a number with a unit, such as `500ms` or `1h30m`. */
export function parseDuration(text: string): number {
  const durationMs = parseTtlMs(text);
  if (durationMs !== undefined) return durationMs;
  throw new InvalidArgumentError("Write a number with a unit, such as 500ms, 30s, 5m, 2h or 1d.");
}

/** Parses a positive duration. */
export function parseLifetime(text: string): number {
  const durationMs = parseDuration(text);
  if (durationMs < 1) throw new InvalidArgumentError("It must be longer than 0.");
  return durationMs;
}

/** A duration for a timer, which fires at once if it is set to more than 2^31 ms. */
export function parseInterval(text: string): number {
  const durationMs = parseLifetime(text);
  if (durationMs > parseDuration("24d")) throw new InvalidArgumentError("It must be at most 24d.");
  return durationMs;
}

export function parseCount(text: string): number {
  const count = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(count)) throw new InvalidArgumentError("Write a whole number.");
  return count;
}

/**
 * Refuses an ambiguous id. raftctl prints lease ids in decimal, and etcdctl as 16 hexadecimal digits. An id of 16
 * digits with a leading zero and no letter can be either, and would name two different leases.
 */
export function parseLeaseId(text: string): string {
  if (!/^0\d{15}$/.test(text) || BigInt(text) === BigInt(`0x${text}`)) return text;
  throw new InvalidArgumentError(
    `Write ${BigInt(`0x${text}`)} if etcdctl has printed this id, or else ${BigInt(text)}.`,
  );
}

export function parseInteger(text: string): bigint {
  if (!/^[+-]?\d+$/.test(text)) throw new InvalidArgumentError("Write a whole number.");
  return BigInt(text);
}

const sizeUnits: Readonly<Record<string, number>> = {
  "": 1,
  kB: 1e3,
  MB: 1e6,
  GB: 1e9,
  KiB: 1 << 10,
  MiB: 1 << 20,
  GiB: 1 << 30,
};

/** Bytes, or a number with a unit, such as `50MiB`. */
export function parseSize(text: string): number {
  const [, amount, unit = ""] = /^(\d+) ?(kB|MB|GB|KiB|MiB|GiB|)$/.exec(text) ?? [];
  if (amount === undefined) throw new InvalidArgumentError("Write a number of bytes, or a size such as 50MB or 50MiB.");
  return Number(amount) * (sizeUnits[unit] ?? 1);
}

const repeatedSignalMs = 200;

/** Ends the process by the signal that has aborted `untilInterrupted`, whatever it still waits for. */
export function endBy({ reason }: AbortSignal): void {
  process.removeAllListeners(String(reason)).kill(process.pid, String(reason));
}

/** Aborts when the user presses Ctrl-C, or the process is asked to terminate. */
export function untilInterrupted(): AbortSignal {
  const controller = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    const interrupt = (): void => {
      controller.abort(signal);
      // `timeout` and npm can deliver one signal twice. A later one ends the process at once.
      setTimeout(() => process.off(signal, interrupt), repeatedSignalMs).unref();
    };
    process.on(signal, interrupt);
  }
  return controller.signal;
}
