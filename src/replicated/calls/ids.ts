/** The ids of replicated objects, which stand for their names. */

import { encodeHex } from "../../bytes/digest.ts";
import type { Sql } from "../../state-machine.ts";
import { plainGroupOf } from "./object-names.ts";
import { marksAfter, writeMark } from "../base/marks.ts";

/** The call that gives an object its name, if that of its group is a hash. No class can have a method of this name. */
export const nameMethod = "#name";

const nameMark = "name ";
/** The text of a unique id is the name of its object. These digits in its middle tell it from the hash of a name. */
const uniqueDigits = "00004af70000";
const unique = new RegExp(`^[\\da-f]{26}${uniqueDigits}[\\da-f]{26}$`);

export function idOf(namespace: DurableObjectNamespace, name: string): DurableObjectId {
  const isUnique = unique.test(name);
  const toString = (): string => (isUnique ? name : namespace.idFromName(name).toString());
  return { ...(!isUnique && { name }), toString, equals: (other) => other.toString() === toString() };
}

export function uniqueName(): string {
  return [13, 13].map((bytes) => encodeHex(crypto.getRandomValues(new Uint8Array(bytes)))).join(uniqueDigits);
}

/** Throws an error for any other text, which would reach an empty object in place of the intended one. */
export function requireUnique(text: string): string {
  if (unique.test(text)) return text;
  throw new TypeError(
    "This id is not from newUniqueId() of replicas(), and does not show the name of its object. Keep the name, and use " +
      "getByName(). If the object has moved here under its old id, pass String(id) as the name.",
  );
}

/** Throws an error for which `needsName` is true until the name is stored. */
export function nameIn(sql: Sql, group: string): string {
  if (plainGroupOf(group) !== null) return group;
  const [stored] = marksAfter(sql, nameMark);
  if (stored !== undefined) return JSON.parse(stored) as string;
  throw Object.assign(new Error("This object does not have its name yet. Call it through replicas() first."), {
    needsName: true,
  });
}

export function storeName(sql: Sql, name: unknown): void {
  writeMark(sql, nameMark + JSON.stringify(name), 1);
}

export function needsName(error: unknown): boolean {
  return error instanceof Error && "needsName" in error;
}
