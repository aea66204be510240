/** The lines by which the reader of an SQL dump detects whether it is complete. */

export const dumpEnd = "COMMIT;\n";
/** `sqlite3` reports the missing table, and exits with an error. A comment with the cause may follow. */
export const brokenDumpEnd = 'ROLLBACK;\nSELECT * FROM "This dump is incomplete";\n';
/** Begins a comment. */
export const dumpWarning = "Warning: ";
