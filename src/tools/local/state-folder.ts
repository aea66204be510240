/** Manages the state folder of `npm start` without touching foreign files. */

import { existsSync, mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { lockName, lockState } from "./state-lock.ts";

/** The content of a cluster's folder besides the lock, which is created first and stays. */
const madeThere = ["do", "r2", "kv", "d1", "cache", "workflows", "members.json", "jurisdictions", "nodes.log"];

/**
 * Creates the folder if it is missing. Throws an `Error` if that fails, or if the folder contains anything but a
 * cluster's state.
 */
export function claimStateFolder(statePath: string): void {
  try {
    makeFolder(statePath);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new Error(`no state can be kept in ${statePath}: ${reason}`, { cause: error });
  }
  const entries = readdirSync(statePath);
  // A first start that fails because the project is invalid leaves only the log.
  if (entries.every((name) => name === "nodes.log") || entries.includes(lockName)) return;
  throw new Error(`${statePath} is not empty, and not the state of a cluster: nothing was changed there`);
}

/** Deletes a cluster's stored state. Throws a `StateInUseError` while a cluster uses it. */
export function forgetState(statePath: string): void {
  const unlock = lockState(statePath);
  try {
    for (const name of madeThere) rmSync(`${statePath}/${name}`, { recursive: true, force: true });
  } finally {
    unlock();
  }
}

/**
 * Whether the objects in this folder lie in their jurisdictions. 0.10.0 ran without `RAFT_JURISDICTION`, so a folder
 * that it has begun keeps doing that.
 */
export function keepsJurisdictions(statePath: string): boolean {
  const mark = `${statePath}/jurisdictions`;
  if (!existsSync(`${statePath}/do`)) writeFileSync(mark, "");
  return existsSync(mark);
}

/** Creates one folder at a time, because Node.js hangs on `recursive` where a file system refuses new folders. */
function makeFolder(path: string): void {
  if (existsSync(path)) {
    if (!statSync(path).isDirectory()) throw new Error(`${path} is a file`);
    return;
  }
  makeFolder(dirname(path));
  mkdirSync(path);
}
