/**
 * Defines the tables of the key-value store, and reads and writes its counters.
 *
 * `kv_revisions` is the history: a row for each put and delete, numbered by its position. `kv_keys` is the index from
 * each key to its newest row there, and lags behind the latest changes, which are in memory. `kv_meta` has one row with
 * the counters.
 */

import { laterFormat } from "../../support/bytes/later-format.ts";
import type { Sql, SqlRow } from "../../support/sql/sql.ts";
import { detailsIndex } from "./sizes.ts";

/** The counters of the store. They change in memory, and are written at the end of each call of `apply`. */
export interface Meta {
  /** The store's revision. 1 when empty. Each command that changes a key raises it by one. */
  revision: number;
  /** Earlier revisions than this are deleted. 0 before the first compaction. */
  compactRevision: number;
  /** The position of the newest row of `kv_revisions`. 0 before the first one. */
  lastPosition: number;
  /** `kv_keys` includes all changes up to this position. Later ones are in memory. */
  mergedPosition: number;
  /** The compaction has checked all rows up to this position. */
  forgottenPosition: number;
  /** The number of existing keys. */
  keys: number;
  /** The number of granted leases. Single-key leases do not count. */
  leases: number;
  /** The approximate size of the rows in `kv_revisions`. */
  sizeBytes: number;
  /** The time of the newest command. */
  timeMs: number;
  /** The position in the sequence of lease ids (`Leases.nextFreeId`). */
  leaseSequence: number;
  /** How many commands with idempotency keys have taken effect outside sessions. */
  remembered: number;
  /** The number of the first command in `remembered` whose result is still stored, counted from 0. */
  rememberedFrom: number;
  /** The size of the results that are not deleted. */
  rememberedBytes: number;
}

/**
 * The base version of the tables. Each later feature has a number below, which is added to the stored version while the
 * store has data of that feature. A release that does not know the feature then refuses to open the store. A store that
 * does not use it can still be rolled back.
 */
export const schemaVersion = 2;
/** Added to the version of the tables while a large deletion is in progress (see `schemaVersion`). */
export const pendingVersion = 1;

/** Added to the version of the tables while `kv_past_leases` has rows. */
export const pastLeasesVersion = 4;

/** Added to the version of the tables while `kv_lease_owners` has rows. */
export const ownersVersion = 8;

/** Added to the version of the tables while they name authors (`schemaVersion`). */
export const authorsVersion = 2;

/** Added to the version of the tables permanently, when several idempotency keys first share a row (`KeyRuns`). */
export const runsVersion = 16;

/** Added to the version of the tables for good, with the first command of `liveRules`. */
export const liveVersion = 32;

/** Added to the version of the tables permanently, when the lines of a batch first share a row (`KeyRuns`). */
export const lineRunsVersion = 64;

/** Added to the version of the tables permanently, when a lease first joins a run (`LeaseRuns`). */
export const leaseRunsVersion = 128;

/** The two tables of the index: for the keys that exist, and for the deleted ones (`KeyTables`). */
export const keyTables = ["kv_keys", "kv_deleted"] as const;
/** The tables that only `liveRules` and later rules use. Under earlier rules they are empty. */
export const liveTables = ["kv_deleted", "kv_conversion", "kv_usages"] as const;

const newestVersion =
  schemaVersion +
  pendingVersion +
  authorsVersion +
  pastLeasesVersion +
  ownersVersion +
  runsVersion +
  liveVersion +
  lineRunsVersion +
  leaseRunsVersion;

const columns: Readonly<Record<keyof Meta, string>> = {
  revision: "revision",
  compactRevision: "compact_revision",
  lastPosition: "last_position",
  mergedPosition: "merged_position",
  forgottenPosition: "forgotten_position",
  keys: "keys",
  leases: "leases",
  sizeBytes: "size_bytes",
  timeMs: "time_ms",
  leaseSequence: "lease_sequence",
  remembered: "remembered",
  rememberedFrom: "remembered_from",
  rememberedBytes: "remembered_bytes",
};
const fields = Object.keys(columns) as readonly (keyof Meta)[];

