/**
 * Authorizes callers by JSON Web Tokens of an identity provider, such as Cloudflare Access.
 *
 * The token identifies its holder, but grants no rights in this store by itself. So the setting `RAFT_JWT` has a list
 * of rules, such as "if the claim `groups` contains `ops`, the role is `admin`".
 */

import type { JWTPayload } from "jose";
import { type Access, accessTo, forbidden, noRights } from "../../service/access/access.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { logAccess } from "../../../group/base/log.ts";
import { digestOf } from "../../service/access/secret.ts";
import { maxAuthorLength } from "../../model/limits.ts";
import { isObject } from "../../../support/json/json.ts";
import { createVerifier, type JwtProvider } from "./jwt-verifier.ts";
import { readRights, type Rights } from "./token-request.ts";

/** `[vars.RAFT_JWT]` in wrangler.toml. */
interface JwtSettings extends JwtProvider {
  /** The first rule that matches decides. */
  readonly rules: readonly Rule[];
}

interface Rule {
  /** The name of the claim to test. If it is undefined, the rule matches every valid token. */
  readonly claim: string | undefined;
  /** The value of the claim, or one value in its list. */
  readonly value: unknown;
  readonly rights: Rights;
}

const settingNames = ["jwks", "issuer", "audience", "audienceClaim", "rules"];
/**
 * The fields of a rule. `name` is only a label, because the holder's name comes from the token. A rule has no expiry
 * either, because the token has its own.
 */
const ruleNames = ["claim", "value", "name", "role", "groups", "prefixes", "quotas"];

/**
 * The latest expiry that a caller can have. For a token that never expires, some providers set `exp` to their greatest
 * number.
 */
const lastDateMs = Date.UTC(9999, 11, 31);

const encoder = new TextEncoder();

/**
 * Caches an authorizer, and with it the provider's public keys, for each value of `RAFT_JWT`. The value can be the key
 * of the map, because an isolate receives the same object with each request.
 */
const authorizers = new WeakMap<object, Promise<(jwt: string) => Promise<Access>>>();

/**
 * The holder's rights until the token expires. Throws `unauthorized` for an invalid token, `forbidden` if no rule matches,
 * and `unavailable` if the provider's keys can't be read.
 */
export async function authorizeJwt(jwt: string, settings: unknown): Promise<Access> {
  if (!isObject(settings)) throw misconfigured("it must be a table");
  const authorize = await authorizers.getOrInsertComputed(settings, () => createAuthorizer(readJwtSettings(settings)));
  return await authorize(jwt);
}

async function createAuthorizer({ rules, ...provider }: JwtSettings): Promise<(jwt: string) => Promise<Access>> {
  const verify = await createVerifier(provider);
  return async (jwt) => await accessOf(await verify(jwt), rules);
}

async function accessOf(claims: JWTPayload, rules: readonly Rule[]): Promise<Access> {
  const rule = rules.find(({ claim, value }) => claim === undefined || matches(claims, claim, value));
  // The caller's `name` owns its leases and sessions, and its `scope` keeps its idempotency keys apart from those of
  // other callers. So two holders must never get the same name or the same scope, even if their tokens have none of the
  // claims that usually name a holder.
  const name = nameClaims.map((claim) => textOf(claimAt(claims, claim))).find(Boolean) ?? (await nameByClaims(claims));
  const rights = rule?.rights ?? noRights;
  const access = accessTo({
    ...rights,
    prefixes: rights.prefixes.map((prefix) => encoder.encode(prefix)),
    // The store saves the name in UTF-8, which has no lone surrogates. The saved name must equal this one, because
    // leases and sessions belong to it.
    name: (await shortened(name)).toWellFormed(),
    expiresAtMs: Math.min(Math.floor((claims.exp ?? 0) * 1000), lastDateMs),
    scope: `${claims.iss ?? ""} ${textOf(claims["sub"]) ?? name}`,
  });
  const read = new Set(rules.slice(0, rule && rules.indexOf(rule)).flatMap(({ claim }) => claim ?? []));
  for (const claim of unverifiedIn(claims).filter((one) => read.has(one))) {
    logAccess({
      event: "claim_ignored",
      name: access.name,
      claim,
      reason: `${withoutNamespace(claim)}_verified is not true`,
    });
  }
  if (rule !== undefined) return access;
  const states = [...read].map(
    (claim) => `${claim} ${claimAt(claims, claim) === undefined ? "is missing" : "differs"}`,
  );
  throw forbidden(access, `use this deployment: no rule of RAFT_JWT matches you (${states.join(", ")})`);
}

/** Validates `RAFT_JWT`. Throws `misconfigured` with a message that says what is invalid. */
export function readJwtSettings(fields: Readonly<Record<string, unknown>>): JwtSettings {
  const { jwks, issuer, audience, audienceClaim = "aud", rules } = fields;
  const unknown = Object.keys(fields).find((name) => !settingNames.includes(name));
  if (unknown !== undefined) throw misconfigured(`${unknown} is unknown`);
  if (typeof issuer !== "string" || issuer === "") throw misconfigured("issuer is required");
  const audiences = [audience].flat();
  const areTexts = audiences.every((one): one is string => typeof one === "string" && one !== "");
  if (!areTexts || audiences.length === 0) throw misconfigured("audience is required");
  if (typeof audienceClaim !== "string" || audienceClaim === "") throw misconfigured("audienceClaim must name a claim");
  if (!Array.isArray(rules) || rules.length === 0) throw misconfigured("rules is required");
  return { jwks: readAddress(jwks), issuer, audience: audiences, audienceClaim, rules: rules.map(readRule) };
}

