/** The record of a token, as the system group stores it. */

import { type Access, accessTo, type Quotas, type Role, roles } from "../access/access.ts";
import { isObject, parseJson } from "../../protocol/json.ts";

/** One of the secrets of a token. Several are valid while it is rotated. */
export interface StoredSecret {
  readonly sha256: string;
  /** In milliseconds since 1970. Null for as long as the token. */
  readonly untilMs: number | null;
}

export interface TokenRecord {
  /** The author of its writes. */
  readonly name: string;
  readonly role: Role;
  readonly groups: readonly string[];
  /** The names that were removed from `groups`, because their groups were deleted. */
  readonly deletedGroups?: readonly string[];
  /** Empty for all keys. */
  readonly prefixes: readonly string[];
  readonly expiresAtMs: number | null;
  readonly quotas: Quotas;
  readonly createdAtMs: number;
  /** The name of the admin that created it. Missing for `API_TOKEN`, and if an earlier release did. */
  readonly createdBy?: string;
  /** The newest first. */
  readonly secrets: readonly StoredSecret[];
}

const encoder = new TextEncoder();

/** Undefined for a record that this version cannot read. */
export function decodeRecord(bytes: Uint8Array): TokenRecord | undefined {
  const record = parseJson(bytes);
  const isKnown = isObject(record) && roles.includes(record["role"] as Role) && Array.isArray(record["secrets"]);
  return isKnown ? (record as unknown as TokenRecord) : undefined;
}

/** The rights of the holder of a token. */
export function accessOf(id: string, record: TokenRecord): Access {
  const { name, role, groups, prefixes, expiresAtMs, quotas } = record;
  const keys = prefixes.map((prefix) => encoder.encode(prefix));
  const access = accessTo({ name, role, groups, prefixes: keys, expiresAtMs, quotas, scope: id });
  return { ...access, deletedGroups: record.deletedGroups ?? [] };
}
