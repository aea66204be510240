/**
 * Replaces an `:authority` that HTTP/2 forbids, before Node's parser refuses the call.
 *
 * etcd accepts any value in that header. Its own Go client sends `#initially=[…]` in version 3.5.0, and the endpoint
 * with its scheme for some calls of 3.4.
 */

const prefaceBytes = 24;
const frameHeadBytes = 9;
const headersFrame = 1;
const [paddedFlag, priorityFlag] = [0x08, 0x20];
/** The index of `:authority` in the static table of HPACK, the header compression of HTTP/2 (RFC 7541). */
const authorityIndex = 1;
/** Node ends the connection at a longer frame, so such a frame is passed on unread. */
const maxFrameBytes = 16_384;

/**
 * The characters of HPACK's Huffman code, by the length of their codes in bits. The code is canonical, so this table
 * determines it. Characters with longer codes occur in no address.
 */
const charactersByBits = new Map([
  [5, "012aceiost"],
  [6, " %-./3456789=A_bdfghlmnpru"],
  [7, ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"],
  [8, "&*,;XZ"],
  [10, '!"()?'],
  [11, "'+|"],
  [12, "#>"],
  [13, "\0$@[]~"],
]);

/** Filters the bytes that a client sends on one connection. */
export class AuthorityFilter {
  /** The beginning of a frame whose head, or whose headers, are incomplete. */
  private buffered: Buffer = Buffer.alloc(0);
  /** How many of the next bytes pass unread. */
  private passing = prefaceBytes;

  /** Takes the next bytes from the client, and returns the bytes that can be passed on to the server. */
  take(chunk: Buffer): Buffer {
    let rest = this.buffered.length === 0 ? chunk : Buffer.concat([this.buffered, chunk]);
    const parts: Buffer[] = [];
    for (;;) {
      const passed = rest.subarray(0, this.passing);
      parts.push(passed);
      this.passing -= passed.length;
      rest = rest.subarray(passed.length);
      if (rest.length < frameHeadBytes) break;
      const length = rest.readUIntBE(0, 3);
      const end = frameHeadBytes + length;
      if (rest[3] !== headersFrame || length > maxFrameBytes) this.passing = end;
      else if (rest.length < end) break;
      else {
        parts.push(withValidAuthority(rest.subarray(0, end)));
        rest = rest.subarray(end);
      }
    }
    this.buffered = rest;
    return Buffer.concat(parts);
  }
}

/**
 * Returns the frame with "-" in place of an invalid authority. In HPACK, client and server each keep a table of earlier
 * headers, which has a limited size. The new value is not longer than the old one, so the server's table keeps each
 * entry that the client's has, at the same index.
 */
function withValidAuthority(frame: Buffer): Buffer {
  const found = findAuthority(frame);
  if (found === undefined || /^[\w.:[\]-]*$/.test(found.text)) return frame;
  const mended = Buffer.concat([frame.subarray(0, found.start), Buffer.from("\u0001-"), frame.subarray(found.end)]);
  mended.writeUIntBE(mended.length - frameHeadBytes, 0, 3);
  return mended;
}

interface Literal {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/**
 * Finds the value of `:authority` in a frame of headers. Returns undefined if the frame only refers to a value that was
 * sent earlier. It also returns undefined for a malformed frame, which the server then reports.
 */
function findAuthority(frame: Buffer): Literal | undefined {
  const flags = frame.readUInt8(4);
  let at = frameHeadBytes + (flags & paddedFlag ? 1 : 0) + (flags & priorityFlag ? 5 : 0);
  const integer = (bits: number): number => {
    let value = (frame[at++] ?? 0) % 2 ** bits;
    for (let shift = 0, more = value === 2 ** bits - 1; more && shift < 28; shift += 7) {
      const byte = frame[at++] ?? 0;
      value += (byte & 0x7f) * 2 ** shift;
      more = byte >= 0x80;
    }
    return value;
  };
  while (at < frame.length) {
    const first = frame.readUInt8(at);
    const [isIndexed, isTableSize] = [first >= 0x80, first >> 5 === 1];
    const index = integer(isIndexed ? 7 : first >= 0x40 ? 6 : isTableSize ? 5 : 4);
    if (isIndexed || isTableSize) continue;
    // Index 0 means that the header's name is spelled out, which is taken for an ordinary header. Pseudo-headers such
    // as `:authority` come before all ordinary ones, so the search ends.
    if (index === 0) return undefined;
    const [start, length] = [at, integer(7)];
    const bytes = frame.subarray(at, (at += length));
    if (index !== authorityIndex || at > frame.length) continue;
    return { start, end: at, text: (frame[start] ?? 0) >= 0x80 ? decodeHuffman(bytes) : bytes.toString("latin1") };
  }
  return undefined;
}

/** Decodes a string. At the first character that `charactersByBits` lacks, it appends U+FFFD and stops. */
function decodeHuffman(bytes: Buffer): string {
  let [text, bits, rank] = ["", 0, 0];
  for (const byte of bytes) {
    for (let shift = 7; shift >= 0; shift -= 1) {
      bits += 1;
      if (bits > 13) return `${text}\uFFFD`;
      rank = 2 * rank + ((byte >> shift) & 1);
      const characters = charactersByBits.get(bits) ?? "";
      if (rank >= characters.length) rank -= characters.length;
      else [text, bits, rank] = [text + characters.charAt(rank), 0, 0];
    }
  }
  return text;
}
