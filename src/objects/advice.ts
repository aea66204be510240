/**
 * Adapts the advice in a group's health to a replicated object.
 *
 * The findings of a health report are written for a group of the key-value store, and advise commands of raftctl. A
 * replicated object is a group too, but is operated through `$admin` of its stub. So the route that shows an object
 * rewrites that advice.
 */

import type { Health } from "../cluster/health/findings.ts";

/** These commands of raftctl would change a group of the key-value store instead of the object. */
export function adviceForObject(advice: string): string {
  return advice
    .replace(/`raftctl members replace[^`]*`/, "`$admin.replaceNode()`")
    .replace("`raftctl recover --add`", "`$admin.setNodes()`")
    .replace("`raftctl recover`", "`$admin.recover()`")
    .replace("`raftctl endpoint health`", "Any call")
    .replace("make another node the leader with `raftctl transfer`", "replace the leader with `$admin.replaceNode()`")
    .replace(/Delete keys, [^.]*/, "Free space with a method that the class lists in `static deletes`");
}

export function forObject(health: Health): Health {
  return { ...health, findings: health.findings.map((one) => ({ ...one, advice: adviceForObject(one.advice) })) };
}
