/**
 * Finds the name of an object by the text of its id.
 *
 * Programs store `id.toString()`, and later pass it to `idFromString`. That text is a hash of the name, but the group
 * of a replicated object can only be found by the name itself. So a class from `replicate()` has an index: up to 16
 * further Raft groups that list names by their ids, chosen by the last digit. They exist only once a program has asked
 * for such a text, or an ordinary Durable Object has moved in with one.
 */

import { countdown, type Target } from "../../group/base/target.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { KnownData } from "../../support/platform/known-data.ts";
import { Backoff, Deadline } from "../../support/time/time.ts";
import { deleteMarks, marksAfter, writeMark } from "../base/marks.ts";
import { callIdBytes, returnedIn } from "../codec/call-codec.ts";
import { clientOf, namespaceOf } from "../../group/client/binding-clients.ts";
import { identityIn } from "./ids.ts";
import { read, withName, write } from "./object-calls.ts";
import { groupOf } from "./object-names.ts";

/**
 * The internal method by which callers use the index. As a read it calls `findEntry`, and as a write `storeEntry`. No
 * class can have a method of this name.
 */
export const indexMethod = "#id";

interface Entry {
  readonly name: string | null;
  /** False for a `Replicated` class, whose `onCreate` would run in the groups of the index. */
  readonly hasIndex: boolean;
}

/**
 * The groups of the index have this prefix, followed by the last digit of an id. No name of an object has such a hash,
 * so no caller gives these groups a name, and they run no code of the class.
 */
const groupPrefix = `sha256.${"0".repeat(55)}`;
const maxKnownIds = 4096;
/** Longer names are not cached. The platform's own ids have no longer name either. */
const maxKnownLength = 1024;
/**
 * How long the lookup of an unknown id is retried. An entry is stored in the background, so its id can be used before
 * it has arrived.
 */
const arrivalMs = 5000;
const knownNames = new WeakMap<object, KnownData<string, string>>();

export function isIndexGroup(group: string): boolean {
  return group.startsWith(groupPrefix);
}

/** Returns null if no object is known by this id. @param target its `group` is the text of the id */
export async function nameById(target: Target): Promise<string | null> {
  const [id, left] = [target.group, countdown(target)];
  const known = knownNames.getOrInsertComputed(namespaceOf(target), () => new KnownData(maxKnownIds));
  // An object that has moved in with a unique id has that for its name, and needs no entry.
  const name = known.get(id) ?? (await ask(indexOf(left()), id)).name ?? (await ask(left(), id)).name;
  if (name !== null && name.length <= maxKnownLength) known.set(id, name);
  return name;
}

/**
 * Drops the cached name for an id. An ordinary object that was called only by its id moves in with that id as its name,
 * and moves again when it learns its real name.
 */
export function forgetName(target: Target): void {
  knownNames.get(namespaceOf(target))?.delete(target.group);
}

/** Runs `work` for the object with this id. @param target its `group` is the text of the id */
export async function withFoundObject<Result>(
  target: Target,
  work: (found: Target) => Promise<Result>,
): Promise<Result> {
  const left = countdown(target);
  const name = await requireName(target);
  const found = { ...left(), group: await groupOf(name) };
  return await withName(found, name, () => work(found));
}

/** Throws an error for an unknown id, which would reach an empty object in place of the intended one. */
export async function requireName(target: Target): Promise<string> {
  const [deadline, backoff] = [new Deadline(Math.min(arrivalMs, target.timeoutMs / 2)), new Backoff(100, 1000)];
  for (const left = countdown(target); ; await backoff.wait(deadline)) {
    const name = await nameById(left());
    if (name !== null) return name;
    if (deadline.remainingMs > 0) continue;
    throw new TypeError(
      `No replicated object is known by the id ${target.group}. Use getByName(), or movingFrom() for the id of a plain object.`,
    );
  }
}

/** Lets `nameById` find this name. @param target its `group` is the text of the id */
export async function leaveName(target: Target, name: string): Promise<void> {
  const left = countdown(indexOf(target));
  const entry = await ask(left(), target.group);
  if (entry.name === null && entry.hasIndex) await changeEntry(left(), target.group, name);
}

/** Removes the name of a deleted object. It creates no group of the index. @param target its `group` is the text of the id */
export async function dropName(target: Target): Promise<void> {
  const index = indexOf(target);
  forgetName(target);
  if (!(await clientOf(index).exists(index))) return;
  if ((await ask(index, target.group)).name !== null) await changeEntry(index, target.group, null);
}

async function changeEntry(index: Target, idText: string, name: string | null): Promise<void> {
  const id = crypto.getRandomValues(new Uint8Array(callIdBytes));
  const result = await write(index, { id, keptMs: 0, method: indexMethod, args: [idText, name] });
  if (result.kind === "threw") throw result.error;
}

export function findEntry(sql: Sql, id: string, hasIndex: boolean): Entry {
  const [stored] = marksAfter(sql, `named ${id} `);
  if (stored !== undefined) return { name: JSON.parse(stored) as string, hasIndex };
  return { name: identityIn(sql)?.id === id ? id : null, hasIndex };
}

export function storeEntry(sql: Sql, id: unknown, name: unknown): void {
  if (name === null) deleteMarks(sql, `named ${String(id)} `);
  else writeMark(sql, `named ${String(id)} ${JSON.stringify(name)}`, 1);
}

function indexOf(target: Target): Target {
  return { ...target, group: groupPrefix + target.group.slice(-1) };
}

async function ask(target: Target, id: string): Promise<Entry> {
  return returnedIn(await read(target, { method: indexMethod, args: [id] }, "linearizable")) as Entry;
}
