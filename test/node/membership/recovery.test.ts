/** Tests the state that a survivor stores in a forced recovery, and what another node receives of it. */

import { describe, expect, test } from "vitest";
import { generationOf, recoveredGroupId, supersedes } from "../../../src/node/storage/identity.ts";
import { MembershipStorage } from "../../../src/node/membership/membership-storage.ts";
import { isConfirmed, recover } from "../../../src/node/membership/recovery.ts";
import { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { Entry } from "../../../src/raft/entry.ts";
import { Disk, encode, WordList } from "../word-list.ts";

const three = simpleConfiguration(["n1", "n2", "n3"]);
const systemMs = Date.UTC(2027, 0);

const word = (index: number, text: string): Entry => {
  return { index, term: 2, kind: "command", timeMs: 10 * index, data: encode(text) };
};
const removal = (index: number, id: string): Entry => ({
  index,
  term: 2,
  kind: "configuration",
  timeMs: 10 * index,
  data: new Uint8Array(0),
  change: { changes: [{ type: "remove", id }], transition: "auto" },
});

class RecoverableList extends WordList {
  recovered(): void {
    this.apply([{ index: 0, term: 0, timeMs: 0, command: encode("recovered") }]);
  }
}

/** n1 with some entries, of which the first is applied. */
function survivor(...entries: readonly Entry[]) {
  const disk = new Disk(three);
  const storage = disk.storage();
  const stored = storage.open()!;
  const membership = new MembershipStorage(disk.sql);
  const machine = new RecoverableList(disk.sql);
  membership.create(false, three);
  membership.savePeer("n2", "storage of n2");
  storage.saveEntries(entries);
  machine.apply([{ index: 1, term: 2, timeMs: 10, command: entries[0]!.data }]);
  storage.saveAppliedIndex(1);
  storage.saveHardState({ term: 5, vote: "n2" });
  storage.saveQuiescent({ term: 5, led: true, timeMs: 10, sinceMs: 20 });
  const snapshots = new SqlSnapshots(disk.sql);
  const { identity, configuration } = stored;
  const [appliedIndex, lastIndex] = [1, entries.length];
  const now = { identity, configuration, term: 5, appliedIndex, lastIndex, timeMs: 10 * lastIndex };
  const parts = { storage, membership, snapshots, machine };
  const recovered = (atMs = systemMs) => disk.sql.transaction(() => recover(parts, { ...now, systemMs: atMs }));
  return { disk, stored, parts, recovered };
}

describe("a recovery", () => {
  test("goes on with a term and an identity of its own, alone", () => {
    const { disk, stored, recovered, parts } = survivor(word(1, "a"), word(2, "b"), word(3, "c"));
    const answer = recovered();
    expect(answer).toMatchObject({ node: "n1", lastIndex: 3, newlyCommitted: 2 });
    const after = disk.storage().open()!;
    expect(after.identity).toEqual({ ...stored.identity, groupId: answer.groupId });
    expect(generationOf(answer.groupId)).toBe(systemMs / 1000);
    expect(after.hardState).toEqual({ term: 6, vote: null });
    expect(after.quiescent).toBe(false);
    expect(after.configuration).toMatchObject({ voters: ["n1"], outgoing: [], learners: [] });
    expect(new MembershipStorage(disk.sql).peers().size).toBe(0);
    expect(parts.membership.recovery()).toEqual({ made: { formerId: "f00d", answer }, untold: ["n2", "n3"] });
  });

  test("applies what may not have been committed before it raises the numbers, without the changes of members", () => {
    const { disk, recovered } = survivor(word(1, "a"), removal(2, "n1"), word(3, "c"), removal(4, "n2"));
    recovered();
    expect(disk.words()).toEqual(["a", "c", "recovered"]);
  });

  test("leaves no log by which another node could come to another state, nor an index to use again", () => {
    const { disk, recovered } = survivor(word(1, "a"), word(2, "b"));
    recovered();
    const { log } = disk.storage().open()!;
    expect(log).toMatchObject({ previousTerm: 6, previousTimeMs: 20, appliedIndex: log.lastIndex });
    expect(log.firstIndex).toBe(log.lastIndex + 1);
    expect(log.lastIndex).toBeGreaterThan(10 ** 10);
  });

  test("gives no index again that a group recovered from another survivor has used since", () => {
    const indexAfter = (recoveredMs: number): number => {
      const { disk, recovered } = survivor(word(1, "a"));
      recovered(recoveredMs);
      return disk.storage().open()!.log.lastIndex;
    };
    expect(indexAfter(systemMs + 1)).toBeGreaterThanOrEqual(indexAfter(systemMs) + 1000);
  });

  test("happens whole or not at all", () => {
    const { disk, stored, parts, recovered } = survivor(word(1, "a"), word(2, "b"), word(3, "c"));
    parts.machine.failsAt = "c";
    expect(() => recovered()).toThrow("broken by c");
    expect(disk.words()).toEqual(["a"]);
    expect(disk.storage().open()).toMatchObject({ identity: stored.identity, log: { lastIndex: 3, appliedIndex: 1 } });
  });

  test.each<[string, unknown]>([
    ["another node", { node: "n2", confirm: recoveryConfirmation }],
    ["no node", { confirm: recoveryConfirmation }],
    ["no confirmation", { node: "n1" }],
    ["another confirmation", { node: "n1", confirm: "yes" }],
    ["nothing", null],
  ])("is not meant by a request that names %s", (_, request) => {
    expect(isConfirmed(request, "n1")).toBe(false);
    expect(isConfirmed({ node: "n1", confirm: recoveryConfirmation }, "n1")).toBe(true);
  });
});

describe("of two groups of one name", () => {
  const recovered = (before: string, seconds: number, drawn = 0.5): string =>
    recoveredGroupId(before, () => drawn, 1000 * seconds);

  test("the one that was recovered later goes on", () => {
    const [one, other] = [recovered("f00d", 100), recovered("f00d", 160)];
    expect([supersedes(one, "f00d"), supersedes(other, one), supersedes(one, other)]).toEqual([true, true, false]);
    // Although its clock is behind.
    expect(supersedes(recovered(other, 90), other)).toBe(true);
  });

  test("exactly one goes on where both were recovered at the same time", () => {
    const [one, other] = [recovered("f00d", 100, 0.3), recovered("f00d", 100, 0.6)];
    expect(supersedes(one, other)).not.toBe(supersedes(other, one));
    expect(supersedes(one, one)).toBe(false);
  });

  test("neither does where nothing but their configurations differ", () => {
    expect([supersedes("f00d", "beef"), supersedes("beef", "f00d")]).toEqual([false, false]);
  });
});