/**
 * Reads the address of the provider's keys. It must be HTTPS or on this machine, because an attacker that can replace
 * the keys in transit could sign any token.
 */
function readAddress(jwks: unknown): URL {
  const url = typeof jwks === "string" ? URL.parse(jwks) : null;
  const isLocal = url?.hostname === "localhost" || url?.hostname === "127.0.0.1";
  if (url !== null && (url.protocol === "https:" || (url.protocol === "http:" && isLocal))) return url;
  throw misconfigured("jwks must be a URL that begins with https://");
}

function readRule(rule: unknown, at: number): Rule {
  const { claim, value, ...rights } = isObject(rule) ? rule : {};
  const path = `rules[${at}]`;
  const unknown = Object.keys(rights).find((name) => !ruleNames.includes(name));
  if (unknown !== undefined) throw misconfigured(`${path}.${unknown} is unknown. Use ${ruleNames.join(", ")}`);
  if (typeof value === "object") throw misconfigured(`${path}.value must be a single string, number or boolean`);
  if (claim !== undefined && typeof claim !== "string") throw misconfigured(`${path}.claim must be a string`);
  if ((claim === undefined) !== (value === undefined)) throw misconfigured(`${path} needs both claim and value`);
  try {
    return { claim, value, rights: readRights({ name: "jwt", ...rights }, ["*"]) };
  } catch (error) {
    if (error instanceof ApiError) throw misconfigured(`${path}: ${error.message}`);
    throw error;
  }
}

function misconfigured(problem: string): ApiError {
  return new ApiError(
    "misconfigured",
    `RAFT_JWT in the Worker's configuration is invalid: ${problem.replace(/\.$/, "")}.`,
  );
}

type Claims = Readonly<Record<string, unknown>>;

/** Lists that are written as one text with spaces (RFC 8693, section 4.2, and Microsoft's name for it). */
const scopeClaims: ReadonlySet<string> = new Set(["scope", "scp"]);
/** Each has a claim that says whether the provider has verified it (OpenID Connect Core, section 5.1). */
const verifiedClaims: ReadonlySet<string> = new Set(["email", "phone_number"]);

/** The access tokens of Auth0 have these claims behind a namespace, as in `https://example.com/email`. */
function withoutNamespace(name: string): string {
  return name.slice(Math.max(name.lastIndexOf("/"), name.lastIndexOf(":")) + 1);
}

/** The claims that the token itself calls unverified. Some providers send the text "false". */
function unverifiedIn(claims: Claims, outer: readonly Claims[] = []): readonly string[] {
  const entries = [claims, ...outer].flatMap((level) => Object.entries(level));
  const denied = new Set(
    entries.filter(([, value]) => value !== true && value !== "true").map(([name]) => withoutNamespace(name)),
  );
  return Object.keys(claims).filter((name) => {
    const plain = withoutNamespace(name);
    return verifiedClaims.has(plain) && denied.has(`${plain}_verified`);
  });
}

/** The claims that name a person or a service, the best first. */
const nameClaims = ["email", "common_name", "sub"] as const;
/**
 * The claims that differ between the tokens of one holder. `nameByClaims` leaves them out, so that the name is stable.
 */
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

/** Some providers send a number as the subject, and for a service null or an empty text. */
function textOf(claim: unknown): string | undefined {
  if (typeof claim === "number") return String(claim);
  return typeof claim === "string" && claim !== "" ? claim : undefined;
}

/**
 * Cuts a name to the length of an author, and ends it with a digest of the whole name. Long subjects, such as those of
 * CI jobs, often differ only at the end.
 */
async function shortened(name: string): Promise<string> {
  if (name.length <= maxAuthorLength) return name;
  const end = `-${(await digestOf(name)).slice(0, digestDigits)}`;
  return name.slice(0, maxAuthorLength - end.length) + end;
}

/**
 * Derives a name for a token without any of the `nameClaims`. A provider may identify the holder in any other claim,
 * such as `client_id` or `uid`, so the name is a digest of all lasting claims.
 */
async function nameByClaims(claims: Claims): Promise<string> {
  const lasting = Object.keys(claims).filter((claim) => !issuanceClaims.has(claim));
  const digest = await digestOf(JSON.stringify(lasting.toSorted().map((claim) => [claim, claims[claim]])));
  return `jwt-${digest.slice(0, digestDigits)}`;
}

function matches(claims: Claims, name: string, value: unknown): boolean {
  const claim = claimAt(claims, name);
  if (Array.isArray(claim)) return claim.includes(value);
  if (typeof claim !== "string" || typeof value !== "string") return claim === value;
  if (name === "email") return asciiLowerCase(claim) === asciiLowerCase(value);
  return claim === value || (scopeClaims.has(name) && claim.split(" ").includes(value));
}

/** A dot leads into an object, unless a claim has the whole name: Auth0's names are URLs. */
function claimAt(claims: Claims, name: string, outer: readonly Claims[] = []): unknown {
  if (Object.hasOwn(claims, name)) return unverifiedIn(claims, outer).includes(name) ? undefined : claims[name];
  for (let dot = name.lastIndexOf("."); dot > 0; dot = name.lastIndexOf(".", dot - 1)) {
    const inner = Object.hasOwn(claims, name.slice(0, dot)) ? claims[name.slice(0, dot)] : undefined;
    const found = isObject(inner) ? claimAt(inner, name.slice(dot + 1), [claims, ...outer]) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}

/** `toLowerCase` alone would turn the Kelvin sign into the `k` of another address. */
function asciiLowerCase(text: string): string {
  return text.replaceAll(/[A-Z]/g, (letter) => letter.toLowerCase());
}
