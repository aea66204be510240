/**
 * Finds the group of a replicated object, whose name can be any text.
 *
 * The name of a group must be an identifier. An object with such a name uses it for its group, and any other name is
 * hashed.
 */

import { sha256 } from "../../support/bytes/digest.ts";
import { isIdentifier } from "../../support/settings/env.ts";
import { detachedText } from "../../support/memory/detached-text.ts";

const prefix = "sha256.";
/**
 * The form of a hashed name. If a user's name has this form, it is hashed too. Otherwise it would reach the object
 * whose name has that hash.
 */
const hashed = /^sha256\.[\da-f]{56}$/;

export function isHashedName(name: string): boolean {
  return hashed.test(name);
}

/** Returns null if the name can't be that of the group itself. */
export function plainGroupOf(name: string): string | null {
  return isIdentifier(name) && !hashed.test(name) ? detachedText(name) : null;
}

/** No name of an object has such a hash. */
const rehearsalPrefix = prefix + "f".repeat(24);

/** Returns the temporary group in which the restores of this group are tried first. */
export async function rehearsalGroupOf(group: string): Promise<string> {
  return rehearsalPrefix + (await sha256(group)).subarray(0, 16).toHex();
}

export function isRehearsalGroup(group: string): boolean {
  return group.startsWith(rehearsalPrefix);
}

export async function groupOf(name: string): Promise<string> {
  // JSON keeps texts apart that UTF-8 would not.
  return plainGroupOf(name) ?? prefix + (await sha256(JSON.stringify(name))).subarray(0, 28).toHex();
}
