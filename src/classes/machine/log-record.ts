/**
 * The log's record of a replicated object's command: its changes, which every node repeats.
 *
 * Only the leader runs a command. A record is that of a command, with its result, or that of a migration. Its changes
 * are SQL statements with their bindings. A record that is too long for one entry is split into pieces.
 */

import { laterFormat } from "../../support/bytes/later-format.ts";
import { ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import { type Change, endsDefinitions } from "../tables/write-set-recorder.ts";

/** The first byte of each record. The commands that callers send begin with 1, so the two can't be confused. */
const formatVersion = 3;
/** The same layout, for a command whose result may share its row (`KeptResults`). */
const sharingVersion = 4;
/**
 * The format before `formatVersion`. Its commands can still be applied. Its migrations can't, because in that format each node
 * ran the code of its class itself.
 */
const earlierVersion = 2;
/** SQLite's rows have at most 2 MB, and each entry of the log is one. */
const maxPieceBytes = 1_700_000;

export type LogRecord =
  | WholeRecord
  | Piece
  /** Takes the place of a migration if the tables can't get a newer version yet. */
  | { readonly kind: "noMigration" };

export type WholeRecord = CommandRecord | MigrationRecord;

/** A part of a long record. The last one completes it. */
export interface Piece {
  readonly kind: "piece";
  readonly of: WholeRecord["kind"];
  readonly position: number;
  readonly count: number;
  readonly bytes: Uint8Array;
}

/** Changes the tables of the class. */
export interface MigrationRecord {
  readonly kind: "migration";
  /** The version that the tables have after it. */
  readonly version: number;
  readonly changes: readonly Change[];
}

export interface CommandRecord {
  readonly kind: "command";
  /** The object's time after the command. */
  readonly timeMs: number;
  /** The encoded result. */
  readonly result: Uint8Array;
  /** The call whose repetitions get the same result, and until when. Null if nothing can repeat it. */
  readonly kept: { readonly call: string; readonly untilMs: number; readonly mayShare?: boolean } | null;
  readonly changes: readonly Change[];
}

/** `defining` is a command that changes definitions. Its pieces count as those of a migration. */
const kinds = ["command", "piece", "migration", "noMigration", "defining"] as const;
const wholeKinds = ["command", "migration"] as const;

/** Returns the entries for the log, of which only a long record needs several. */
export function encodeLogRecord(record: WholeRecord): readonly Uint8Array[] {
  const defines = record.changes.some(endsDefinitions);
  const version = record.kind === "command" && record.kept?.mayShare === true ? sharingVersion : formatVersion;
  const writer = begin(defines ? "defining" : record.kind, 256, version);
  if (record.kind === "migration") writer.u8(record.version);
  else {
    const { timeMs, result, kept } = record;
    writer.u53(timeMs).bytes(result);
    writer.flag(kept !== null);
    if (kept !== null) writer.text(kept.call).u53(kept.untilMs);
  }
  writeChanges(writer, record.changes);
  const whole = writer.finish();
  if (whole.length <= maxPieceBytes) return [whole];
  const count = Math.ceil(whole.length / maxPieceBytes);
  return Array.from({ length: count }, (_, position) => {
    const bytes = whole.subarray(position * maxPieceBytes, (position + 1) * maxPieceBytes);
    const piece = begin("piece", bytes.length).u8(wholeKinds.indexOf(defines ? "migration" : record.kind));
    return piece.u32(position).u32(count).raw(bytes).finish();
  });
}

export function encodeNoMigration(): Uint8Array {
  return begin("noMigration").finish();
}

/** Whether this record changes definitions, or is a piece of one that does. Reads its first bytes only. */
export function isOfMigration([version = 0, kind = 0, of = 0]: Uint8Array): boolean {
  if (version !== formatVersion && version !== sharingVersion) return false;
  return (
    kinds[kind] === "migration" ||
    kinds[kind] === "defining" ||
    (kinds[kind] === "piece" && wholeKinds[of] === "migration")
  );
}

/** Throws a `MalformedError` for other bytes. */
export function decodeLogRecord(bytes: Uint8Array): LogRecord {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  const isEarlier = version === earlierVersion;
  // A node skips a malformed record. Skipping a record of a later format would lose a write, so that is another error.
  if (version > sharingVersion) throw new Error(laterFormat(`a record of version ${version}`));
  if (version < earlierVersion) throw new MalformedError("unknown version");
  const kind = reader.choice(kinds);
  // A migration in the earlier format is ignored, and the leader runs it again.
  if (kind === "noMigration" || (kind === "migration" && isEarlier)) return { kind: "noMigration" };
  if (kind === "migration") return { kind, version: reader.u8(), changes: readChanges(reader) };
  if (kind === "piece") {
    const of = isEarlier ? "command" : reader.choice(wholeKinds);
    return { kind, of, position: reader.u32(), count: reader.u32(), bytes: reader.raw(reader.remaining) };
  }
  const [timeMs, result] = [reader.u53(), new Uint8Array(reader.bytes())];
  const sharing = version === sharingVersion && { mayShare: true };
  const kept = reader.flag() ? { call: reader.text(), untilMs: reader.u53(), ...sharing } : null;
  return { kind: "command", timeMs, result, kept, changes: readChanges(reader, isEarlier) };
}

/** Encodes changes that stay in memory for a while, because as objects they take several times as much. */
export function packChanges(changes: readonly Change[]): Uint8Array {
  const writer = new ByteWriter();
  writeChanges(writer, changes);
  return writer.finish().slice();
}

export function unpackChanges(bytes: Uint8Array): readonly Change[] {
  return readChanges(new ByteReader(bytes));
}

function writeChanges(writer: ByteWriter, changes: readonly Change[]): void {
  const statements = [...new Set(changes.map(({ statement }) => statement))];
  const positions = new Map(statements.map((statement, position) => [statement, position]));
  writer.list(statements, (list, statement) => list.text(statement));
  writer.list(changes, (list, { statement, bindings, failure }) => {
    list
      .u32(positions.get(statement) ?? 0)
      .bytes(bindings)
      .text(failure ?? "");
  });
}

function readChanges(reader: ByteReader, isEarlier = false): readonly Change[] {
  const statements = reader.list(() => reader.text());
  return reader.list(() => {
    const statement = reader.choice(statements, reader.u32());
    const bindings = reader.bytes();
    if (!isEarlier) return { statement, bindings, failure: reader.text() || null };
    if (reader.flag()) throw new MalformedError("a statement that failed, without its error");
    return { statement, bindings, failure: null };
  });
}

function begin(kind: (typeof kinds)[number], restBytes = 256, version = formatVersion): ByteWriter {
  return new ByteWriter(restBytes + 16).u8(version).u8(kinds.indexOf(kind));
}
