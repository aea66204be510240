/** Locks the state folder, because two processes would corrupt its SQLite files. */

import { mkdirSync } from "node:fs";
import type * as Sqlite from "node:sqlite";

export const lockName = "lock.sqlite";

export class StateInUseError extends Error {
  override readonly name = "StateInUseError";
}

/** Throws if this Node is too old. An `import` would fail before any code could say why. */
export function loadSqlite(): typeof Sqlite {
  const sqlite = (process as Partial<typeof process>).getBuiltinModule?.("node:sqlite");
  if (sqlite !== undefined) return sqlite;
  const cause = `A local cluster needs Node 22.13 or later, with node:sqlite, and this is Node ${process.versions.node}.`;
  throw new Error(
    `${cause} Update Node, or give the project its own: \`npm install --save-dev node@24\`, then \`npm test\`.`,
  );
}

/** Holds the lock until the returned function is called or the process ends, in whatever way. */
export function lockState(statePath: string): () => void {
  mkdirSync(statePath, { recursive: true });
  const database = new (loadSqlite().DatabaseSync)(`${statePath}/${lockName}`);
  try {
    database.exec("BEGIN EXCLUSIVE");
  } catch (error) {
    database.close();
    throw new StateInUseError(`another process uses the state in ${statePath}`, { cause: error });
  }
  return () => database.close();
}
