/**
 * The users and roles of etcd's Auth service.
 *
 * A user has a password and roles, and a role has permissions for ranges of keys. All users and roles of a group are
 * one record in the system group. So each change is a function from the old record to the new one, which `changeUsers`
 * applies. An error that etcd also has gets etcd's exact text, because clients compare it.
 */

import { requireRole } from "../../service/access/access.ts";
import { authorOf, logAccess } from "../../../group/base/log.ts";
import { systemTargetFor } from "../../service/store-target.ts";
import { hashPassword } from "../../service/system/users/password.ts";
import {
  type GroupUsers,
  maxUsersBytes,
  noUsers,
  type Permission,
  rootRole,
  scopeOfUser,
  type User,
  type UserRole,
} from "../../service/system/users/user-record.ts";
import { StoreClient } from "../../service/store.ts";
import { editUsers } from "../../service/system/users/user-store.ts";
import { maxAuthorLength, maxKeyBytes } from "../../model/limits.ts";
import { bytesFromLatin1, latin1FromBytes } from "../../model/key-text.ts";
import { encodeJson } from "../../../support/json/json.ts";
import { type Call, type HeaderResponse, onlyHeader } from "../call.ts";
import type * as messages from "../messages.ts";
import type { Received, Sent } from "../schema.ts";
import { invalidArgument, StatusError } from "../status.ts";

type Name = Received<typeof messages.nameRequest>;
type RoleName = Received<typeof messages.roleRequest>;

export const rootUser = "root";

/**
 * Changes the record of the group's users. `edit` returns the new record, or its argument if there is nothing to
 * change.
 */
export async function changeUsers(
  call: Call,
  action: string,
  name: string,
  edit: (before: GroupUsers) => GroupUsers,
): Promise<HeaderResponse> {
  const { group, access } = call.target;
  const system = systemTargetFor(call.target, (present) => requireRole(present, "admin", "change users and roles"));
  // The group is called first, which creates it if necessary, so that it exists before it has users.
  const response = await onlyHeader(call);
  try {
    await editUsers(new StoreClient(call.cluster, system), group, (before) => {
      const after = edit(before);
      if (encodeJson(after).length <= maxUsersBytes || after === before) return after;
      throw new StatusError("resourceExhausted", "etcdserver: the group has too many users and roles");
    });
  } finally {
    call.authorizer.users.forget(group);
  }
  logAccess({ event: "users_changed", name, action, group, ...authorOf(access) });
  return response;
}

export async function addUser(
  call: Call,
  { name, password, options }: Received<typeof messages.userAddRequest>,
): Promise<HeaderResponse> {
  if (name === "") throw invalidArgument("etcdserver: user name is empty");
  requireShort(name);
  const stored = options?.no_password === true ? null : await hashPassword(requirePassword(password));
  return await changeUsers(call, "user/add", name, (before) => {
    if (before.users.some((user) => user.name === name)) throw failed("user name already exists");
    const added = { name, roles: [], password: stored, createdBy: authorOf(call.target.access).by };
    return { ...before, users: byName([...before.users, added]) };
  });
}

export async function changePassword(
  call: Call,
  { name, password }: Received<typeof messages.userPasswordRequest>,
): Promise<HeaderResponse> {
  const stored = await hashPassword(requirePassword(password));
  return await changeUsers(call, "user/changepw", name, (before) => {
    return changeUser(before, name, (user) => (user.password === null ? user : { ...user, password: stored }));
  });
}

export function deleteUser(call: Call, { name }: Name): Promise<HeaderResponse> {
  return changeUsers(call, "user/delete", name, (before) => {
    if (before.enabled && name === rootUser) throw invalidManagement();
    findUser(before, name);
    return { ...before, users: before.users.filter((user) => user.name !== name) };
  });
}

export function grantRole(
  call: Call,
  { user: name, role }: Received<typeof messages.userGrantRequest>,
): Promise<HeaderResponse> {
  return changeUsers(call, "user/grant", name, (before) => {
    if (findUser(before, name).roles.includes(role)) return before;
    // The role `root` needs no record.
    if (role !== rootRole) findRole(before, role);
    return changeUser(before, name, (user) => ({ ...user, roles: [...user.roles, role].toSorted() }));
  });
}

export function revokeRole(
  call: Call,
  { name, role }: Received<typeof messages.userRevokeRequest>,
): Promise<HeaderResponse> {
  return changeUsers(call, "user/revoke", name, (before) => {
    if (before.enabled && name === rootUser && role === rootRole) throw invalidManagement();
    if (!findUser(before, name).roles.includes(role)) throw failed("role is not granted to the user");
    return changeUser(before, name, (user) => withoutRole(user, role));
  });
}

export async function getUser(call: Call, { name }: Name): Promise<Sent<typeof messages.userGetResponse>> {
  const { access, group } = call.target;
  if (access?.scope !== scopeOfUser(group, name)) requireRole(access, "admin", "read other users");
  const { users, ...response } = await read(call);
  return { ...response, roles: findUser(users, name).roles };
}

export async function listUsers(call: Call): Promise<Sent<typeof messages.userListResponse>> {
  const { users, ...response } = await read(call);
  return { ...response, users: users.users.map(({ name }) => name) };
}

export function addRole(call: Call, { name }: Name): Promise<HeaderResponse> {
  if (name === "") throw invalidArgument("etcdserver: role name is empty");
  requireShort(name);
  return changeUsers(call, "role/add", name, (before) => {
    if (before.roles.some((role) => role.name === name)) throw failed("role name already exists");
    return { ...before, roles: byName([...before.roles, { name, permissions: [] }]) };
  });
}

