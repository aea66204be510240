/** The fuzz target for frames between nodes: noise, damaged frames, and frames with impossible content. */

import * as fc from "fast-check";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { decodeFrame, encodeFrame } from "../../../src/node/transport/frame.ts";
import type { RoleName } from "../../../src/raft/role.ts";
import { frame as anyFrame } from "../../node/arbitraries.ts";
import { byteChange, changeBytes } from "./change-bytes.ts";
import type { FuzzSession, FuzzTarget, Outcome } from "./fuzz-target.ts";
import { frameOf, frameSketch } from "./frame-sketch.ts";
import { SingleNode } from "./single-node.ts";
import { checkedAnswer } from "./peer-answer.ts";

const roles: readonly RoleName[] = ["follower", "preCandidate", "candidate", "leader"];

const inputs = fc.record({
  role: fc.constantFrom(...roles),
  frame: fc.oneof(
    { weight: 6, arbitrary: fc.record({ sketch: frameSketch }) },
    { weight: 1, arbitrary: anyFrame.map((frame) => ({ bytes: encodeFrame(frame) })) },
    { weight: 1, arbitrary: fc.uint8Array({ maxLength: 80 }).map((bytes) => ({ bytes })) },
  ),
  changes: fc.oneof(
    { weight: 1, arbitrary: fc.constant([]) },
    { weight: 3, arbitrary: fc.array(byteChange, { minLength: 1, maxLength: 3 }) },
  ),
});
type Input = typeof inputs extends fc.Arbitrary<infer Value> ? Value : never;

export const framesTarget: FuzzTarget = {
  name: "frames",
  weight: 14,
  inputsPerSession: 20_000,
  open: async () => {
    const nodes = new Map<RoleName, SingleNode>();
    for (const role of roles) nodes.set(role, await SingleNode.make(role));
    return new FramesSession(nodes);
  },
};

class FramesSession implements FuzzSession<Input> {
  readonly inputs = inputs;
  private readonly nodes: ReadonlyMap<RoleName, SingleNode>;

  constructor(nodes: ReadonlyMap<RoleName, SingleNode>) {
    this.nodes = nodes;
  }

  async take({ role, frame, changes }: Input): Promise<Outcome> {
    const node = this.nodes.get(role);
    if (node === undefined) throw new Error(`no ${role}`);
    const whole = "sketch" in frame ? encodeFrame(frameOf(frame.sketch, node.truth)) : frame.bytes;
    const before = node.memory();
    let outcome: Outcome = "accepted";
    try {
      outcome = await checkedAnswer(node, internalPath.raft, changeBytes(whole, changes), (answer) => {
        if (decodeFrame(answer).from !== "n1") throw new Error("the answer comes from another node");
      });
      if (outcome === "accepted") await node.assertKept(before);
      return outcome;
    } finally {
      // Refused input changed nothing, so the other nodes need no renewal.
      if (outcome !== "refused") await node.renew();
    }
  }

  /** Checks that each node still has its role. */
  async check(): Promise<void> {
    for (const [role, node] of this.nodes) {
      const { role: found } = node.object.node.driver.raft;
      if (found !== role) throw new Error(`the ${role} became a ${found}`);
    }
    return Promise.resolve();
  }

  close(): void {
    for (const node of this.nodes.values()) node.close();
  }
}
