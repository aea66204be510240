/** Tests which peers can get their entries later, and that no majority waits for them. */

import { expect, test } from "vitest";
import { SparePeers } from "../../../src/node/transport/transport.ts";
import type { Configuration } from "../../../src/raft/configuration.ts";
import type { AppendEntries } from "../../../src/raft/message.ts";
import type { ProgressState } from "../../../src/raft/progress.ts";
import type { Raft } from "../../../src/raft/raft.ts";

interface Peer {
  readonly roundTripMs: number;
  readonly state?: ProgressState;
}

/** The leader `n1` of the given voters, whose peers take so long. */
function leader(voters: string[], peers: Record<string, number | Peer>, outgoing: string[] = []): Raft {
  const progress = Object.entries(peers).map(([id, peer]) => {
    const { roundTripMs, state = "replicate" }: Peer = typeof peer === "number" ? { roundTripMs: peer } : peer;
    return [id, { state, roundTrips: { p99Ms: roundTripMs } }] as const;
  });
  const configuration: Partial<Configuration> = { voters, outgoing };
  return { id: "n1", configuration, leadership: { peers: new Map(progress) }, log: { commitIndex: 7 } } as never;
}

function sparesOf(raft: Raft): string[] {
  const spares = new SparePeers(() => raft);
  return [...(raft.leadership?.peers.keys() ?? [])].filter((peer) => spares.includes(peer, 0));
}

test("the slowest voters beyond a majority are spare, and so is each learner", () => {
  expect(sparesOf(leader(["n1", "n2", "n3"], { n2: 5, n3: 3 }))).toEqual(["n2"]);
  expect(sparesOf(leader(["n1", "n2", "n3"], { n2: 0, n3: 0, n4: 0 }))).toEqual(["n3", "n4"]);
  expect(sparesOf(leader(["n1", "n2", "n3", "n4", "n5"], { n2: 9, n3: 2, n4: 8, n5: 1 }))).toEqual(["n2", "n4"]);
  expect(sparesOf(leader(["n1", "n2"], { n2: 0 }))).toEqual([]);
});

test("a peer that lacks entries does not count towards the majority", () => {
  expect(sparesOf(leader(["n1", "n2", "n3"], { n2: { roundTripMs: 0, state: "probe" }, n3: 4 }))).toEqual(["n2"]);
  const bothLack = { n2: { roundTripMs: 0, state: "probe" }, n3: { roundTripMs: 0, state: "snapshot" } } as const;
  expect(sparesOf(leader(["n1", "n2", "n3"], bothLack))).toEqual([]);
});

test("while members change, a peer is spare only if both majorities do without it", () => {
  const peers = { n2: 1, n3: 2, n4: 3, n5: 4 };
  expect(sparesOf(leader(["n1", "n2", "n3"], peers, ["n1", "n4", "n5"]))).toEqual(["n3", "n5"]);
  // A leader that is being removed does not count towards the new majority.
  expect(sparesOf(leader(["n2", "n3", "n4"], peers, ["n1", "n2", "n3"]))).toEqual(["n4", "n5"]);
});

test("no peer is spare for a second after the others were too slow twice in a row", () => {
  const raft = leader(["n1", "n2", "n3"], { n2: 0, n3: 0 });
  const spares = new SparePeers(() => raft);
  const entries = (index: number) => [{ type: "appendEntries", entries: [{ index }] } as unknown as AppendEntries];
  for (const index of [8, 7, 8]) spares.waited(entries(index), 100);
  expect(spares.includes("n3", 100)).toBe(true);
  spares.waited(entries(8), 100);
  expect([spares.includes("n3", 1099), spares.includes("n3", 1100)]).toEqual([false, true]);
});

test("a node that does not lead, or has not started, has no spare peers", () => {
  expect(new SparePeers(() => null).includes("n2", 0)).toBe(false);
  const follower = { id: "n1", leadership: null } as Raft;
  expect(new SparePeers(() => follower).includes("n2", 0)).toBe(false);
});
