/**
 * Reads the keys and leases of a file that `etcdctl snapshot save` has written.
 *
 * Such a file is a copy of etcd's bbolt database, with the retained history of each key. The server can't read it. So
 * `raftctl restore` converts it to a temporary export with the newest value of each key, and restores that.
 */

import { createHash } from "node:crypto";
import { compareBytes } from "../../../support/bytes/compare.ts";
import type { Entry, Lifetime } from "../../../store/backup/format/entry.ts";
import { etcdSource, exportFormat, ExportWriter } from "../../../store/backup/format/export-writer.ts";
import type { Revisions } from "../../../store/model/model.ts";
import { latin1FromBytes } from "../../../store/model/key-text.ts";
import type { Context } from "../context.ts";
import { withCopy } from "../files/paths.ts";
import { plural } from "../../../support/format.ts";
import { BboltFile, damaged, isMetaPage, metaBytes, type Slice } from "./bbolt.ts";
import { headOf, isCompressed, plainBytes } from "./file-bytes.ts";

const hashBytes = 32;
const hashedChunkBytes = 1024 * 1024;

/**
 * If the file is a snapshot of etcd, converts it to a temporary export, and calls `action` with that export's path.
 * Otherwise it calls `action` with the original path.
 */
export async function withConverted<Result>(
  path: string,
  output: Context["output"],
  action: (path: string) => Promise<Result>,
): Promise<Result> {
  if (!isMetaPage(await headOf(path, metaBytes))) return await action(path);
  const convert = (plain: string): Promise<Result> => withCopy(exportOfSnapshot(plain, output), action);
  return (await isCompressed(path)) ? await withCopy(plainBytes(path), convert) : await convert(path);
}

function* exportOfSnapshot(path: string, output: Context["output"]): Generator<Uint8Array, void> {
  const file = new BboltFile(path);
  try {
    if (file.size % 512 === hashBytes) checkHash(file);
    else {
      output.note(
        "The snapshot has no checksum, so damage can go unnoticed. `etcdctl snapshot save` adds one.",
        "yellow",
      );
    }
    const { places, revision } = findKeys(file);
    const leases = readLeases(file);
    output.note(
      `This is a snapshot of etcd at revision ${revision}. Its history, members, alarms and leases without keys are left out.`,
    );
    const [users = 0, roles = 0] = ["authUsers", "authRoles"].map((name) => [...file.bucket(name)].length);
    if (users + roles > 0) {
      output.note(
        `Its ${plural(users, "user")} and ${plural(roles, "role")} are left out too. Create them again, or use tokens.`,
        "yellow",
      );
    }
    const header = { format: exportFormat, group: etcdSource, prefix: new Uint8Array(0), revision, timeMs: Date.now() };
    const writer = new ExportWriter(header);
    for (const key of [...places.keys()].toSorted((one, other) => (one < other ? -1 : 1))) {
      const place = places.get(key);
      if (place === undefined) continue;
      const { entry, revisions } = readKeyValue(file.read(place), leases);
      writer.add(revisions, entry);
      if (writer.isLong) yield writer.take();
    }
    yield writer.take();
    yield writer.endLine();
  } finally {
    file.close();
  }
}

/**
 * Verifies the SHA-256 digest at the end of a file from `etcdctl snapshot save`. A plain copy of etcd's database has no
 * digest.
 */
function checkHash(file: BboltFile): void {
  const hash = createHash("sha256");
  const end = file.size - hashBytes;
  for (let at = 0; at < end; at += hashedChunkBytes) {
    hash.update(file.read({ at, length: Math.min(hashedChunkBytes, end - at) }));
  }
  if (compareBytes(hash.digest(), file.read({ at: end, length: hashBytes })) === 0) return;
  throw damaged("its checksum does not match");
}

/**
 * Finds where the file has the newest value of each key, and the snapshot's revision. `places` is indexed by the key's
 * bytes, read as Latin-1.
 */
function findKeys(file: BboltFile): { readonly places: ReadonlyMap<string, Slice>; readonly revision: number } {
  const places = new Map<string, Slice>();
  let revision = 1;
  // This bucket has one record for each change, indexed and sorted by revision. A further byte after the 17 bytes of
  // the revision marks a deletion.
  for (const { key: at, value } of file.bucket("key")) {
    revision = revisionOf(at);
    const isDeletion = at.length > 17;
    const key = latin1FromBytes(bytesOf(fieldsOf(file.read(value)).get(1)));
    if (isDeletion) places.delete(key);
    else places.set(key, value);
  }
  // If the last changes were deletions, a compaction may have removed their records. The revision of that compaction is
  // then the only evidence of how far the revisions had come.
  for (const { key, value } of file.bucket("meta")) {
    const isCompaction = ["scheduledCompactRev", "finishedCompactRev"].includes(latin1FromBytes(key));
    if (isCompaction) revision = Math.max(revision, revisionOf(file.read(value)));
  }
  return { places, revision };
}

function revisionOf({ buffer, byteOffset }: Uint8Array): number {
  return Number(new DataView(buffer, byteOffset).getBigUint64(0));
}

function readLeases(file: BboltFile): ReadonlyMap<string, number> {
  const leases = new Map<string, number>();
  for (const { value } of file.bucket("lease")) {
    const fields = fieldsOf(file.read(value));
    const [granted, left] = [numberOf(fields.get(2)), numberOf(fields.get(3))];
    leases.set(BigInt.asIntN(64, integerOf(fields.get(1))).toString(), (left > 0 ? left : granted) * 1000);
  }
  return leases;
}

function readKeyValue(
  bytes: Uint8Array,
  leases: ReadonlyMap<string, number>,
): { readonly entry: Entry; readonly revisions: Revisions } {
  const fields = fieldsOf(bytes);
  const lease = BigInt.asIntN(64, integerOf(fields.get(6))).toString();
  const lifetime: Lifetime | null = lease === "0" ? null : { lease, leftMs: leases.get(lease) ?? null };
  return {
    entry: { key: bytesOf(fields.get(1)), value: bytesOf(fields.get(5)), contentType: "", metadata: "", lifetime },
    revisions: {
      createRevision: numberOf(fields.get(2)),
      modRevision: numberOf(fields.get(3)),
      version: numberOf(fields.get(4)),
    },
  };
}

type Field = bigint | Uint8Array;

function bytesOf(field: Field | undefined): Uint8Array {
  return field instanceof Uint8Array ? field : new Uint8Array(0);
}

function integerOf(field: Field | undefined): bigint {
  return typeof field === "bigint" ? field : 0n;
}

function numberOf(field: Field | undefined): number {
  return Number(integerOf(field));
}

/** The fields of a protobuf message that has only integers and bytes, by their numbers. */
function fieldsOf(message: Uint8Array): ReadonlyMap<number, Field> {
  const fields = new Map<number, Field>();
  let at = 0;
  const integer = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = message[at] ?? 0;
      at += 1;
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
  };
  while (at < message.length) {
    const tag = Number(integer());
    const value = integer();
    if ((tag & 7) === 0) fields.set(tag >> 3, value);
    else {
      fields.set(tag >> 3, message.subarray(at, at + Number(value)));
      at += Number(value);
    }
  }
  return fields;
}