export function deleteRole(call: Call, { role: name }: RoleName): Promise<HeaderResponse> {
  return changeUsers(call, "role/delete", name, (before) => {
    if (before.enabled && name === rootRole) throw invalidManagement();
    findRole(before, name);
    const users = before.users.map((user) => withoutRole(user, name));
    return { ...before, users, roles: before.roles.filter((role) => role.name !== name) };
  });
}

/** Replaces the kind of a permission for the same keys. */
export function grantPermission(
  call: Call,
  { name, perm }: Received<typeof messages.roleGrantRequest>,
): Promise<HeaderResponse> {
  if (perm === null) throw invalidArgument("etcdserver: permission not given");
  const [key, rangeEnd] = [latin1FromBytes(perm.key), latin1FromBytes(perm.range_end)];
  const hasKeys = key !== "" && (rangeEnd === "" || rangeEnd === "\0" || key < rangeEnd);
  if (!hasKeys || key.length > maxKeyBytes || rangeEnd.length > maxKeyBytes) throw invalidManagement();
  const added: Permission = { type: perm.permType, key, rangeEnd };
  return changeUsers(call, "role/grant", name, (before) => {
    return changeRole(before, name, ({ permissions }) => {
      return [...permissions.filter((one) => !hasSameKeys(one, added)), added].toSorted(byKeys);
    });
  });
}

export function revokePermission(
  call: Call,
  { role, ...request }: Received<typeof messages.roleRevokeRequest>,
): Promise<HeaderResponse> {
  const keys = { key: latin1FromBytes(request.key), rangeEnd: latin1FromBytes(request.range_end) };
  return changeUsers(call, "role/revoke", role, (before) => {
    return changeRole(before, role, ({ permissions }) => {
      const others = permissions.filter((one) => !hasSameKeys(one, keys));
      if (others.length === permissions.length) throw failed("permission is not granted to the role");
      return others;
    });
  });
}

/** Users may read the roles that they have. */
export async function getRole(call: Call, { role }: RoleName): Promise<Sent<typeof messages.roleGetResponse>> {
  const { access, group } = call.target;
  // Only a user has roles of its own, so any other caller must be an admin. That is checked before the read, which may
  // create the group.
  if (access?.scope !== scopeOfUser(group, access?.name ?? "")) requireRole(access, "admin", "read other roles");
  const { users, ...response } = await read(call);
  const own = users.users.find(({ name }) => access?.scope === scopeOfUser(group, name));
  if (own?.roles.includes(role) !== true) requireRole(access, "admin", "read other roles");
  const { permissions } = findRole(users, role);
  return {
    ...response,
    perm: permissions.map(({ type, key, rangeEnd }) => {
      return { permType: type, key: bytesFromLatin1(key), range_end: bytesFromLatin1(rangeEnd) };
    }),
  };
}

export async function listRoles(call: Call): Promise<Sent<typeof messages.roleListResponse>> {
  const { users, ...response } = await read(call);
  return { ...response, roles: users.roles.map(({ name }) => name) };
}

async function read(call: Call): Promise<HeaderResponse & { readonly users: GroupUsers }> {
  const { authorizer, target } = call;
  // The group is called first, so that the request does not retain the record of users while it waits for that.
  const response = await onlyHeader(call);
  return { ...response, users: (await authorizer.users.read(target.group, target)) ?? noUsers };
}

function findUser({ users }: GroupUsers, name: string): User {
  const found = users.find((user) => user.name === name);
  if (found === undefined) throw failed("user name not found");
  return found;
}

function findRole({ roles }: GroupUsers, name: string): UserRole {
  const found = roles.find((role) => role.name === name);
  if (found === undefined) throw failed("role name not found");
  return found;
}

function changeUser(before: GroupUsers, name: string, edit: (user: User) => User): GroupUsers {
  const found = findUser(before, name);
  return { ...before, users: before.users.map((user) => (user === found ? edit(user) : user)) };
}

function changeRole(before: GroupUsers, name: string, edit: (role: UserRole) => readonly Permission[]): GroupUsers {
  const found = findRole(before, name);
  const changed = { name, permissions: edit(found) };
  return { ...before, roles: before.roles.map((role) => (role === found ? changed : role)) };
}

function withoutRole(user: User, role: string): User {
  return { ...user, roles: user.roles.filter((name) => name !== role) };
}

function hasSameKeys(one: Pick<Permission, "key" | "rangeEnd">, other: Pick<Permission, "key" | "rangeEnd">): boolean {
  return one.key === other.key && one.rangeEnd === other.rangeEnd;
}

function byKeys(one: Permission, other: Permission): number {
  return one.key < other.key ? -1 : Number(one.key > other.key);
}

function byName<Named extends { readonly name: string }>(all: readonly Named[]): readonly Named[] {
  return all.toSorted((one, other) => (one.name < other.name ? -1 : 1));
}

function failed(text: string): StatusError {
  return new StatusError("failedPrecondition", `etcdserver: ${text}`);
}

function invalidManagement(): StatusError {
  return invalidArgument("etcdserver: invalid auth management");
}

/**
 * Refuses an empty password. It may come from a variable that was never set, and would let any caller sign in as that
 * user.
 */
function requirePassword(password: string): string {
  if (password === "") throw invalidArgument("etcdserver: password is empty");
  return password;
}

function requireShort(name: string): void {
  if (name.length <= maxAuthorLength) return;
  throw invalidArgument(`etcdserver: a name has at most ${maxAuthorLength} characters`);
}
