/** The records of an imported file, and the choices that resolve its ambiguities. */

import { CliError, exitCode } from "../exit.ts";

export interface FileRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType?: string;
  readonly metadata?: unknown;
  /**
   * The remaining TTL of the key, or 0 if it has expired. Null if the key has a lease but the file does not say when it
   * ends.
   */
  readonly ttlMs?: number | null;
  /** The first line of the record, counted from 1. */
  readonly line: number;
  /** Its document in a YAML file, counted from 1. */
  readonly document?: number;
}

/** The fields or columns in which an export names the encoding of its key and of its value. */
export const encodingNames = { key: "key_encoding", value: "encoding" } as const;

/** Decisions that the user can make by flags. */
export interface FileChoices {
  /** Whether the user named the format, which overrides the file name. */
  readonly isFormatNamed?: boolean;
  /** Receives warnings about content that is suspicious but unambiguous. */
  readonly warn?: (message: string) => void;
  /**
   * `key` and `value` select the columns or fields that have the keys and the values. Each is a name, or a column's
   * number if the table has no header.
   */
  readonly key?: string | undefined;
  readonly value?: string | undefined;
  readonly rows?: boolean | undefined;
  readonly separator?: string | undefined;
  readonly header?: boolean | undefined;
  readonly encoding?: string | undefined;
  readonly comments?: "keep" | "strip" | undefined;
  readonly escapes?: "expand" | "keep" | "lines" | undefined;
  readonly repeatedHeader?: "skip" | "keep" | undefined;
  readonly keyBlanks?: "keep" | "strip" | undefined;
  readonly quotes?: "keep" | "strip" | undefined;
  readonly nulls?: "skip" | "empty" | "text" | undefined;
  readonly columns?: "export" | "plain" | undefined;
  readonly duplicates?: "first" | "last" | undefined;
  readonly flatten?: boolean | undefined;
  readonly skipWithoutKey?: boolean | undefined;
  readonly acceptLoss?: boolean | undefined;
}

type Choice = Exclude<keyof FileChoices, "isFormatNamed" | "warn">;

/** Reports a sign that a file lacks data of its source. Throws unless the user accepts the loss. */
export function reportLoss(sign: string, { acceptLoss, warn }: FileChoices): void {
  if (acceptLoss !== true) throw new CliError(sign, exitCode.usage, "To import the file as it is, add --accept-loss.");
  warn?.(sign);
}

/**
 * A file has more than one reading. A person at a terminal chooses one of the options; otherwise the message names the
 * flag that decides.
 */
export class OpenQuestion extends CliError {
  readonly choice: Choice;
  readonly question: string;
  readonly options: readonly { readonly value: string; readonly label: string }[];

  constructor(
    choice: Choice,
    question: string,
    options: readonly { readonly value: string; readonly label: string }[],
    hint: string,
  ) {
    super(question, exitCode.usage, hint);
    this.choice = choice;
    this.question = question;
    this.options = options;
  }
}

/** Metadata of an exported entry. Throws if reading it changes its numbers. */
export function parseMetadata(json: string, line: number): unknown {
  const metadata: unknown = JSON.parse(json);
  if (!hasRoundedNumber(json)) return metadata;
  const hint = "`raftctl restore` keeps its digits, if each entry is on its own line.";
  throw wrongFile(line, "The metadata has a number beyond 2^53.", hint);
}

/** The maximum lifetime that the store accepts. */
const maxTtlMs = 9e12;

export function parseTtl(text: string, line: number): number {
  if (/^\d+$/.test(text) && Number(text) <= maxTtlMs) return Number(text);
  throw wrongFile(line, `ttl_ms must be a whole number from 0 to ${maxTtlMs}, not ${text}.`);
}

/** Whether valid JSON has a number that JavaScript would write as another integer, or as null. */
export function hasRoundedNumber(json: string): boolean {
  const tokens = json.match(/"[^"\\]*(?:\\.[^"\\]*)*"|[\d.eE+-]+/g) ?? [];
  const isRounded = (token: string): boolean => /^-?\d{16,}$/.test(token) && String(Number(token)) !== token;
  return tokens.some((token) => isRounded(token) || Math.abs(Number(token)) === Number.POSITIVE_INFINITY);
}

export function wrongFile(line: number, message: string, hint = ""): CliError {
  return new CliError(`Line ${line}: ${message}`, exitCode.usage, hint);
}
