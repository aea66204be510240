/**
 * The ids of changes, which the client and the binding share.
 *
 * An id such as `…:7.2` has the storages of the store's nodes, and a position in its history. Revisions alone don't tell
 * two stores apart. An id without storages comes from 0.10.0 or from the HTTP API.
 */

/** A node has four digits for its name, and eight for its storage. */
const nodesIn = (storages: string): readonly string[] => storages.match(/.{12}/g) ?? [];

/** Returns what precedes the position in an id. Each node lists the storages in its own order, so they are sorted. */
export function idStartOf(storages = ""): string {
  return storages && `${nodesIn(storages).toSorted().join("")}:`;
}

export function splitWatchId(id: string): { readonly storages: string; readonly position: string } {
  const [, storages = "", position = id] = /^((?:[\da-f]{12})+):(.+)$/.exec(id) ?? [];
  return { storages, position };
}

/**
 * Whether two lists have some of the same nodes, but each of those with another storage. A group that replaces single
 * nodes keeps others, and one that moves gets new names.
 */
export function areReplaced(before = "", now = ""): boolean {
  const known = nodesIn(before);
  const common = nodesIn(now).filter((node) => known.some((one) => one.startsWith(node.slice(0, 4))));
  return common.length > 0 && !common.some((node) => known.includes(node));
}
