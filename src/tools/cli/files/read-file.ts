/** Reads the keys of a file in any of the formats that `raftctl import` knows. */

import { extname } from "node:path";
import { CliError, exitCode } from "../exit.ts";
import { largeValueAdvice } from "../../../store/model/large-values.ts";
import { readProperties, readToml, readYaml } from "./config-file.ts";
import { decodeText } from "./decode-text.ts";
import { readEnv } from "./env-file.ts";
import { readJson, readJsonLines, readJsonObject } from "./json-file.ts";
import type { FileChoices, FileRecord } from "./file-record.ts";
import { readTable } from "./table.ts";

export const formats = ["csv", "tsv", "json", "ndjson", "object", "env", "yaml", "toml", "properties"] as const;
export type Format = (typeof formats)[number];

const extensions: Readonly<Record<string, Format>> = {
  ".csv": "csv",
  ".tsv": "tsv",
  ".tab": "tsv",
  ".txt": "csv",
  ".json": "json",
  ".ndjson": "ndjson",
  ".jsonl": "ndjson",
  ".env": "env",
  ".yaml": "yaml",
  ".yml": "yaml",
  ".toml": "toml",
  ".properties": "properties",
};

/** Infers the format from a file name, such as `.env.local` or Wrangler's `.dev.vars`. */
export function formatOf(path: string): Format | undefined {
  const name = path.split(/[/\\]/).at(-1) ?? "";
  return /^\.(?:env|dev\.vars)(?:\.|$)/.test(name) ? "env" : extensions[extname(name).toLowerCase()];
}

export function readRecords(bytes: Uint8Array, format: Format, choices: FileChoices): FileRecord[] {
  const text = decodeText(bytes, choices.encoding);
  if (text.trim() === "") throw new CliError("The file is empty.", exitCode.usage);
  if (/^\s*(?:`{3,}|~{3,})[\w .+-]*[\r\n]/.test(text)) {
    throw new CliError("The file begins with a Markdown code fence.", exitCode.usage, "Delete the lines of the fence.");
  }
  const records = parseRecords(text, format, choices);
  if (records.length === 0) throw new CliError("The file has no keys.", exitCode.usage);
  return records;
}

function parseRecords(text: string, format: Format, choices: FileChoices): FileRecord[] {
  try {
    return readersOf[format](text, choices);
  } catch (error) {
    // A regular expression runs out of stack at a quoted text of about 8 million characters.
    if (!(error instanceof RangeError) || !error.message.includes("call stack")) throw error;
    throw new CliError(
      "A text in the file is too long.",
      exitCode.usage,
      `A value can have at most 1.5 MiB. ${largeValueAdvice}`,
    );
  }
}

const readersOf: Readonly<Record<Format, (text: string, choices: FileChoices) => FileRecord[]>> = {
  csv: readTable,
  tsv: readTable,
  json: readJson,
  ndjson: readJsonLines,
  object: readJsonObject,
  env: readEnv,
  yaml: readYaml,
  toml: readToml,
  properties: readProperties,
};
