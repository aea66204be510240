/** Decodes the text of a file. */

import { readFileSync } from "node:fs";
import { textOf } from "../bytes.ts";
import { CliError, exitCode } from "../exit.ts";

const sheet = { kind: "a spreadsheet or an archive", hint: "Save the sheet as CSV, and import that." };
const binaries = [
  { bytes: [0x50, 0x4b, 0x03, 0x04], ...sheet },
  { bytes: [0xd0, 0xcf, 0x11, 0xe0], ...sheet },
  { bytes: [0x1f, 0x8b], kind: "compressed", hint: "`raftctl restore` reads backups. Unpack others with gunzip." },
];

export function refuseBinary(file: Uint8Array): void {
  const known = binaries.find(({ bytes }) => bytes.every((byte, position) => file[position] === byte));
  if (known !== undefined) throw new CliError(`The file is ${known.kind}.`, exitCode.usage, known.hint);
}

const encodingHint =
  "Save it as UTF-8, or name its encoding with --encoding, such as windows-1252 or utf-16le. `raftctl put --file` stores any bytes as one value.";

/** Drops a byte order mark at the start. Refuses invalid bytes instead of replacing them. */
export function decodeText(bytes: Uint8Array, encoding = "utf-8"): string {
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true, ignoreBOM: false }).decode(bytes);
  } catch (error) {
    const message =
      error instanceof RangeError ? `There is no encoding ${encoding}.` : `The file is not valid ${encoding}.`;
    throw new CliError(message, exitCode.usage, encodingHint);
  }
  if (!text.includes("\0")) return text;
  throw new CliError(`The file is not ${encoding} text: it has zero bytes.`, exitCode.usage, encodingHint);
}

/** Reads a file that will be written back, so it keeps a byte order mark and replaces no byte. */
export function readSource(file: string): string {
  const text = textOf(readFileSync(file));
  if (text !== undefined) return text;
  throw new CliError(`${file} is not valid utf-8.`, exitCode.usage, "Save it as UTF-8.");
}
