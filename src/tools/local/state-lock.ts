/** Locks the state folder, because two processes would corrupt its SQLite files. */

import { mkdirSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";

export const lockName = "lock.sqlite";

export class StateInUseError extends Error {
  override readonly name = "StateInUseError";
}

/** Holds the lock until the returned function is called or the process ends, in whatever way. */
export function lockState(statePath: string): () => void {
  mkdirSync(statePath, { recursive: true });
  const database = new DatabaseSync(`${statePath}/${lockName}`);
  try {
    database.exec("BEGIN EXCLUSIVE");
  } catch (error) {
    database.close();
    throw new StateInUseError(`another process uses the state in ${statePath}`, { cause: error });
  }
  return () => database.close();
}
