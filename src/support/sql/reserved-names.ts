/**
 * The names in a node's database that belong to this library or to the platform, and not to a class.
 *
 * A user's class shares one SQLite database with its node. Its SQL must not touch the library's tables, and snapshots
 * must leave out those that differ between nodes. So there are two kinds. Local names, such as the Raft log, belong to
 * one node. Parts, such as a class's schedules, are replicated with the user's tables. A cut is the set of triggers and
 * tables that preserves a state while a snapshot or an export reads it.
 */

/** The tables that each node has for itself. A test compares them with the source. */
const nodeTables = [
  "cut",
  "log",
  "member_epochs",
  "member_storages",
  "members",
  "membership",
  "peers",
  "recovery",
  "region",
  "staging",
  "start",
  "state",
];
/**
 * A node creates helper tables, views and triggers for the tables of its state machine. Their names begin with `raft_`,
 * one of these words and `_`.
 */
const derived = ["cursor", "cut", "staged", "watch"];
/** The tables and indexes in which the library keeps a replicated object's values, schedules, effects and the like. */
const parts = [
  "attendance",
  "calls",
  "earlier_values",
  "effects",
  "import_parts",
  "imports",
  "marks",
  "messages",
  "pieces",
  "presence",
  "presence_node",
  "schedules",
  "schedules_due",
  "state",
  "targets",
  "targets_due",
  "values",
];

const localNames = [...nodeTables.map((name) => `raft_${name}`), "snapshot_definitions"];
const partNames = parts.map((name) => `replicated_${name}`);
const platformPrefixes = ["_cf_", "__cf_", "__miniflare_"];
const prefixes = [...derived.map((name) => `raft_${name}_`), ...platformPrefixes];
const local = new RegExp(`^(?:(?:${localNames.join("|")})$|${prefixes.join("|")})`, "i");
const ofParts = new RegExp(`^(?:${partNames.join("|")})$`, "i");

/** The table with the remembered results of a replicated object's calls. `exactlyOnce` keeps its results there too. */
export const keptResultsTable = "replicated_calls";
/** The view with the `StateRecord` of a user's state machine. With this prefix, 0.9.0 treats it as local too. */
export const stateRecordView = "raft_watch_state";
/** The view in which a node of a user's state machine records its last backup. 0.9.0 treats it as local too. */
export const backupRecordView = "raft_watch_backup";
/** The tables in which a node saves rows that a snapshot would erase begin with this. 0.9.0 treats them as local too. */
export const asidePrefix = "raft_watch_aside_";
/** The table by which a node sees whether a deferred foreign key is violated. 0.9.0 treats it as local too. */
export const keyProbeTable = "raft_watch_key_probe";
/** The triggers with which a replicated object notes and repeats changes begin with this. */
export const triggerPrefix = "raft_watch_on_";
/** The triggers and tables of an export's cut begin with this. */
export const exportPrefix = `${triggerPrefix}export_`;
/**
 * The table in which triggers note the keys of the rows that a class changes. The triggers write only while the table
 * has a first row. That row exists only within a transaction that is undone afterwards.
 */
export const notesTable = "raft_watch_notes";
const noteKeys = Array.from({ length: 32 }, (_, at) => `k${at}`);
export const creatingNotes = `CREATE TABLE IF NOT EXISTS ${notesTable} (number, what, ${noteKeys.join(", ")})`;

/** Whether the platform could have created this in any object. */
export function isPlatformName(name: string): boolean {
  return platformPrefixes.some((prefix) => name.startsWith(prefix));
}

/** Whether a name is not part of the replicated state. */
export function isLocalName(name: string): boolean {
  return local.test(name);
}

/** Whether a class must leave the table, index, view or trigger with this name alone. */
export function isReservedName(name: string): boolean {
  return local.test(name) || ofParts.test(name);
}

/** Whether an operator may see the rows of this table. The other parts have results and requests of single callers. */
export function isShownName(name: string): boolean {
  if (name === "replicated_values" || name === "replicated_schedules") return true;
  // Rows that were set aside are the user's, and can be the only copy.
  return !isReservedName(name) || name.startsWith(asidePrefix);
}

/** Returns an SQL condition that tests a column as `isReservedName` tests a name. */
export function isReservedNameIn(column: string): string {
  const names = [...localNames, ...partNames];
  const patterns = prefixes.map((prefix) => `${column} GLOB '${prefix}*'`);
  return `(${column} IN (${names.map((name) => `'${name}'`).join(", ")}) OR ${patterns.join(" OR ")})`;
}

/**
 * Matches the table-valued functions of SQLite with which the library inspects tables. A test compares them with the
 * source.
 */
const pragmas =
  /^pragma_(?:foreign_key_(?:check|list)|index_(?:x?info|list)|optimize|quick_check|table_(?:x?info|list))$/i;

/** Throws an error for a table or view that SQLite would take in place of a function that the library needs. */
export function refuseHidingNames(entries: readonly { readonly type: string; readonly name: string }[]): void {
  const found = entries.find(({ type, name }) => (type === "table" || type === "view") && pragmas.test(name));
  if (found === undefined) return;
  throw new Error(
    `The ${found.type} ${found.name} hides a function of SQLite that the node needs. Give it another name.`,
  );
}

/** Whether a table shows that its state machine is the key-value store. */
export const isOfStore = (table: string): boolean => table.includes("kv_meta");
