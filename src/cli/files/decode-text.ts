/** Decodes the text of a file by its byte order mark or its bytes. */

import { CliError, exitCode } from "../exit.ts";
import { visible } from "../terminal/visible.ts";
import { OpenQuestion } from "./record.ts";

const marks = [
  { bytes: [0xef, 0xbb, 0xbf], encoding: "utf-8" },
  { bytes: [0xff, 0xfe], encoding: "utf-16le" },
  { bytes: [0xfe, 0xff], encoding: "utf-16be" },
];
/** The encodings that Windows, older Macs and Linux used before UTF-8. */
const legacyEncodings = [
  "windows-1252",
  "windows-1250",
  "windows-1251",
  "macintosh",
  // These have unassigned bytes, so few other files decode as them.
  "shift_jis",
  "gbk",
  "euc-kr",
];
const sampleBytes = 1 << 16;
const strict = { fatal: true, ignoreBOM: false };
/**
 * The characters that Windows-1252 assigns to the bytes 0x80 to 0x9F. Five of those bytes are unassigned, and remain
 * control characters.
 */
const windows1252 = "€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008DŽ\u008F\u0090‘’“”•–—˜™š›œ\u009DžŸ";

const sheet = { kind: "a spreadsheet or an archive", hint: "Save the sheet as CSV, and import that." };
const binaries = [
  { bytes: [0x50, 0x4b, 0x03, 0x04], ...sheet },
  { bytes: [0xd0, 0xcf, 0x11, 0xe0], ...sheet },
  { bytes: [0x1f, 0x8b], kind: "compressed", hint: "`raftctl restore` reads backups. Unpack others with gunzip." },
];

/** Refuses common binary formats. */
export function refuseBinary(file: Uint8Array): void {
  const known = binaries.find(({ bytes }) => startsWith(file, bytes));
  if (known !== undefined) throw new CliError(`The file is ${known.kind}.`, exitCode.usage, known.hint);
}

export function decodeText(bytes: Uint8Array, encoding?: string): string {
  const text = decode(bytes, encoding ?? marks.find((mark) => startsWith(bytes, mark.bytes))?.encoding);
  const at = text.indexOf("\0");
  if (at === -1) return text;
  throw new CliError("The file is not text: it has zero bytes.", exitCode.usage, "Store it with `raftctl put --file`.");
}

function decode(bytes: Uint8Array, encoding: string | undefined): string {
  const known = encoding ?? utf16Of(bytes);
  if (known !== undefined) return decodeAs(bytes, known);
  try {
    return new TextDecoder("utf-8", strict).decode(bytes);
  } catch {
    throw questionOf(bytes);
  }
}

function decodeAs(bytes: Uint8Array, encoding: string): string {
  try {
    void new TextDecoder(encoding);
  } catch {
    const examples = ["utf-8", "utf-16le", ...legacyEncodings].join(", ");
    throw new CliError(`There is no encoding ${encoding}.`, exitCode.usage, `Supported encodings include ${examples}.`);
  }
  try {
    return decodeStrictly(bytes, encoding);
  } catch {
    throw new CliError(`The file is not valid ${encoding}.`, exitCode.usage, "Choose another --encoding.");
  }
}

/** Throws for bytes that the encoding does not have. */
function decodeStrictly(bytes: Uint8Array, encoding: string): string {
  const decoder = new TextDecoder(encoding, strict);
  const text = decoder.decode(bytes);
  if (decoder.encoding !== "windows-1252") return text;
  // Node 20 and 22 decode Windows-1252 as Latin-1, so that € becomes a control character.
  return text.replaceAll(/[\u0080-\u009F]/g, (character) => windows1252.charAt(character.charCodeAt(0) - 0x80));
}

function startsWith(bytes: Uint8Array, mark: readonly number[]): boolean {
  return mark.every((byte, position) => bytes[position] === byte);
}

/**
 * Detects UTF-16 that has no byte order mark, and returns its encoding. In UTF-16 every other byte of Latin text is
 * zero, while text in other encodings has no zero bytes.
 */
function utf16Of(bytes: Uint8Array): string | undefined {
  const sample = bytes.subarray(0, sampleBytes);
  const zeros = [0, 0];
  for (const [position, byte] of sample.entries()) if (byte === 0) zeros[position % 2] = (zeros[position % 2] ?? 0) + 1;
  const [even = 0, odd = 0] = zeros;
  if (odd > sample.length / 8 && even < odd / 8) return "utf-16le";
  return even > sample.length / 8 && odd < even / 8 ? "utf-16be" : undefined;
}

/**
 * Returns the question that asks the user for the encoding of a file that is not UTF-8. The encoding can't be detected,
 * because the same bytes are different letters in each legacy encoding.
 */
function questionOf(bytes: Uint8Array): OpenQuestion {
  const lenient = new TextDecoder().decode(bytes);
  const at = lenient.indexOf("\uFFFD");
  const line = lenient.slice(0, at).split(/\r\n|\n|\r/).length;
  const readings = new Map<string, string>();
  for (const encoding of legacyEncodings) {
    try {
      const text = decodeStrictly(bytes, encoding);
      // Some encodings differ in letters that this file does not have.
      if (!readings.has(text)) readings.set(text, encoding);
    } catch {
      continue;
    }
  }
  const options = Array.from(readings, ([text, value]) => {
    const shown = text.split(/\r\n|\n|\r/)[line - 1] ?? "";
    return { value, label: `${value}: ${visible(shown.slice(0, 70))}` };
  });
  return new OpenQuestion(
    "encoding",
    `The file is not UTF-8 from line ${line} on. Which of these looks right?`,
    options,
    ["Choose with --encoding:", ...options.map(({ label }) => `  ${label}`)].join("\n"),
  );
}
