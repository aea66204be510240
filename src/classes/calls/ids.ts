/**
 * The ids of replicated objects, which stand for their names.
 *
 * A replicated object is a group of nodes and has only a name, but code that was written for Durable Objects uses
 * `DurableObjectId`s. So the library makes ids that carry the name. `newUniqueId()` invents a name that looks like the
 * text of an id. An object that has moved in from a plain class keeps its old id as its `Identity`. The object stores
 * both its identity and its name as marks, because the name of its group can be a hash.
 */

import type { Env } from "../../support/settings/env.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { plainGroupOf } from "./object-names.ts";
import { deleteMarks, marksAfter, writeMark } from "../base/marks.ts";

/** The call that gives an object its name, if that of its group is a hash. No class can have a method of this name. */
export const nameMethod = "#name";

/** The id that an object has brought along from its plain class. */
export interface Identity {
  readonly id: string;
  readonly name?: string;
  /**
   * The group that the identity belongs to. An export includes the identity, but a copy that is restored under another
   * name must not adopt it.
   */
  readonly group: string;
}

const identityMark = "identity ";
const nameMark = "name ";
/** The text of a unique id is the name of its object. These digits in its middle tell it from the hash of a name. */
const uniqueDigits = "00004af70000";
const unique = new RegExp(`^[\\da-f]{26}${uniqueDigits}[\\da-f]{26}$`);

export function idOf(namespace: DurableObjectNamespace, name: string): DurableObjectId {
  return isUnique(name) ? idWithText(name, [namespace]) : giveName(namespace.idFromName(name), name);
}

/**
 * Returns an id that has this text. The platform's `equals` throws an error for anything but a real id, so the result
 * must be one. If no namespace accepts the text, we take a real id that no object has, and replace its `toString`.
 */
export function idWithText(
  text: string,
  namespaces: readonly DurableObjectNamespace[],
  name?: string,
): DurableObjectId {
  const parsed = (namespace: DurableObjectNamespace, known: string): DurableObjectId[] => {
    try {
      return [namespace.idFromString(known)];
    } catch {
      return [];
    }
  };
  const [own] = isUnique(text) ? [] : namespaces.flatMap((namespace) => parsed(namespace, text));
  const id = own ?? namespaces.slice(0, 1).flatMap((first) => parsed(first, String(first.idFromName(`#${text}`))))[0];
  return giveText(giveName(id ?? ({} as DurableObjectId), name), () => text);
}

/**
 * Sets `name` on the given id, and returns that id. The platform's id has no name if it was parsed from a text, or if
 * the name is long.
 */
export function giveName(id: DurableObjectId, name: string | undefined): DurableObjectId {
  return id.name === name ? id : Object.defineProperty(id, "name", { value: name, enumerable: true });
}

/**
 * Shows the Worker's jurisdiction in the given id, and returns that id. Its text stays that of the unrestricted
 * namespace, because it only stands for a name.
 */
export function giveJurisdiction(id: DurableObjectId, { RAFT_JURISDICTION: value }: Partial<Env>): DurableObjectId {
  return value === undefined ? id : Object.defineProperty(id, "jurisdiction", { value, enumerable: true });
}

/** Replaces the id's `toString`, and makes its `equals` compare the texts of two ids. */
export function giveText(id: DurableObjectId, toString: () => string): DurableObjectId {
  const equals = (other: DurableObjectId): boolean => other.toString() === toString();
  return Object.defineProperties(id, {
    toString: { value: toString, configurable: true },
    equals: { value: equals, configurable: true },
  });
}

export function isUnique(text: string): boolean {
  return unique.test(text);
}

export function identityOf(id: DurableObjectId, group: string, name = id.name): Identity {
  return { id: id.toString(), ...(typeof name === "string" && { name }), group };
}

export function identityIn(sql: Sql): Identity | undefined {
  const [stored] = marksAfter(sql, identityMark);
  return stored === undefined ? undefined : (JSON.parse(stored) as Identity);
}

export function storeIdentity(sql: Sql, identity: Identity): void {
  deleteMarks(sql, identityMark);
  writeMark(sql, identityMark + JSON.stringify(identity), 1);
}

export function uniqueName(): string {
  return [13, 13].map((bytes) => crypto.getRandomValues(new Uint8Array(bytes)).toHex()).join(uniqueDigits);
}

/** Throws an error for a text by which no object can be found. */
export function requireId(text: string): string {
  if (isUnique(text)) return text;
  if (/^[\da-f]{64}$/i.test(text)) return text.toLowerCase();
  throw new TypeError("The id of a Durable Object has 64 hexadecimal digits. For a name, use getByName().");
}

/**
 * Returns the object's name. If the group's name is a hash and the object's name is not stored yet, throws an error
 * that `needsName` recognizes.
 */
export function nameIn(sql: Sql, group: string): string {
  const name = plainGroupOf(group) ?? storedName(sql);
  if (name !== null) return name;
  throw missingName();
}

export function missingName(): Error {
  const message =
    "This object does not have its name yet. Call a method that reads ctx.id.name through replicas() first.";
  return Object.assign(new Error(message), { needsName: true });
}

export function storedName(sql: Sql): string | null {
  const [stored] = marksAfter(sql, nameMark);
  return stored === undefined ? null : (JSON.parse(stored) as string);
}

export function storeName(sql: Sql, name: unknown): void {
  writeMark(sql, nameMark + JSON.stringify(name), 1);
}

export function needsName(error: unknown): boolean {
  return error instanceof Error && "needsName" in error;
}
