/**
 * Notifies the node that hosts sockets when its group has gone on without it.
 *
 * The WebSockets of a class from `replicate()` end at its leader. If another node takes over, the class runs there, and
 * clients that stayed with the old node would never get another message.
 */

import type { Node } from "../../node/node.ts";

/** Enough for an election. */
const electionMs = 10_000;

/**
 * Resolves to true when another node leads or this one has lost contact, and to false when no client needs it any more. A new term
 * alone ends nothing, because a node that wakes must often be elected again.
 */
export async function losesLead(node: Node, isNeeded: () => boolean): Promise<boolean> {
  if (node.requests.mayServe() !== null) return true;
  const { driver } = node;
  const { promise, resolve } = Promise.withResolvers<boolean>();
  let hasEnded = false;
  // An idle node checks its contact only while it has a subscriber. With `keep` it does so rarely enough to hibernate.
  const [lost, ignore] = [(): void => resolve(true), (): void => undefined];
  const connection = { pendingBytes: 0, write: ignore, keep: ignore, end: lost, breakOff: lost };
  const leave = driver.subscribe(new Uint8Array(), connection, node.nowMs());
  const verdict = (): boolean | undefined => {
    if (hasEnded || !isNeeded()) return false;
    return (driver.raft.leader ?? driver.raft.id) === driver.raft.id ? undefined : true;
  };
  const isLost = await Promise.race([promise, driver.waitUntil(verdict, Number.POSITIVE_INFINITY, node.nowMs())]);
  hasEnded = true;
  leave();
  return isLost ?? true;
}

/** A leader can't always continue its term after a hibernation. It then starts an election, and this waits for the result. */
export async function regainLead(node: Node): Promise<void> {
  const [{ driver }, nowMs] = [node, node.nowMs()];
  if (driver.raft.role === "leader") return;
  driver.wakeGroup(null, nowMs);
  await driver.waitUntil(() => driver.raft.leader ?? undefined, nowMs + electionMs, nowMs);
}
