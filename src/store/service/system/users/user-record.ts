/**
 * The users and roles that a group has for etcd's API, as the system group stores them.
 *
 * All users and roles of a group are one record, so that a change of several of them is atomic. A user's token is the
 * slow hash of its password, and the record has only a digest of that hash. So a token needs no record of its own, and
 * becomes invalid when the password changes.
 */

import { type Access, noQuotas } from "../../access/access.ts";
import { coversRange, memoryOfRights, type Ranges } from "../../access/ranges.ts";
import { endOfKeys, type KeyRange, type KeyText, successor } from "../../../model/key-text.ts";
import { isObject, parseJson } from "../../../../support/json/json.ts";
import type { StoredPassword } from "./password.ts";

/** A user with this role may do everything in its group. */
export const rootRole = "root";

export interface User {
  readonly name: string;
  /** In their order. */
  readonly roles: readonly string[];
  /** Null for a user that can't authenticate. */
  readonly password: StoredPassword | null;
  /** The name of the admin that added the user. Missing if release 0.2.0 added it. */
  readonly createdBy?: string;
}

export interface Permission {
  readonly type: "READ" | "WRITE" | "READWRITE";
  readonly key: KeyText;
  /** Empty for one key, a zero byte for all keys from `key` on. */
  readonly rangeEnd: KeyText;
}

export interface UserRole {
  readonly name: string;
  /** In the order of their keys. */
  readonly permissions: readonly Permission[];
}

export interface GroupUsers {
  /** Whether users can authenticate. */
  readonly enabled: boolean;
  /**
   * A random value on which the users' tokens depend. It is replaced whenever the users are disabled, which invalidates
   * their tokens permanently. Missing if they were never disabled.
   */
  readonly tokenSalt?: string;
  /** Grows with each change. */
  readonly revision: number;
  /** In the order of their names. */
  readonly users: readonly User[];
  readonly roles: readonly UserRole[];
}

/**
 * The size limit of a group's record. Each isolate that a user of the group calls reads the whole record, and caches
 * it.
 */
export const maxUsersBytes = 128 * 1024;

export const noUsers: GroupUsers = { enabled: false, revision: 0, users: [], roles: [] };

const encoder = new TextEncoder();

export function usersKey(group: string): Uint8Array {
  return encoder.encode(`users/${group}`);
}

/** Undefined for a record that this version cannot read. */
export function decodeUsers(bytes: Uint8Array): GroupUsers | undefined {
  const users = parseJson(bytes);
  const isKnown = isObject(users) && Array.isArray(users["users"]) && Array.isArray(users["roles"]);
  return isKnown ? (users as unknown as GroupUsers) : undefined;
}

export type KeyRights = Required<Pick<Access, "role" | "reads" | "writes" | "memory">>;

/** The union of these roles. */
export function rightsOfRoles(roles: readonly string[], { roles: known }: GroupUsers): KeyRights {
  const isRoot = roles.includes(rootRole);
  const permissions = known.filter((role) => roles.includes(role.name)).flatMap((role) => role.permissions);
  const rangesFor = (other: Permission["type"]): Ranges | null => {
    const ranges = permissions.filter(({ type }) => type !== other).map(rangeOf);
    return isRoot || coversRange(ranges, { from: "\0", to: endOfKeys }) ? null : ranges;
  };
  const memory = memoryOfRights(isRoot ? [] : permissions.map(rangeOf));
  return { role: isRoot ? "admin" : "writer", reads: rangesFor("WRITE"), writes: rangesFor("READ"), memory };
}

export function accessOfUser(group: string, { name }: User, rights: KeyRights): Access {
  return {
    ...rights,
    name,
    groups: [group],
    prefixes: [],
    expiresAtMs: null,
    quotas: noQuotas,
    scope: scopeOfUser(group, name),
    origin: { author: name, quota: null },
  };
}

/** Differs from the scope of each token. */
export function scopeOfUser(group: string, name: string): string {
  return `user ${group}/${name}`;
}

function rangeOf({ key, rangeEnd }: Permission): KeyRange {
  if (rangeEnd === "") return { from: key, to: successor(key) };
  return { from: key, to: rangeEnd === "\0" ? endOfKeys : rangeEnd };
}
