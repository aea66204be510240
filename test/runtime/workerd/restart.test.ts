/** Tests restarts of single objects and of a whole group. */

import { abortAllDurableObjects, evictDurableObject, runInDurableObject } from "cloudflare:test";
import { afterEach, describe, expect, test, vi } from "vitest";
import { readMembers } from "../../../src/support/settings/env.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { awake, brisk, eventually, TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

describe.each<[string, (group: TestGroup, id: string) => Promise<void>]>([
  ["evicted", (group, id) => evictDurableObject(group.stub(id))],
  ["aborted", (group, id) => group.abort(id)],
])("a node that was %s", (_, end) => {
  test("keeps its identity, term and log, and counts its restarts", async () => {
    const group = new TestGroup();
    const leader = await group.leader();
    await group.put(leader.id, "key", "value");
    for (const id of group.ids) {
      const before = await group.stored(id);
      await end(group, id);
      await group.status(id);
      const after = await group.stored(id);
      expect([after.group_id, after.storage_id]).toEqual([before.group_id, before.storage_id]);
      expect(after.incarnation).toBe(before.incarnation + 1);
      expect(after.term).toBeGreaterThanOrEqual(before.term);
      expect(after.last_index).toBeGreaterThanOrEqual(before.last_index);
      expect(after.applied_index).toBeGreaterThanOrEqual(before.applied_index);
    }
    const { id } = await group.leader();
    expect(await group.get(id, "key")).toMatchObject({ done: "value" });
  });

  test("takes part again as follower or leader, without losing acknowledged entries", async () => {
    const group = new TestGroup();
    for (let round = 0; round < 4; round += 1) {
      const leader = await group.leader();
      await group.put(leader.id, `key ${round}`, "value");
      await end(group, round % 2 === 0 ? leader.id : group.followers(leader)[0]!);
      const next = await group.leader();
      expect(await group.get(next.id, `key ${round}`)).toMatchObject({ done: "value" });
    }
  });
});

interface RoleChange {
  readonly node: string;
  readonly role: string;
  readonly term: number;
}

describe("a group whose objects all ended at once, as in a deployment", () => {
  test("hazard-34 hazard-51 hazard-52 has a leader again without a request, because its alarms survive", async () => {
    const group = new TestGroup(awake);
    const before = await group.leader();
    await group.put(before.id, "key", "value");
    // The test only reads the log, because any call would wake the called node.
    const lines = vi.spyOn(console, "log").mockImplementation(() => {});
    await abortAllDurableObjects();
    const elected = await eventually("a leader without any request", () => {
      const changes = lines.mock.calls.map(([line]) => JSON.parse(String(line)) as RoleChange);
      const found = changes.find(({ role, term }) => role === "leader" && term > before.term);
      return Promise.resolve(found ?? null);
    });
    lines.mockRestore();
    expect(elected).toMatchObject({ event: "role", group: group.name });
    expect(await group.leader()).toMatchObject({ term: elected.term, id: elected.node });
    expect(await group.get(elected.node, "key")).toMatchObject({ done: "value" });
  });

  test("hazard-02 elects at most one leader in each term, however often its objects end", async () => {
    const group = new TestGroup(brisk);
    const leaders = new Map<number, Set<string>>();
    for (let round = 0; round < 6; round += 1) {
      await eventually("a leader", async () => {
        const statuses = await group.statuses();
        for (const { role, term, id } of statuses) {
          if (role === "leader") leaders.set(term, (leaders.get(term) ?? new Set()).add(id));
        }
        return statuses.some(({ role }) => role === "leader") ? true : null;
      });
      await abortAllDurableObjects();
    }
    expect(leaders.size).toBeGreaterThanOrEqual(6);
    expect([...leaders.values()].filter((ids) => ids.size > 1)).toEqual([]);
  });
});

describe("a node that was configured with other members than the rest", () => {
  test("is refused by them and refuses them, and they continue without it", async () => {
    const group = new TestGroup();
    const members = [...readMembers({ RAFT_MEMBERS: [{ id: "n1" }, { id: "n2" }, { id: "n3" }, { id: "n4" }] })];
    faults.configure(group.object("n3"), { RAFT_MEMBERS: members });
    const leader = await group.leader(["n1", "n2"]);
    await group.put(leader.id, "key", "value");
    const stranger = await eventually("a campaign of the excluded node", async () => {
      await group.timeOut("n3");
      const status = await group.status("n3");
      return status.role === "preCandidate" ? status : null;
    });
    expect(stranger).toMatchObject({ leader: null, term: 0, log: { lastIndex: 0 } });
    await eventually("refused calls in both directions", async () => {
      const refused = (id: string, peer: string): Promise<number> =>
        group.metric(id, "durable_raft_peer_calls_total", `peer="${peer}"`, 'result="refused"');
      const counts = [await refused(leader.id, "n3"), await refused("n3", "n1")];
      return counts.every((count) => count > 0) ? true : null;
    });
    expect(await group.leader(["n1", "n2"])).toMatchObject({ id: leader.id, term: leader.term });
  });
});

test("a node that cannot start logs the reason once", async () => {
  const lines: string[] = [];
  const log = vi.spyOn(console, "log").mockImplementation((line: string) => void lines.push(line));
  const group = new TestGroup();
  const { id } = await group.leader();
  await runInDurableObject(group.stub(id), (_, { storage }) => {
    storage.sql.exec("UPDATE raft_state SET schema_version = 1");
  });
  await group.abort(id);
  for (let call = 0; call < 3; call += 1) await expect(group.status(id)).rejects.toThrow("schema 1");
  const told = lines.filter((line) => line.includes("start_failed")).map((line) => JSON.parse(line) as unknown);
  const reason = expect.stringContaining("storage of schema 1") as string;
  expect(told).toEqual([{ event: "start_failed", group: group.name, node: id, reason }]);
  log.mockRestore();
});

test("a new node does not start with a state machine whose rules are out of range", async () => {
  faults.members = { rules: 256 };
  await expect(new NumberGroup().status("n1")).rejects.toThrow("rules must be an integer from 0 to 255");
});

test("a node with data starts although its tables can't be copied", async () => {
  const group = new NumberGroup();
  await group.add((await group.leader()).id, 1);
  await eventually("all nodes have the entry", async () => {
    const statuses = await Promise.all(group.ids.map((id) => group.status(id)));
    return statuses.every(({ log }) => log.appliedIndex > 0) ? true : null;
  });
  for (const id of group.ids) {
    await runInDurableObject(group.stub(id), (_, { storage }) => {
      storage.sql.exec("CREATE VIRTUAL TABLE blind USING fts5(v, content = '')");
    });
  }
  for (const id of group.ids) await group.abort(id);
  await expect(group.add((await group.leader()).id, 2)).resolves.toBeGreaterThan(0);
});
