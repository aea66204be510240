/** The rights of the signed-in user, which determine the actions that the page offers. */

import type { Caller } from "../../client/index.ts";

export type Rights = Pick<Caller, "name" | "role" | "groups" | "prefixes">;

export const allRights: Rights = { name: null, role: "admin", groups: ["*"], prefixes: [] };

export const defaultGroup = "default";

/** Whether the name is that of an object or a state machine, such as `BOOK/acme`. */
export const isBound = (group: string): boolean => group.includes("/");

export function coversGroup({ groups }: Rights, group: string): boolean {
  // A browser resolves a name such as `..` to the path of the default group.
  if (!/^\w/.test(group)) return false;
  return groups.some((name) => (name.endsWith("*") ? group.startsWith(name.slice(0, -1)) : group === name));
}

/** The group to show before the user has chosen one. */
export function firstGroup(rights: Rights): string {
  if (coversGroup(rights, defaultGroup)) return defaultGroup;
  return rights.groups.find((name) => !name.endsWith("*")) ?? defaultGroup;
}

/** The groups of the deployment as far as they are known, with the default group first. */
export function groupsToOffer(
  rights: Rights,
  current: string,
  listed: readonly { readonly group: string }[],
): string[] {
  const known = [...rights.groups.filter((name) => !name.endsWith("*")), ...listed.map(({ group }) => group), current];
  return [...new Set([...(coversGroup(rights, defaultGroup) ? [defaultGroup] : []), ...known.toSorted()])];
}

/** Whether it may see all keys that begin with `prefix`. */
export function coversKeys({ prefixes }: Rights, prefix: string): boolean {
  return prefixes.length === 0 || prefixes.some((own) => prefix.startsWith(own));
}

/** The ranges that it may list among the keys that begin with `prefix`. They do not overlap. */
export function readablePrefixes(rights: Rights, prefix: string): readonly string[] {
  if (coversKeys(rights, prefix)) return [prefix];
  const inside = [...new Set(rights.prefixes)].filter((own) => own.startsWith(prefix)).toSorted();
  return inside.filter((own) => !inside.some((other) => other !== own && own.startsWith(other)));
}

export function mayWrite({ role }: Rights): boolean {
  return role !== "reader";
}

/** Whether it may change the members of its groups, and back them up. */
export function isAdmin({ role, prefixes }: Rights): boolean {
  return role === "admin" && prefixes.length === 0;
}

export function mayOpen(rights: Rights, view: string): boolean {
  if (view === "backups") return isAdmin(rights);
  if (view === "live") return mayWrite(rights) && rights.prefixes.length === 0;
  return !["groups", "tables", "work", "tokens"].includes(view) || (isAdmin(rights) && rights.groups.includes("*"));
}

export function describeRights({ role, groups, prefixes }: Rights): string {
  const verb = { reader: "read", writer: "read and write", admin: "administer" }[role];
  const keys = prefixes.length === 0 ? "all keys" : `the keys that begin with ${prefixes.join(" or ")}`;
  const scope = groups.includes("*") ? "" : ` in ${groups.join(" and ")}`;
  return `Your token may ${verb} ${keys}${scope}.`;
}
