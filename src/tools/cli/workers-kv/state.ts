/**
 * Records the version of each key that both sides last shared, in a file of JSON lines that only grows.
 *
 * If a key differs between Workers KV and the store, `raftctl sync-kv` must know which side has changed it. So this
 * file keeps the base of that three-way merge between runs: a checksum and an expiry time for each key, but no values.
 * Each line is a list of `KeyState`, and a later state of a key replaces an earlier one.
 */

import { appendFileSync, createReadStream, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { CliError, exitCode } from "../exit.ts";
import { type Cached, isRecent } from "./cached.ts";
import type { Side, Version } from "./side.ts";

export interface KeyState {
  readonly name: string;
  readonly shared: Version | null;
  /**
   * A write of `sync-kv` that may have taken effect. If the run is interrupted, the next run must not count this write
   * as a change by the application.
   */
  readonly pending?: { readonly side: Side["name"]; readonly version: Version | null };
  /** The earlier versions that Workers KV may still return after a write. */
  readonly cached?: Cached | undefined;
}

const fields = [
  "name",
  "shared",
  "pending",
  "side",
  "version",
  "checksum",
  "expiration",
  "hasMark",
  "cached",
  "checksums",
  "writtenMs",
  "isReadBack",
];

export class SyncState {
  readonly keys = new Map<string, KeyState>();
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  /**
   * Reads the state file, or creates it.
   *
   * @param move identifies the namespace, group and prefix. A file that was written for others is refused.
   */
  static async open(path: string, move: object): Promise<SyncState> {
    const state = new SyncState(path);
    const header = JSON.stringify({ format: 1, ...move });
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    // The names of keys can be secrets, such as the ids of sessions.
    appendFileSync(path, "", { mode: 0o600 });
    let hasHeader = false;
    for await (const line of createInterface(createReadStream(path))) {
      if (hasHeader) state.remember(parse(line));
      else if (line === header) hasHeader = true;
      else throw new CliError(`${path} is not the state file of this namespace, group and prefix.`, exitCode.usage);
    }
    if (!hasHeader) appendFileSync(path, header);
    return state;
  }

  /** Whether the key's value begins with a byte order mark. */
  hasMark(name: string): boolean {
    const { shared, pending } = this.keys.get(name) ?? {};
    return shared?.hasMark ?? pending?.version?.hasMark ?? false;
  }

  /** Undefined unless Workers KV may still return an earlier version of the key. */
  cached(name: string): Cached | undefined {
    const { cached } = this.keys.get(name) ?? {};
    return cached !== undefined && isRecent(cached) ? cached : undefined;
  }

  record(keys: readonly KeyState[]): void {
    if (keys.length === 0) return;
    const line = JSON.stringify(keys, fields);
    appendFileSync(this.path, `\n${line}`);
    // The caller's versions can be whole items with their values. The line has only `fields`, so parsing it again keeps
    // the values out of memory.
    this.remember(parse(line));
  }

  private remember(keys: readonly KeyState[]): void {
    for (const key of keys) {
      this.keys.set(key.name, key);
      if ((key.shared ?? key.pending ?? this.cached(key.name)) === undefined) this.keys.delete(key.name);
    }
  }
}

function parse(line: string): readonly KeyState[] {
  try {
    return JSON.parse(line) as KeyState[];
  } catch {
    // An interruption can leave half a line.
    return [];
  }
}
