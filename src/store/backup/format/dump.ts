/**
 * Reads the keys of an export or of another store's dump, and checks that it is whole.
 *
 * Users often pass such files through `jq`, join several of them, or cut them short, so much of this module detects the
 * format, and looks for signs that data has been lost.
 */

import { Fields, parseJsonText } from "../../http/body/json-fields.ts";
import { decodeBase64 } from "../../../support/bytes/base64.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { maxKeyBytes, maxStoredValueBytes } from "../../model/limits.ts";
import type { LeaseId } from "../../model/model.ts";
import { Checksum } from "../../../support/bytes/checksum.ts";
import { latin1FromBytes } from "../../model/key-text.ts";
import { isObject } from "../../../support/json/json.ts";
import { YieldPoints, pause } from "../../../support/time/time.ts";
import { bulkAdvice, consulAdvice, type Dialect, etcdAdvice, listsOfKeys, mayBeBulk, readDialect } from "./dialects.ts";
import { ContentChecksum, type Entry, hexOf, readEntry } from "./entry.ts";
import { companionPrefix, rootOf } from "../../model/companions.ts";
import { isPrivate } from "../../model/private-keys.ts";
import { largeValueAdvice } from "../../model/large-values.ts";
import { archiveFormat, etcdSource, exportFormat } from "./export-writer.ts";
import { KeyNames } from "./key-names.ts";
import { Lines, maxPartLength, type TextDivider, type TextPart, Values } from "./text-parts.ts";
import { term } from "../../model/terms.ts";
import { type ErrorMessage, spell } from "../../../group/base/advice.ts";

export type DumpFormat = "export" | Dialect;

/**
 * An entry with facts about its export. `prefixBytes` is the length of the prefix that the export selected, which an
 * import can replace.
 */
export interface DumpedEntry extends Entry {
  readonly prefixBytes: number;
  /** Missing unless the entry is part of an export. */
  readonly source?: ExportSource;
}

/** The source of the keys, from the first line of an export. */
export interface ExportSource {
  readonly group: string | undefined;
  /**
   * Which keys of that group the export has. `range` is one part of a backup's full copy. `selection` is a prefix, or
   * the changes since a revision.
   */
  readonly extent: "all" | "range" | "selection";
}

/**
 * Matches the start of a dump that has one entry of this store per line. This and the next patterns detect the format.
 */
