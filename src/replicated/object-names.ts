/** Finds the group of a replicated object, whose name can be any text. */

import { isIdentifier } from "../env.ts";

const prefix = "sha256.";
/** A name of this form is hashed like others, or it would reach the object of the name whose hash it is. */
const hashed = /^sha256\.[\da-f]{56}$/;

/** Returns null if the name can't be that of the group itself. */
export function plainGroupOf(name: string): string | null {
  return isIdentifier(name) && !hashed.test(name) ? name : null;
}

export async function groupOf(name: string): Promise<string> {
  // JSON keeps texts apart that UTF-8 would not.
  const hash = async (): Promise<string> => {
    const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(JSON.stringify(name)));
    return prefix + Array.from(new Uint8Array(digest, 0, 28), (byte) => byte.toString(16).padStart(2, "0")).join("");
  };
  return plainGroupOf(name) ?? (await hash());
}
