/** Authorizes callers by JSON Web Tokens of an identity provider, such as Cloudflare Access. */

import type { JWTPayload } from "jose";
import { type Access, accessTo, forbidden, noRights } from "../../cluster/access/access.ts";
import { ApiError } from "../../cluster/errors.ts";
import { logAccess } from "../../cluster/access/log.ts";
import { maxAuthorLength } from "../../kv/limits.ts";
import { isObject } from "../../protocol/json.ts";
import { claimAt, holderOf, matches, unverifiedIn } from "./jwt-claims.ts";
import type { JwtProvider, JwtVerifier } from "./jwt-verifier.ts";
import { readRights, type Rights } from "./token-request.ts";

/** `[vars.RAFT_JWT]` in wrangler.toml. */
interface JwtSettings extends JwtProvider {
  /** The first rule that matches decides. */
  readonly rules: readonly Rule[];
}

interface Rule {
  /** Undefined: each token that is valid. */
  readonly claim: string | undefined;
  /** The value of the claim, or one value in its list. */
  readonly value: unknown;
  readonly rights: Rights;
}

const settingNames = ["jwks", "issuer", "audience", "audienceClaim", "rules"];
/** `name` is only a label: the token names its holder, and has its own expiry. */
const ruleNames = ["claim", "value", "name", "role", "groups", "prefixes", "quotas"];

/** Some providers give a token that never expires the greatest number that they have. */
const lastDateMs = Date.UTC(9999, 11, 31);

const encoder = new TextEncoder();

/** Create one per isolate, because it remembers the provider's keys. */
export class JwtAuthorizer {
  /** By the value of `RAFT_JWT`. An isolate receives the same object with each request. */
  private readonly known = new WeakMap<object, Promise<Issuer>>();

  /**
   * The holder's rights until the token expires. Throws `unauthorized` for an invalid token, `forbidden` if no rule matches,
   * and `unavailable` if the provider's keys can't be read.
   */
  async authorize(jwt: string, settings: unknown): Promise<Access> {
    if (!isObject(settings)) throw misconfigured("it must be a table");
    const known = this.known.get(settings) ?? createIssuer(readSettings(settings));
    this.known.set(settings, known);
    const { verifier, rules } = await known;
    return await accessOf(await verifier.verify(jwt), rules);
  }
}

interface Issuer {
  readonly verifier: JwtVerifier;
  readonly rules: readonly Rule[];
}

async function createIssuer({ rules, ...provider }: JwtSettings): Promise<Issuer> {
  // A Worker that gets no such token does not evaluate this module.
  const { JwtVerifier } = await import("./jwt-verifier.ts");
  return { verifier: new JwtVerifier(provider), rules };
}

async function accessOf(claims: JWTPayload, rules: readonly Rule[]): Promise<Access> {
  const rule = rules.find(({ claim, value }) => claim === undefined || matches(claims, claim, value));
  const { name, subject } = await holderOf(claims);
  const rights = rule?.rights ?? noRights;
  const access = accessTo({
    ...rights,
    prefixes: rights.prefixes.map((prefix) => encoder.encode(prefix)),
    // The store has the author in UTF-8, and leases and sessions belong to that name.
    name: name.slice(0, maxAuthorLength).toWellFormed(),
    expiresAtMs: Math.min(Math.floor((claims.exp ?? 0) * 1000), lastDateMs),
    scope: `${claims.iss ?? ""} ${subject}`,
  });
  const read = new Set(rules.slice(0, rule && rules.indexOf(rule)).flatMap(({ claim }) => claim ?? []));
  for (const claim of unverifiedIn(claims).filter((one) => read.has(one))) {
    logAccess({ event: "claim_ignored", name: access.name, claim, reason: `${claim}_verified is not true` });
  }
  if (rule !== undefined) return access;
  const states = [...read].map(
    (claim) => `${claim} ${claimAt(claims, claim) === undefined ? "is missing" : "differs"}`,
  );
  throw forbidden(access, `use this deployment: no rule of RAFT_JWT matches you (${states.join(", ")})`);
}

function readSettings(given: object): JwtSettings {
  const fields = given as Readonly<Record<string, unknown>>;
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

/** An attacker that can change the keys in transit could sign any token. */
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
    return { claim, value, rights: readRights({ name: "jwt", ...rights }) };
  } catch (error) {
    if (error instanceof ApiError) throw misconfigured(`${path}: ${error.message}`);
    throw error;
  }
}

function misconfigured(mistake: string): ApiError {
  return new ApiError("misconfigured", `RAFT_JWT in wrangler.toml is invalid: ${mistake.replace(/\.$/, "")}.`);
}