const statements = [
  `CREATE TABLE IF NOT EXISTS kv_meta (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    schema_version INTEGER NOT NULL,
    ${Object.values(columns)
      .map((column) => `${column} INTEGER NOT NULL`)
      .join(", ")}
  )`,
  // The value is the last column: scans without it stop before the overflow pages that hold most of it.
  `CREATE TABLE IF NOT EXISTS kv_revisions (
    position INTEGER PRIMARY KEY,
    revision INTEGER NOT NULL,
    time_ms INTEGER NOT NULL,
    previous INTEGER NOT NULL,
    jump INTEGER NOT NULL,
    create_revision INTEGER NOT NULL,
    version INTEGER NOT NULL,
    lease TEXT NOT NULL,
    key BLOB NOT NULL,
    content_type TEXT NOT NULL,
    metadata TEXT NOT NULL,
    value BLOB NOT NULL
  )`,
  detailsIndex,
  ...keyTables.map(
    (table) => `CREATE TABLE IF NOT EXISTS ${table} (
    key BLOB PRIMARY KEY,
    position INTEGER NOT NULL,
    jump INTEGER NOT NULL,
    create_revision INTEGER NOT NULL,
    mod_revision INTEGER NOT NULL,
    version INTEGER NOT NULL,
    lease TEXT NOT NULL,
    value_bytes INTEGER NOT NULL
  ) WITHOUT ROWID`,
  ),
  "CREATE TABLE IF NOT EXISTS kv_conversion (id INTEGER PRIMARY KEY, position INTEGER NOT NULL, is_stopped INTEGER NOT NULL)",
  "CREATE TABLE IF NOT EXISTS kv_usages (id INTEGER PRIMARY KEY, position INTEGER NOT NULL, usages TEXT NOT NULL)",
  `CREATE TABLE IF NOT EXISTS kv_deletions (
    first_position INTEGER PRIMARY KEY,
    last_position INTEGER NOT NULL,
    revision INTEGER NOT NULL,
    time_ms INTEGER NOT NULL,
    lease TEXT,
    first_key BLOB NOT NULL,
    end_key BLOB NOT NULL
  )`,
  "CREATE INDEX IF NOT EXISTS kv_deletions_by_lease ON kv_deletions (lease) WHERE lease IS NOT NULL",
  "CREATE TABLE IF NOT EXISTS kv_authors (position INTEGER PRIMARY KEY, author TEXT NOT NULL)",
  `CREATE TABLE IF NOT EXISTS kv_leases (
    id TEXT PRIMARY KEY,
    ttl_ms INTEGER NOT NULL,
    expires_at_ms INTEGER NOT NULL,
    own_key BLOB
  ) WITHOUT ROWID`,
  "CREATE INDEX IF NOT EXISTS kv_leases_by_expiry ON kv_leases (expires_at_ms, id)",
  "CREATE TABLE IF NOT EXISTS kv_lease_keys (lease TEXT, key BLOB, PRIMARY KEY (lease, key)) WITHOUT ROWID",
  `CREATE TABLE IF NOT EXISTS kv_lease_owners (
    lease TEXT PRIMARY KEY,
    owner TEXT NOT NULL,
    revision INTEGER NOT NULL
  ) WITHOUT ROWID`,
  "CREATE INDEX IF NOT EXISTS kv_lease_owners_by_owner ON kv_lease_owners (owner) WHERE owner <> ''",
  `CREATE TABLE IF NOT EXISTS kv_past_leases (
    position INTEGER,
    lease TEXT,
    ttl_ms INTEGER NOT NULL,
    expires_at_ms INTEGER NOT NULL,
    is_own INTEGER NOT NULL,
    PRIMARY KEY (position, lease)
  ) WITHOUT ROWID`,
  `CREATE TABLE IF NOT EXISTS kv_remembered (
    slot INTEGER PRIMARY KEY,
    key TEXT NOT NULL UNIQUE,
    time_ms INTEGER NOT NULL,
    fingerprint BLOB NOT NULL,
    result BLOB NOT NULL
  )`,
  `CREATE TABLE IF NOT EXISTS kv_sessions (
    id TEXT PRIMARY KEY,
    ttl_ms INTEGER NOT NULL,
    used_ms INTEGER NOT NULL
  ) WITHOUT ROWID`,
  `CREATE TABLE IF NOT EXISTS kv_session_commands (
    session TEXT,
    key TEXT,
    sequence INTEGER NOT NULL,
    fingerprint BLOB NOT NULL,
    result BLOB NOT NULL,
    PRIMARY KEY (session, key)
  ) WITHOUT ROWID`,
];

const deletionTables = ["kv_deletions"] as const;

export const storeTables = [
  "kv_meta",
  "kv_revisions",
  "kv_keys",
  ...liveTables,
  ...deletionTables,
  "kv_authors",
  "kv_leases",
  "kv_lease_keys",
  "kv_lease_owners",
  "kv_past_leases",
  "kv_remembered",
  "kv_sessions",
  "kv_session_commands",
] as const;

