/**
 * Moves a group's leadership and sends its nodes snapshots, when a test asks for it.
 *
 * An operator's transfer would be remembered, and would pull the leadership back after the test's next fault. So the
 * nodes of a local cluster have addresses of their own for these steps.
 */

import type { Target } from "../../../group/base/target.ts";
import { ClusterClient } from "../../../group/client/cluster-client.ts";
import { askStatus } from "../../../group/administration/node-status.ts";
import { inJurisdiction } from "../../../support/settings/env.ts";
import type { Node } from "../../../node/node.ts";
import { type NodeStatus, objectName } from "../../../node/protocol/calls.ts";
import { Deadline, pause } from "../../../support/time/time.ts";

const steeringAddress = "https://live.internal/steer";
const pollMs = 10;

const steps = {
  transfer: (node: Node, to: string) => void node.driver.transfer(to, node.nowMs()),
  wake: ({ driver }: Node, _: string, nowMs: number) => driver.turn(nowMs, () => driver.raft.leadership?.wake(nowMs)),
  // A follower that says it has no state gets a snapshot, and keeps its log and its vote meanwhile.
  discard: ({ driver }: Node, _: string, nowMs: number) =>
    driver.turn(nowMs, () => driver.raft.role === "leader" || driver.replica.empty(() => {}, nowMs)),
};

/** Takes the step at a node. Returns undefined for any other request. */
export function steer({ url }: Request, node: Node | null | undefined): Response | undefined {
  if (!url.startsWith(steeringAddress)) return undefined;
  const [step, operand = ""] = url.slice(steeringAddress.length + 1).split("/");
  if (node?.driver.isActive !== true) return Response.json(false);
  steps[step as keyof typeof steps](node, operand, node.nowMs());
  return Response.json(node.driver.replica.isEmptied);
}

export class Steering {
  private readonly client = new ClusterClient();
  private readonly target: Target;

  constructor(target: Target) {
    this.target = target;
  }

  async chooseLeader(id: string): Promise<void> {
    const voters = (await this.leader()).members.filter(({ role }) => role === "voter").map((member) => member.id);
    if (!voters.includes(id)) {
      throw new Error(`${id} is not a voter of this group. Choose one of ${voters.join(", ")}.`);
    }
    if ((await this.status(id)) === undefined) throw new Error(`${id} is stopped or cut off. Call heal() first.`);
    await this.until(`${id} has not become the leader`, async () => {
      const leader = await this.leader();
      if (leader.id !== id) await this.take(leader.id, "transfer", id);
      return leader.id === id;
    });
  }

  /** The leader gets one too, or it would answer the test from the state that it had before. */
  async forceSnapshot(): Promise<void> {
    const { id: first, members } = await this.leader();
    const followers = [];
    for (const member of members) {
      if (member.id !== first && (await this.status(member.id)) !== undefined) followers.push(member);
    }
    const substitute = followers.find(({ role }) => role === "voter");
    if (substitute === undefined) throw new Error("A snapshot needs a second voter, and this group has none.");
    for (const { id } of followers) await this.replaceState(id, first);
    await this.replaceState(first, substitute.id);
    await this.chooseLeader(first);
  }

  private async replaceState(id: string, sender: string): Promise<void> {
    await this.until(`${id} is still the leader`, async () => {
      await this.chooseLeader(sender);
      return await this.take(id, "discard");
    });
    await this.until(`${id} has not installed its snapshot`, async () => {
      const status = await this.status(id);
      if (status !== undefined && status.isEmptied !== true) return true;
      await this.take((await this.leader()).id, "wake");
      return false;
    });
  }

  private async leader(): Promise<NodeStatus> {
    return (await this.client.leaderStatus(this.target)).status;
  }

  private status(id: string): Promise<NodeStatus | undefined> {
    return askStatus(this.client, this.target, id);
  }

  /** Returns whether the node is waiting for a snapshot afterwards. */
  private async take(id: string, step: keyof typeof steps, operand = ""): Promise<boolean> {
    const stub = inJurisdiction(this.target.env).RAFT_NODE.getByName(objectName(this.target.group, id));
    const response = await stub.fetch(`${steeringAddress}/${step}/${operand}`).catch(() => null);
    return response?.ok === true && (await response.json<boolean>());
  }

  private async until(failure: string, attempt: () => Promise<boolean>): Promise<void> {
    const deadline = new Deadline(this.target.timeoutMs);
    while (!(await attempt())) {
      if (deadline.remainingMs <= 0) throw new Error(`After ${this.target.timeoutMs / 1000} s, ${failure}.`);
      await pause(pollMs);
    }
  }
}
