/** Reads the claims of a JSON Web Token: its holder's name, and whether it matches a rule. */

import { digestOf } from "../../cluster/tokens/secret.ts";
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

/** The claims that name a person or a service, the best first. */
const nameClaims = ["email", "common_name", "sub"] as const;
/** These differ between the tokens of one holder. */
const issuanceClaims: ReadonlySet<string> = new Set([
  "exp",
  "nbf",
  "iat",
  "jti",
  "auth_time",
  "nonce",
  "at_hash",
  "c_hash",
  "sid",
]);
const digestDigits = 16;

/** Leases and sessions belong to the name, and idempotency keys to the subject. So two holders must share neither. */
export async function holderOf(claims: Claims): Promise<{ readonly name: string; readonly subject: string }> {
  const name = nameClaims.map((claim) => textOf(claimAt(claims, claim))).find(Boolean) ?? (await nameByClaims(claims));
  return { name, subject: textOf(claims["sub"]) ?? name };
}

/** Some providers send a number as the subject, and for a service null or an empty text. */
function textOf(claim: unknown): string | undefined {
  if (typeof claim === "number") return String(claim);
  return typeof claim === "string" && claim !== "" ? claim : undefined;
}

/** A provider may name the holder in any claim, such as `client_id` or `uid`. */
async function nameByClaims(claims: Claims): Promise<string> {
  const lasting = Object.keys(claims).filter((claim) => !issuanceClaims.has(claim));
  const digest = await digestOf(JSON.stringify(lasting.toSorted().map((claim) => [claim, claims[claim]])));
  return `jwt-${digest.slice(0, digestDigits)}`;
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
