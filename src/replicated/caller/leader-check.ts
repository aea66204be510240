/** Finds out whether a node reaches its leader, because the `self` of its `onRequest` needs that. */

import type { Target } from "../../cluster/target.ts";
import { internalOrigin, objectName } from "../../protocol/calls.ts";
import { encodeCall } from "../codec/call-codec.ts";
import { clientOf } from "./object-calls.ts";
import { withTimeout } from "../../support/time.ts";

export const leaderCheckUrl = `${internalOrigin}/reaches-leader`;
/** Any read does: it only finds a node that serves. */
export const greeting = encodeCall({ method: "", args: [] });

const checkMs = 2000;
const roundTripMs = 600;
/** A node checks again after so long. */
const validMs = 1000;
const cutOff = 503;

/** Returns the leader if a majority confirms it in time. */
export async function confirmedLeader(target: Target, timeoutMs: number): Promise<string | null> {
  return await clientOf(target)
    .query({ ...target, timeoutMs }, greeting)
    .then(
      ({ position }) => position.node,
      () => null,
    );
}

/** A node of 75fb1e0 refuses the question, which counts as yes. */
export async function reachesLeader({ env, group }: Target, node: string): Promise<boolean> {
  try {
    const stub = env.RAFT_NODE.getByName(objectName(group, node));
    const response = await withTimeout(checkMs + roundTripMs, (signal) =>
      stub.fetch(leaderCheckUrl, { method: "POST", headers: {}, signal }),
    );
    await response.body?.cancel();
    return response.status !== cutOff;
  } catch {
    return false;
  }
}

/** Answers `reachesLeader` at a node. Concurrent questions share one read. */
export class LeaderCheck {
  private leader: Promise<string | null> | undefined;
  private untilMs = 0;

  async answer(own: Target): Promise<Response> {
    if (Date.now() >= this.untilMs) {
      this.untilMs = Infinity;
      this.leader = confirmedLeader(own, checkMs).finally(() => (this.untilMs = Date.now() + validMs));
    }
    return new Response(null, { status: (await this.leader) === null ? cutOff : 200 });
  }
}