const emptyStore: Meta = {
  revision: 1,
  compactRevision: 0,
  lastPosition: 0,
  mergedPosition: 0,
  forgottenPosition: 0,
  keys: 0,
  leases: 0,
  sizeBytes: 0,
  timeMs: 0,
  leaseSequence: 0,
  remembered: 0,
  rememberedFrom: 0,
  rememberedBytes: 0,
};

const selectMeta = `SELECT ${fields.map((field) => `${columns[field]} AS ${field}`).join(", ")} FROM kv_meta`;
const insertMeta = `INSERT INTO kv_meta (id, schema_version, ${Object.values(columns).join(", ")})
  VALUES (1, ${schemaVersion}, ${fields.map(() => "?").join(", ")})`;
const updateMeta = `UPDATE kv_meta SET schema_version = schema_version + ?, ${Object.values(columns)
  .map((column) => `${column} = ?`)
  .join(", ")}`;

/** Creates missing tables and reads the counters. Throws if another version of this code wrote them. */
export function openStore(sql: Sql): Meta {
  const version = versionOf(sql);
  for (const statement of statements) sql.exec(statement);
  const inUse = (version ?? schemaVersion) - schemaVersion;
  // A snapshot from a node that does not know these tables leaves their rows as they were.
  if ((inUse & pendingVersion) === 0) for (const table of deletionTables) sql.exec(`DELETE FROM ${table}`);
  if ((inUse & authorsVersion) === 0) sql.exec("DELETE FROM kv_authors");
  if ((inUse & pastLeasesVersion) === 0) sql.exec("DELETE FROM kv_past_leases");
  if ((inUse & ownersVersion) === 0) sql.exec("DELETE FROM kv_lease_owners");
  if ((inUse & liveVersion) === 0) for (const table of liveTables) sql.exec(`DELETE FROM ${table}`);
  const [stored] = sql.exec<SqlRow & Meta>(selectMeta).toArray();
  if (stored !== undefined) return { ...stored };
  sql.exec(insertMeta, ...fields.map((field) => emptyStore[field]));
  return { ...emptyStore };
}

export function writeMeta(sql: Sql, meta: Meta, versionChange = 0): void {
  sql.exec(updateMeta, versionChange, ...fields.map((field) => meta[field]));
}

/** More than a group can hand out in a millisecond. The numbers stay below 2^53 until the year 2110. */
const numbersPerMs = 1000;
/** For a clock that is far behind. */
const skippedNumbers = 100_000_000_000;

/**
 * Raises the revision and the lease ids after a forced recovery, above any that lost commands can have issued, like
 * etcd's `--bump-revision`.
 *
 * The new numbers come from the clock, because the group may have been recovered from another survivor before, and
 * clients then hold numbers that this state does not know. A recovery runs on one node alone, so it may use the
 * system's clock. Positions rise as far as revisions, because `History.firstPosition` relies on at least one for each
 * revision.
 */
export function skipNumbers(meta: Meta): void {
  const present = Date.now() * numbersPerMs;
  const revision = present > meta.revision ? present : meta.revision + skippedNumbers;
  meta.lastPosition += revision - meta.revision;
  meta.revision = revision;
  meta.leaseSequence = present > meta.leaseSequence ? present : meta.leaseSequence + skippedNumbers;
}

/**
 * Continues the revisions at a number, unless they have passed it. Returns whether that changes them.
 *
 * @param withLeases false if the group has lease ids of its own, which other groups that are raised to this number must not share
 */
export function raiseNumbers(meta: Meta, number: number, withLeases: boolean): boolean {
  if (number <= meta.revision) return false;
  // Positions rise as far as revisions, as in `skipNumbers`.
  meta.lastPosition += number - meta.revision;
  meta.revision = number;
  if (withLeases) meta.leaseSequence = Math.max(meta.leaseSequence, number);
  return true;
}

export function equalMeta(one: Meta, other: Meta): boolean {
  return fields.every((field) => one[field] === other[field]);
}

/** The version of the tables. Null if there are none. Throws for an unknown version. */
export function versionOf(sql: Sql): number | null {
  const tables = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name = 'kv_meta'";
  if (sql.exec(tables).toArray().length === 0) return null;
  const [row] = sql.exec<{ schema_version: number }>("SELECT schema_version FROM kv_meta").toArray();
  const version = row?.schema_version ?? null;
  if (version !== null && version > newestVersion) throw new Error(laterFormat(`a store of version ${version}`));
  if (version !== null && version < schemaVersion) {
    throw new Error(`the key-value tables have version ${version}; this code knows version ${schemaVersion}`);
  }
  return version;
}
