/** Matches the claims of a JSON Web Token against the claim and value of a rule. */

import { isObject } from "../../protocol/json.ts";

export type Claims = Readonly<Record<string, unknown>>;

/** Lists that are written as one text with spaces (RFC 8693, section 4.2, and Microsoft's name for it). */
const scopeClaims: ReadonlySet<string> = new Set(["scope", "scp"]);
/** Each has a claim that says whether the provider has verified it (OpenID Connect Core, section 5.1). */
const verifiedClaims = ["email", "phone_number"] as const;

/** The claims that the token itself calls unverified. Some providers send the text "false". */
export function unverifiedIn(claims: Claims): readonly string[] {
  return verifiedClaims.filter((name) => {
    const verified = claims[`${name}_verified`];
    return name in claims && verified !== undefined && verified !== true && verified !== "true";
  });
}

export function matches(claims: Claims, name: string, value: unknown): boolean {
  const claim = claimAt(claims, name);
  if (Array.isArray(claim)) return claim.includes(value);
  if (typeof claim !== "string" || typeof value !== "string") return claim === value;
  if (name === "email") return asciiLowerCase(claim) === asciiLowerCase(value);
  return claim === value || (scopeClaims.has(name) && claim.split(" ").includes(value));
}

/** A dot leads into an object, unless a claim has the whole name: Auth0's names are URLs. */
export function claimAt(claims: Claims, name: string): unknown {
  if (Object.hasOwn(claims, name)) return unverifiedIn(claims).includes(name) ? undefined : claims[name];
  for (let dot = name.lastIndexOf("."); dot > 0; dot = name.lastIndexOf(".", dot - 1)) {
    const inner = Object.hasOwn(claims, name.slice(0, dot)) ? claims[name.slice(0, dot)] : undefined;
    const found = isObject(inner) ? claimAt(inner, name.slice(dot + 1)) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}

/** `toLowerCase` alone would turn the Kelvin sign into the `k` of another address. */
function asciiLowerCase(text: string): string {
  return text.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}
