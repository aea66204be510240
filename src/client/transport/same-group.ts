/** Compares the groups of two clients, without a request. */

import { bindingUrl, type Server } from "./http.ts";

/** Undefined if the props of a binding choose the group. */
export function groupOf({ url, group }: Server): string | undefined {
  return group ?? (url === bindingUrl ? undefined : "default");
}

/** Two bindings or `fetch` functions may lead to different stores, so only the same one is certain. */
export function isSameGroup(one: Server, other: Server): boolean {
  return one.url === other.url && groupOf(one) === groupOf(other) && one.route?.() === other.route?.();
}

export function mayBeSameGroup(one: Server, other: Server): boolean {
  const [own, foreign] = [groupOf(one), groupOf(other)];
  return one.url === other.url && (own === undefined || foreign === undefined || own === foreign);
}