const startOfLine = /^\{\s*"(?:export|end|key|key_encoding|value|encoding|content_type|metadata|ttl_ms|lease)"\s*:/;
/**
 * Matches the start of the output of `wrangler kv bulk get`, which is one object with the keys as its member names. It
 * has several lines unless `jq -c` has joined them. A key can have a name such as `key`, so a single line is recognized
 * by its nested `value`.
 */
const startOfBulk = /^\{(?:[ \t\r]*\n|\s*"(?:export|end|key|value)"\s*:\s*\{\s*"value")/;
/** The start of an entry or of an export that was indented. */
const indentedLine =
  /^\{[^\S\n]*\n\s*(?:"export"\s*:\s*\{\s*"format"|"key"\s*:\s*"(?:[^"\\]|\\.)*",\s*"(?:key_encoding|value|deleted)"\s*:|"value"\s*:\s*"(?:[^"\\]|\\.)*",\s*"key"\s*:)/;
/**
 * Matches a line with one key of etcd, as in the snapshots of this store's etcd API or from `jq -c '.kvs[]'`. Its
 * second field is `create_revision`, whereas a line of an export has the value there.
 */
const startOfEtcdLine = /^\{ *"key": *"[^"]*", *"create_revision":/;
/** Matches a line with one key of etcd whose fields `jq` has sorted or selected. */
const startOfEtcdFields = /^\{ *"(?:key|value|create_revision|mod_revision|version|lease)":/;
/** The number of characters from which the format of a dump is detected. */
const enoughLength = 1024;
/** The number of characters that are read together. */
const pieceLength = 16 * 1024;
/** While a long line arrives, more memory is reserved each time that it has grown by this many characters. */
const reservedStep = 256 * 1024;
/**
 * The memory that an import needs for each lease. The unit is characters of text, because the reader reserves memory in
 * that unit.
 */
const leaseLength = 72;
/**
 * A dump of Workers KV can be one object whose member names are the keys. This many of those names are remembered, to
 * detect a name that occurs twice.
 */
const maxNames = 1000;
const maxLosses = 10;
const maxCauseLength = 1000;
const noValues = "The keys of the dump have no values, as with etcdctl's --keys-only.";
export const notText =
  "The body must be UTF-8. Save it as UTF-8, and send it again. " +
  "A snapshot of etcd needs `raftctl restore`. " +
  "In place of a snapshot of Consul, send the output of `consul kv export`.";
const accepted = "an export of this API, or a dump of Workers KV, Consul or etcd";

/**
 * Pairs of field names. If an object has both members of a pair, they are probably the fields of one entry, and not two
 * keys of Workers KV.
 */
const partners: ReadonlyMap<string, string> = new Map(
  Object.entries({ key: "value", value: "key", Key: "Value", Value: "Key" }),
);

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * One pass over a dump, which can be larger than the memory and whose format is often unknown. Set the options
 * (`skipsLarge`, `maxLength`, `reserve`), and iterate `entries` once.
 *
 * The other public fields describe what has been read so far.
 *
 * - Entries are yielded before the checksum that covers them is read. So a caller may take the dump for complete only
 *   when `entries` has ended without an error. Even then it has to report `losses`, and only `isVerified` shows that
 *   checksums have covered every line.
 * - No entry has a value that is too large for the store. Unless `skipsLarge` is set, the first such value ends the
 *   entries. The reader still reads on, so that its error can name the other large keys.
 * - If the dump shows a sign of missing or damaged data, the reader throws, unless the caller accepts the loss.
 * - The reader keeps no entry that it has yielded. Its memory grows with the unfinished line or value and with the
 *   number of leases, and it calls `reserve` for both.
 */
export class DumpReader {
  /** Known after the first entries. */
  format: DumpFormat | null = null;
  /** The number of entries so far. */
  keys = 0;
  /** The number of the last line or value that was read. */
  lastNumber = 0;
  /** The revision of an export, or the highest in a dump of etcd. Null for other dumps. */
  revision: number | null = null;
  /** Whether the keys are from etcd, as JSON or as the export of a snapshot. */
  isOfEtcd = false;
  /**
   * Whether keys whose values are too large for the store are skipped. Otherwise no entry is yielded from the first
   * such key on, and an error at the end of the dump names them.
   */
  skipsLarge = false;
  /** The longest line or value that is read. */
  maxLength = maxPartLength;
  private readonly large = new KeyNames();
  private readonly nulls = new KeyNames();
  private hasEtcdHeader = false;
  /** Whether all entries so far can be Consul's without flags, and whether one of them is unlikely to be plain text. */
  private readonly asConsul = { isPossible: true, isLikely: false };
  /** The first signs of loss. */
  readonly losses: ErrorMessage[] = [];
  private readonly acceptsLoss: boolean;
  private readonly named: Dialect | undefined;
  /** The number of keys in the source, if the dump states it. */
  private count = 0;
  /** Whether the present dump of etcd has shown a value. Undefined before its first key. */
  private hasValues: boolean | undefined;
  private readonly chunks: AsyncIterable<string>;
  private readonly nowMs: number;
  /** The first keys that were the names of members. */
  private readonly names = new Set<string>();
  /** The namespace of Consul that the last key was in. */
  private space: string | undefined;
  private section: Section | null = null;
  /** The number of entries since the last line that begins or ends an export. */
  private unframedKeys = 0;
  private hasUncheckedLines = false;
  /** Whether all entries so far look like those of etcd, and were read as text. */
  private seemsEncoded = true;
  /** Whether the dump has the lines of an export, and not the values of a dialect. */
  private isOfLines = false;
  /** Whether the exports so far have different prefixes. */
  private hasMixedPrefixes = false;
  private firstPrefix: string | undefined;
  /**
   * For each lease id, the export that has named it last, if any. Two groups can use the same id for different leases.
   */
  private readonly leases = new Map<LeaseId, { source: ExportSource | undefined; leftMs: number | null }>();
  /** At least the number of leases that an import grants. */
  private leaseCount = 0;
  private content = new ContentChecksum(0);

  /**
   * Waits until memory for `length` characters is reserved. It is called while a long line or value arrives, once after
   * its end, and when the dump names many leases.
   */
  reserve: (length: number) => Promise<void> = () => Promise.resolve();

  /**
   * @param acceptsLoss whether the dump may show signs of loss, and records without a value may empty a key
   * @param named the format, if it is not to be detected
   */
  constructor(chunks: AsyncIterable<string>, nowMs: number, acceptsLoss = false, named?: Dialect) {
    this.named = named;
    this.format = named ?? null;
    this.acceptsLoss = acceptsLoss;
    this.chunks = chunks;
    this.nowMs = nowMs;
  }

  /** At the end: true if each line belongs to an export that ended with the checksum of its lines. */
  get isVerified(): boolean {
    return this.format === "export" && this.section === null && !this.hasUncheckedLines;
  }

  /** At the end: a warning about the dump as a whole, which does not mean that a key is lost. */
  get warning(): string | undefined {
    if (this.format !== "etcd" || this.hasEtcdHeader) return undefined;
    return "The dump has no header with etcd's revision, so new revisions and fencing tokens may be lower than etcd's.";
  }

  /** The number of keys that the entries leave out. */
  get skipped(): number {
    return this.large.count + this.nulls.count;
  }

  /** Throws unless the entries so far can move to one new prefix. */
  requireOnePrefix(): void {
    if (!this.hasMixedPrefixes) return;
    const cause = "The file has exports of different prefixes, whose keys could replace each other under one prefix.";
    throw new ApiError("invalid_body", `${cause} Import each export by itself.`);
  }

  /** The `content` in the last line of an export with the same keys, if the dump has them in order. */
  get contentChecksum(): string {
    return this.content.text;
  }

  /** Throws an `ApiError` that names the position and the cause for an invalid, altered or truncated dump. */
  async *entries(): AsyncGenerator<readonly DumpedEntry[], void> {
    let divider: TextDivider | null = null;
    let [start, blankLines, reserved] = ["", 0, 0];
    for await (const text of piecesOf(this.chunks)) {
      if (divider !== null) {
        yield this.read(divider.take(text, this.maxLength));
        const bufferedLength = divider.openLength + this.leaseCount * leaseLength;
        const length = Math.floor(bufferedLength / reservedStep) * reservedStep;
        if (length !== reserved) await this.reserve((reserved = length));
        continue;
      }
      start += text;
      if (start.trim() === "") {
        blankLines += start.split("\n").length - 1;
        start = "";
      }
      if (start.trimStart().length < enoughLength) continue;
      divider = this.dividerOf(start, blankLines);
      yield this.read(divider.take(start));
    }
    if (divider === null) {
      divider = this.dividerOf(start, blankLines);
      yield this.read(divider.take(start));
    }
    yield this.read(divider.end());
    const otherText = divider instanceof Values ? divider.otherText.trim() : "";
    if (otherText !== "") this.lose(`The JSON of the dump is followed by other text: ${JSON.stringify(otherText)}.`);
    this.checkEnd();
    this.endDump();
  }

  private dividerOf(whole: string, blankLines: number): TextDivider {
    const start = whole.trimStart();
    if (start === "") throw new ApiError("invalid_body", `The body is empty. It must be ${accepted}.`);
    const { named } = this;
    if (named === undefined ? startOfEtcdLine.test(start) : named === "etcd" && startOfEtcdFields.test(start)) {
      this.format = "etcd";
      return new Lines(blankLines);
    }
    if (named === undefined && /^\{ *"(?:create|mod)_revision": *"?\d+"?, *"key":/.test(start)) {
      throw new ApiError("invalid_body", (door) => `Line 1 can be a key of etcd or of an export. ${etcdAdvice(door)}`);
    }
    if (named !== "workers-kv" && indentedLine.test(start)) {
      const advice = "Write each entry on one line, as `jq -c` does.";
      throw new ApiError(
        "invalid_body",
        (door) => `The first entry spans several lines. ${advice} ${bulkAdvice(door)}`,
      );
    }
    const seemsOfLines = startOfLine.test(start) && !startOfBulk.test(start);
    if (named === undefined ? seemsOfLines : named === "lines" && start.startsWith("{")) {
      this.format = "lines";
      this.isOfLines = true;
      return new Lines(blankLines);
    }
    if (/^[[{]/.test(start)) return new Values(listsOfKeys);
    if (/^(?:```|~~~)/.test(start)) {
      throw new ApiError("invalid_body", "The body begins with a Markdown code fence. Delete the lines of the fence.");
    }
    const advice = start.startsWith("--")
      ? "Send the file alone, as with curl's --data-binary, and not as a form."
      : "`raftctl import` reads tables and .env files.";
    throw new ApiError("invalid_body", `The body must be ${accepted}, in JSON. ${advice}`);
  }

  private read(parts: readonly TextPart[]): DumpedEntry[] {
    return parts.flatMap((part) => {
      if (part.isJoined) this.endDump();
      const entry = this.readPart(part);
      this.lastNumber = part.number;
      if (entry === null) return [];
      if (this.format === "etcd" && this.hasValues !== true) this.hasValues = entry.value?.length !== 0;
      this.keys += 1;
      this.content.add(entry);
      this.seemsEncoded &&= this.named === undefined && isOfText(this.format) && seemsEncoded(entry);
      const isLarge = (entry.value?.length ?? 0) > maxStoredValueBytes;
      if (isLarge) this.large.add(decoder.decode(entry.key));
      if (this.skipsLarge ? isLarge : this.large.count > 0) return [];
      const { prefixBytes = 0, source } = this.section ?? {};
      const asEmpty = this.acceptsLoss && { lacksValue: false };
      return { ...entry, ...asEmpty, prefixBytes, ...(source && { source }) };
    });
  }

  private readPart(part: TextPart): Entry | null {
    try {
      return this.isOfLines ? this.readLine(part) : this.readValue(part);
    } catch (error) {
      // If the very first line is invalid, the format was only guessed from its first field, and it may be a dump of
      // Workers KV.
      const isGuess = this.named === undefined && this.lastNumber === 0 && this.format !== null;
      if (!isGuess || !(error instanceof ApiError)) throw error;
      if (!mayBeBulk(parseLine(part.text, `Line ${part.number}`))) throw error;
      throw new ApiError(error.code, (door) => `${error.messageIn(door)} ${bulkAdvice(door)}`);
    }
  }

  /** etcd leaves out an empty value, so only a dump without any value shows a loss. Joined dumps count separately. */
  private endDump(): void {
    if (this.hasValues === false) this.lose(noValues);
    this.hasValues = undefined;
  }

  /** Reports a sign that the dump lacks data of its source. Throws unless the caller accepts the loss. */
  private lose(sign: ErrorMessage, remedy: ErrorMessage = "Make the dump again"): void {
    if (!this.acceptsLoss) {
      throw new ApiError(
        "invalid_body",
        (door) =>
          `${spell(sign, door)} ${spell(remedy, door)}, or import it as it is with ${term(door, "flag", "accept_loss")}.`,
      );
    }
    if (this.losses.length < maxLosses) this.losses.push(sign);
  }

  private readValue(part: TextPart): Entry | null {
    const known = this.format === "export" ? null : this.format;
    const {
      dialect,
      entry,
      loss,
      count = 0,
      name,
      space,
      revision = 0,
      missing,
    } = readDialect(part, known, this.named !== undefined, this.nowMs);
    if (loss !== undefined) this.lose(loss);
    if (name !== undefined) this.checkName(name);
    if (missing !== undefined) this.nulls.add(missing);
    if (revision > 0) this.revision = Math.max(this.revision ?? 0, revision);
    this.hasEtcdHeader ||= revision > 0 && entry === null;
    this.isOfEtcd = dialect === "etcd";
    const { asConsul } = this;
    asConsul.isPossible &&=
      this.named === undefined && dialect === "workers-kv" && name === undefined && mayBeOfConsul(entry);
    asConsul.isLikely ||= asConsul.isPossible && isUnlikeWord(entry?.value ?? new Uint8Array(0));
    if (this.space !== undefined && space !== this.space) {
      this.lose(
        `Value ${part.number} belongs to another namespace or partition, whose keys would replace earlier ones.`,
      );
    }
    this.space = space;
    this.count += count;
    this.format = dialect;
    return entry && this.withLease(entry, `Value ${part.number}`);
  }

  /**
   * Reports a loss if the member names seem to be fields and not keys. A record with unknown fields looks like a dump
   * of Workers KV, and each of its fields would be imported as a key. The signs are a repeated name, or both `key` and
   * `value`.
   */
  private checkName(name: string): void {
    const partner = this.named === undefined ? partners.get(name) : undefined;
    const other = [name, partner].find((one) => one !== undefined && this.names.has(one));
    if (other !== undefined) {
      const seen = other === name ? `${JSON.stringify(name)} twice` : `"${other}" and "${name}"`;
      const sign = `The dump has the names ${seen}, so they seem to be fields and not keys. A line must begin with "key".`;
      this.lose(other === name ? sign : (door) => `${sign} ${bulkAdvice(door)}`);
    }
    if (this.names.size < maxNames) this.names.add(name);
  }

  private readLine({ number, text }: TextPart): Entry | null {
    const path = `Line ${number}`;
    const json = parseLine(text, path);
    const [name = "", other] = isObject(json) ? Object.keys(json) : [];
    const frame = isObject(json) && other === undefined ? json[name] : undefined;
    if (isObject(frame) && name === "export") {
      if (this.section !== null) {
        this.lose(`${path} begins an export, but the previous one is truncated: it has no last line with "end".`);
        this.hasUncheckedLines = true;
      }
      this.section = new Section(new Fields(frame, path, headerFields));
      this.content = new ContentChecksum(this.section.prefixBytes);
      // A prefix and its companions move together.
      const companions = companionPrefix(this.section.prefix) ?? this.section.prefix;
      const prefix = companions.subarray(isPrivate(companions) ? rootOf(companions).length : 0).join();
      this.firstPrefix ??= prefix;
      this.hasMixedPrefixes ||= this.firstPrefix !== prefix;
      this.format = "export";
      this.revision = this.section.revision === null ? null : Math.max(this.revision ?? 0, this.section.revision);
      this.isOfEtcd = this.section.source.group === etcdSource;
      this.unframedKeys = 0;
    } else if (isObject(frame) && name === "end") {
      const end = new Fields(frame, path, endFields);
      if (this.section === null && Number(frame["keys"]) > this.unframedKeys) {
        this.lose(`${path} ends an export of ${String(frame["keys"])} keys, but only ${this.unframedKeys} precede it.`);
      }
      this.hasUncheckedLines ||= this.section === null;
      this.section?.finish(end, this.content);
      this.unframedKeys = 0;
      this.section = null;
      return null;
    } else if (isObject(frame) && name === "error") {
      const cause = typeof frame["message"] === "string" ? frame["message"].slice(0, maxCauseLength) : "";
      throw new ApiError("invalid_body", `${path}: the export was not completed. ${cause}`);
    }
    this.section?.add(text);
    if (isObject(frame) && name === "export") return null;
    const entry = readEntry(json, path);
    this.section?.check(entry, path);
    this.unframedKeys += 1;
    this.hasUncheckedLines ||= this.section === null;
    return this.withLease(entry, path);
  }

  private withLease(entry: Entry, path: string): Entry {
    const { lifetime } = entry;
    if (typeof lifetime?.lease !== "string") return entry;
    const source = this.section?.source;
    const last = this.leases.get(lifetime.lease);
    if (source !== undefined && (last?.source ?? source).group !== source.group) {
      const cause = `${path} has a lease with the same id as one of another group's export.`;
      throw new ApiError("invalid_body", `${cause} Import each export by itself.`);
    }
    const isSameExport = source !== undefined && last?.source === source;
    const leftMs = isSameExport && (last.leftMs ?? 0) > 0 ? last.leftMs : lifetime.leftMs;
    if (leftMs !== last?.leftMs) this.leaseCount += 1;
    this.leases.set(lifetime.lease, { source: source ?? last?.source, leftMs });
    return leftMs === null ? entry : { ...entry, lifetime: { ...lifetime, leaseLeftMs: leftMs } };
  }

  private checkEnd(): void {
    const { large, nulls, asConsul, losses } = this;
    if (large.count > 0) {
      const message = `A value must be at most ${maxStoredValueBytes} bytes long. These keys have larger ones`;
      const advice = `\`raftctl restore --skip-large\` restores the others. ${largeValueAdvice}`;
      if (!this.skipsLarge) throw new ApiError("invalid_body", `${message}: ${large.text}. ${advice}`);
      losses.push(`${message}, and were skipped: ${large.text}.`);
    }
    if (nulls.count > 0) this.lose(`These keys have the value null, and can only be skipped: ${nulls.text}.`);
    const asText: ErrorMessage = (door) => `If they are text, add ${term(door, "format", `${this.format}`)}`;
    if (this.keys > 0 && this.seemsEncoded) {
      this.lose(
        (door) => `All keys and values look like base64. ${term(door, "format", "etcd")} decodes them.`,
        asText,
      );
    } else if (asConsul.isPossible && asConsul.isLikely) {
      this.lose((door) => `All values look like base64. ${consulAdvice(door)}`, asText);
    }
    if (this.count > this.keys) this.lose(`The dump has ${this.keys} keys, but its count is ${this.count}.`);
    if (this.section === null) return;
    throw new ApiError(
      "invalid_body",
      `The export is truncated: line ${this.lastNumber} must be followed by more, up to a last line with "end".`,
    );
  }
}

function isOfText(format: DumpFormat | null): boolean {
  return format === "lines" || format === "workers-kv";
}

function beginsLikeBase64(bytes: Uint8Array): boolean {
  return bytes.length % 4 === 0 && /^[A-Za-z\d+/]*={0,2}$/.test(latin1FromBytes(bytes.subarray(0, maxKeyBytes)));
}

/** Whether the key is printable text in base64, and the value begins like base64. Few words are. */
function seemsEncoded({ key, value }: Entry): boolean {
  const isText = (bytes?: Uint8Array): boolean => bytes?.every((byte) => byte >= 0x20 && byte < 0x7f) === true;
  return value !== null && [key, value].every(beginsLikeBase64) && isText(decodeBase64(latin1FromBytes(key)));
}

function mayBeOfConsul(entry: Entry | null): boolean {
  return entry?.metadata === "" && entry.lifetime === null && entry.value !== null && beginsLikeBase64(entry.value);
}

/** Words such as `prod` are valid base64 too. They have no padding, and rarely decode to text. */
function isUnlikeWord(base64: Uint8Array): boolean {
  const start = decodeBase64(latin1FromBytes(base64.subarray(0, maxKeyBytes)));
  return base64.at(-1) === 0x3d || /^(?:[^\p{C}\uFFFD]|[\t\r\n])+$/u.test(decoder.decode(start));
}

/** Yields to other requests of this isolate between the pieces, because much of a dump may have arrived already. */
async function* piecesOf(chunks: AsyncIterable<string>): AsyncGenerator<string, void> {
  const yields = new YieldPoints();
  let blanks = 0;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at += pieceLength) {
      const piece = chunk.slice(at, at + pieceLength);
      blanks = piece.trim() === "" ? blanks + piece.length : 0;
      if (blanks > maxPartLength) {
        throw new ApiError("too_large", `The dump has more than ${maxPartLength} blanks in a row.`);
      }
      yield piece;
      if (yields.areDueAfter(piece.length)) await pause(0);
    }
  }
}

function parseLine(text: string, path: string): unknown {
  try {
    return parseJsonText(text, path);
  } catch (error) {
    if (!/\}\s*\{/.test(text)) throw error;
    const advice = "Write one on each line, and send them with curl's --data-binary, because -d removes line breaks.";
    throw new ApiError("invalid_body", `${path} has several entries. ${advice}`);
  }
}

const headerFields = ["format", "group", "prefix", "prefix_encoding", "since", "revision", "time"];
/** The limit of the group's name in a header. Each entry that waits to be written retains that name. */
const maxGroupLength = 256;
const endFields = ["keys", "content", "checksum"];

/** An export from its first line on. */
class Section {
  readonly prefixBytes: number;
  /** Null if it has only the changes since another revision. */
  readonly revision: number | null;
  readonly source: ExportSource;
  readonly prefix: Uint8Array;
  private readonly checksum = new Checksum();
  private keys = 0;

  constructor(header: Fields) {
    const format = header.number("format");
    if (format !== exportFormat && format !== archiveFormat) {
      header.refuse("format", `is ${format}, and this version reads formats ${exportFormat} and ${archiveFormat}`);
    }
    this.prefix = header.bytes("prefix", "prefix_encoding") ?? new Uint8Array(0);
    this.prefixBytes = this.prefix.length;
    if (this.prefixBytes > maxKeyBytes) header.refuse("prefix", `must have at most ${maxKeyBytes} bytes`);
    this.revision = header.has("since") ? null : header.number("revision");
    const unselected = format === exportFormat ? "all" : "range";
    this.source = {
      group: header.text("group", maxGroupLength),
      extent: this.prefixBytes > 0 || this.revision === null ? "selection" : unselected,
    };
  }

  /** The line ends that a client may have changed do not count. */
  add(line: string): void {
    this.checksum.add(encoder.encode(`${line}\n`));
  }

  check({ key }: Entry, path: string): void {
    this.keys += 1;
    if (this.prefix.every((byte, at) => byte === key[at])) return;
    throw new ApiError("invalid_body", `${path}.key must have the prefix in the first line.`);
  }

  finish(end: Fields, content: ContentChecksum): void {
    const keys = end.number("keys");
    if (keys !== this.keys) {
      end.refuse("keys", `is ${keys}, but the export has ${this.keys}: lines were removed or added`);
    }
    if (end.text("checksum") !== hexOf(this.checksum)) {
      end.refuse("checksum", "does not match the preceding lines: the export was altered");
    }
    if (end.text("content") !== content.text) end.refuse("content", "does not match the preceding keys");
  }
}
