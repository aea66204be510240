/** Encodes and decodes base64 and base64url. */

const base64Url = /^[A-Za-z0-9_-]*$/;
const [lineFeed, carriageReturn, plus, minus, slash, underscore] = [0x0a, 0x0d, 0x2b, 0x2d, 0x2f, 0x5f];
/** The form that most encoders write. */
const usual = /^[A-Za-z0-9+/]*={0,2}$/;
/**
 * The last character of base64 can have unused bits, which encoders set to zero. These are the characters for which
 * they are zero, by the length of the text modulo 4.
 */
const lastCharacters = ["", "", "AQgw", "AEIMQUYcgkosw048"] as const;

export function encodeBase64(bytes: Uint8Array): string {
  return bytes.toBase64();
}

/** base64url without padding: it needs no percent-encoding in an address. */
export function encodeBase64Url(bytes: Uint8Array): string {
  return bytes.toBase64({ alphabet: "base64url", omitPadding: true });
}

/** Undefined for an invalid text. */
export function decodeBase64Url(text: string): Uint8Array | undefined {
  return base64Url.test(text) ? decodeBase64(text) : undefined;
}

/**
 * Accepts the standard and the URL alphabet, padded or not, in any number of lines: MIME (RFC 2045) cuts lines.
 * Undefined for an invalid text.
 */
export function decodeBase64(text: string): Uint8Array | undefined {
  const isUsual = usual.test(text);
  const standard = isUsual ? text : inStandardAlphabet(text);
  if (!isUsual && !usual.test(standard)) return undefined;
  const end = standard.indexOf("=", standard.length - 2);
  const isWhole = end < 0 ? endsWithByte(standard) : standard.length % 4 === 0 && endsWithByte(standard.slice(0, end));
  return isWhole ? Uint8Array.fromBase64(standard) : undefined;
}

/**
 * Converts a text to the standard alphabet, and removes its line ends. `replaceAll` would take some fifty bytes of memory
 * for each match.
 */
function inStandardAlphabet(text: string): string {
  const codes = new TextEncoder().encode(text);
  let length = 0;
  for (let at = 0, end = codes.length; at < end; at += 1) {
    const code = codes[at] ?? 0;
    if (code === lineFeed || code === carriageReturn) continue;
    codes[length] = code === minus ? plus : code === underscore ? slash : code;
    length += 1;
  }
  return new TextDecoder("utf-8", { fatal: false, ignoreBOM: true }).decode(codes.subarray(0, length));
}

/**
 * Whether the unused bits of the last character are zero. Encoders set them to zero, so a text that fails this check is
 * not base64, or was truncated.
 */
function endsWithByte(text: string): boolean {
  const rest = text.length % 4;
  return rest === 0 || (lastCharacters[rest] ?? "").includes(text.at(-1) ?? "?");
}
