/**
 * Reads and shows the rights of a token in JSON.
 *
 * Rights are a role, the groups and key prefixes that the token may use, an expiry and quotas.
 */

import { noQuotas, type Quotas, roles } from "../../service/access/access.ts";
import { firstAdminName } from "../../../group/base/log.ts";
import type { StoredToken, TokenRecord } from "../../service/system/tokens/token-store.ts";
import { isIdentifier } from "../../../support/settings/env.ts";
import { maxAuthorLength, maxKeyBytes, maxTtlMs } from "../../model/limits.ts";
import { Fields } from "../body/json-fields.ts";
import { quotaFields, rightsFields } from "../accepted.ts";
import { lifetimeOf } from "../parse.ts";

export type Rights = Pick<TokenRecord, "name" | "role" | "groups" | "prefixes" | "expiresAtMs" | "quotas">;

/**
 * The most prefixes of one token. The limit is low because they are sent with each write, together with the prefixes of
 * the matching locks and elections.
 */
const maxPrefixes = 16;
const maxGroups = 100;
export const unlimited = { groups: ["*"], prefixes: [], expiresAtMs: null, quotas: noQuotas } as const;
const encoder = new TextEncoder();

/**
 * The rights of a new token.
 *
 * @param groups its groups if the body names none
 */
export function readRights(body: unknown, groups: readonly string[]): Rights {
  const fields = fieldsOf(body, "", rightsFields);
  const [name, role] = [fields.text("name"), fields.choice("role", roles)];
  if (name === undefined) return fields.refuse("name", "is required: it is the author of what the token writes");
  if (role === undefined) return fields.refuse("role", `is required: ${roles.join(", ")}`);
  return changed({ name, role, ...unlimited, groups }, fields);
}

/** Returns a token with the changes of a request's body. A field that the body leaves out keeps its value. */
export function changeRights<Before extends Rights>(before: Before, body: unknown): Before {
  return { ...before, ...changed(before, fieldsOf(body, "", rightsFields)) };
}

/**
 * Wraps an object of the body, and refuses fields that are null. A script may send null for a variable that was never
 * set, and that must not widen what a token may do.
 */
function fieldsOf(value: unknown, path: string, known: readonly string[]): Fields {
  return new Fields(value, path, known).withoutNull("must not be null: leave it out");
}

function changed(before: Rights, fields: Fields): Rights {
  const name = fields.text("name");
  if (name !== undefined && (name.trim() === "" || name.length > maxAuthorLength)) {
    fields.refuse("name", `must have 1 to ${maxAuthorLength} characters`);
  }
  const hasAllKeys = fields.value("prefixes") === "all";
  const rights: Rights = {
    name: name ?? before.name,
    role: fields.choice("role", roles) ?? before.role,
    groups: textsIn(fields, "groups", maxGroups, checkGroup) ?? before.groups,
    prefixes: hasAllKeys ? [] : (textsIn(fields, "prefixes", maxPrefixes, checkPrefix) ?? before.prefixes),
    expiresAtMs: expiryIn(fields, before.expiresAtMs),
    quotas: fields.has("quotas") ? quotasIn(fields, before.quotas) : before.quotas,
  };
  if (rights.role === "admin" && rights.prefixes.length > 0) {
    fields.refuse("prefixes", "can't limit an admin, who administers whole groups");
  }
  return rights;
}

/** Reads a list of groups or prefixes. Refuses an empty one, which may be an accident and must not mean "all". */
function textsIn(
  fields: Fields,
  name: string,
  max: number,
  validate: (text: string) => string | undefined,
): readonly string[] | undefined {
  const list = fields.list(name);
  if (list === undefined) return undefined;
  if (list.length === 0) {
    fields.refuse(name, `must not be empty: write ${name === "groups" ? '["*"]' : '"all"'} for all`);
  }
  if (list.length > max) fields.refuse(name, `must have at most ${max} entries`);
  return list.map((text, at) => {
    const problem = typeof text === "string" && text.isWellFormed() ? validate(text) : "must be a string";
    return problem === undefined ? (text as string) : fields.refuse(`${name}[${at}]`, problem);
  });
}

function checkGroup(text: string): string | undefined {
  const isPattern = text.endsWith("*") && (text === "*" || isIdentifier(text.slice(0, -1)));
  return isPattern || isIdentifier(text) ? undefined : 'must be the name of a group, or a prefix followed by "*"';
}

function checkPrefix(text: string): string | undefined {
  // `groups` takes patterns, so a caller may expect the same here.
  if (text.endsWith("*")) return "is not a pattern: leave out the * at its end";
  const length = encoder.encode(text).length;
  return length >= 1 && length <= maxKeyBytes / 8 ? undefined : `must have 1 to ${maxKeyBytes / 8} bytes`;
}

function expiryIn(fields: Fields, before: number | null): number | null {
  const [ttl, expiresAt] = [fields.words("ttl"), fields.words("expires_at")];
  if (ttl === undefined && expiresAt === undefined) return before;
  if (expiresAt === "never" && ttl === undefined) return null;
  const nowMs = Date.now();
  return nowMs + Math.min(maxTtlMs, lifetimeOf({ ttl, expires_at: expiresAt }, nowMs, fields.refuse).ttlMs);
}

function quotasIn(fields: Fields, before: Quotas): Quotas {
  const quotas = fieldsOf(fields.value("quotas"), "quotas", quotaFields);
  return {
    keys: quotas.number("keys", before.keys),
    bytes: quotas.number("bytes", before.bytes),
    requestsPerSecond: quotas.number("requests_per_second", before.requestsPerSecond),
  };
}

export function tokenJson({ id, record }: StoredToken): Record<string, unknown> {
  const { createdAtMs, createdBy, deletedGroups = [] } = record;
  const lost = deletedGroups.filter((group) => !record.groups.includes(group));
  return {
    id,
    ...rightsJson(record),
    created_at: new Date(createdAtMs).toISOString(),
    ...(createdBy !== undefined && { created_by: createdBy }),
    ...(lost.length > 0 && { deleted_groups: lost }),
  };
}

/** Returns a warning about rights that are valid, but probably not intended. */
export function warningOf({ name, groups, prefixes, quotas }: Rights): { readonly warning?: string } {
  const starred = prefixes.find((prefix) => prefix.includes("*"));
  const isUnbounded = (quotas.keys > 0 || quotas.bytes > 0) && groups.some((group) => group.endsWith("*"));
  const warnings: string[] = [];
  if (starred !== undefined) warnings.push(`The * in the prefix ${starred} is a literal character, not a pattern.`);
  if (name === firstAdminName) {
    warnings.push(`This token is not the secret ${name}, and does not replace it. Rename it.`);
  }
  if (isUnbounded) {
    warnings.push("Quotas apply per group, and this token may use any number of groups. List them in groups.");
  }
  return warnings.length === 0 ? {} : { warning: warnings.join(" ") };
}

export function rightsJson({ name, role, groups, prefixes, expiresAtMs, quotas }: Rights): Record<string, unknown> {
  return {
    name,
    role,
    groups,
    prefixes,
    expires_at: expiresAtMs === null ? null : new Date(expiresAtMs).toISOString(),
    quotas: quotasJson(quotas),
  };
}

/** Null for what is not limited. */
export function quotasJson({ keys, bytes, requestsPerSecond }: Quotas): Record<string, number | null> {
  return { keys: keys || null, bytes: bytes || null, requests_per_second: requestsPerSecond || null };
}
