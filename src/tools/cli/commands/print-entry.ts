/** Prints keys and their values. */

import type { Entry } from "../../../client/index.ts";
import { type Context, show } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { visibleBytes } from "../terminal/visible.ts";
import { entryJson } from "./entry-json.ts";

type Form = Pick<Context, "output" | "notation">;

const noBytes = new Uint8Array();

/** Prints the value alone, with its exact bytes into a pipe or file. */
export async function printValue(entry: Entry, { output, notation }: Form): Promise<void> {
  const value = entry.value ?? noBytes;
  if (output.isJson) await output.json(entryJson(entry));
  else if (notation === "text") await output.value(value);
  else await output.line(show(value, notation));
}

/** Prints one of several values. A pipe or file gets its exact bytes and a line break, as from etcdctl. */
export async function printListedValue({ value }: Entry, { output, notation }: Form): Promise<void> {
  if (output.isTerminal || notation !== "text") await output.line(show(value ?? noBytes, notation));
  else await output.value(Buffer.concat([value ?? noBytes, Buffer.from("\n")]));
}

export async function printEntry(entry: Entry, { output, notation }: Form): Promise<void> {
  if (output.isJson) await output.json(entryJson(entry));
  else await output.line(`${show(entry.keyBytes, notation)}\t${show(entry.value ?? noBytes, notation)}`);
}

export function noSuchKey(key: Uint8Array): CliError {
  return new CliError(`There is no key ${visibleBytes(key)}.`, exitCode.unmet);
}
