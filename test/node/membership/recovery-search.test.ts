/** How the leader of a former majority finds a recovery whose survivor is away. */

import { expect, test } from "vitest";
import type { VisitOptions } from "../../../src/node/membership/member-record.ts";
import { PeerProbes, type PeerProbesHost } from "../../../src/node/membership/peer-probes.ts";

function nodeOf(leadership: object | null) {
  const state = { nowMs: 0, searches: 0, probed: [] as string[], fails: false };
  const visitRecorded = async (visit: (status: object) => Promise<void>, { except }: VisitOptions): Promise<void> => {
    state.searches += 1;
    await visit({ id: "removed", groupId: "f00d" });
    await visit({ id: "later", groupId: "beef.90" });
    if (except?.includes("member") !== true) await visit({ id: "member", groupId: "beef.90" });
    if (state.fails) throw new Error("A recorded node does not respond.");
  };
  const host = {
    driver: { isActive: true, raft: { leadership } },
    membership: { identity: { groupId: "f00d" } },
    nowMs: () => state.nowMs,
    peers: { probe: async (id: string) => void state.probed.push(id) },
    environment: { visitRecorded },
  };
  return { state, probes: new PeerProbes(host as unknown as PeerProbesHost) };
}

test("a leader probes the recorded nodes of another group that are no members, and pauses between searches", async () => {
  const { state, probes } = nodeOf({ peers: new Map([["member", {}]]) });
  state.fails = true;
  await Promise.all([probes.searchForRecovery(), probes.searchForRecovery()]);
  state.nowMs = 9999;
  await probes.searchForRecovery();
  expect([state.searches, state.probed]).toEqual([1, ["later"]]);
  state.nowMs = 10_000;
  await probes.searchForRecovery();
  expect(state.searches).toBe(2);
});

test("a node that does not lead makes no call", async () => {
  const { state, probes } = nodeOf(null);
  await probes.searchForRecovery();
  expect(state.searches).toBe(0);
});
