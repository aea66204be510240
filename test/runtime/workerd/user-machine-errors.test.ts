/** Tests that the errors around a user's own state machine name their causes. */

import { afterEach, describe, expect, test } from "vitest";
import { groupTarget, type Target } from "../../../src/group/base/target.ts";
import { returning } from "../../../src/group/base/errors.ts";
import { ApiError, ClusterClient, replicas, skipEntry } from "../../../src/index.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";
import { recoveryConfirmation } from "../../../src/node/protocol/membership.ts";
import { faults } from "./faults.ts";
import { NumberGroup } from "./number-node.ts";
import { bytes, eventually, text } from "./test-group.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

const targetOf = (group: NumberGroup, timeoutMs = 20_000): Target => groupTarget(group.env, group.name, timeoutMs);

describe("an apply that throws", () => {
  const poison = bytes("poison");
  const calls: Record<string, (cluster: ClusterClient, target: Target) => Promise<unknown>> = {
    "a command": (cluster, target) => cluster.propose(target, poison, false),
    "a repeatable command": (cluster, target) => cluster.propose(target, poison, true),
    "a repeatable batch": async (cluster, target) =>
      (await cluster.proposeAll(target, [poison, poison], true)).answers[0],
  };

  test.each(Object.entries(calls))("fails alone, with its exception for the caller of %s", async (_, call) => {
    const [group, cluster] = [new NumberGroup(), new ClusterClient()];
    const { term } = await group.leader();
    faults.poison = "poison";
    expect(await call(cluster, targetOf(group)).catch(returning())).toMatchObject({
      code: "command_failed",
      message: "The command was undone, because apply() threw Error: poisoned.",
      facts: { reason: "Error: poisoned" },
      ambiguous: false,
    });
    expect(text((await cluster.propose(targetOf(group), bytes("1"), true)).body)).toBe("1");
    expect((await group.leader()).term).toBe(term);
  });

  const table = "CREATE TABLE t (id INTEGER PRIMARY KEY, v, u UNIQUE ON CONFLICT ROLLBACK, at DEFAULT (unixepoch()))";
  test.each([
    [
      "a row that is too large",
      "UPDATE t SET v = hex(zeroblob(2500000)), at = hex(zeroblob(2500000)) WHERE id = 1",
      "SQLITE_TOOBIG",
    ],
    ["OR ROLLBACK", "INSERT OR ROLLBACK INTO t VALUES (1, 0, 2, 0)", "UNIQUE constraint failed: t.id"],
    ["ON CONFLICT ROLLBACK", "INSERT INTO t VALUES (2, 0, 1, 0)", "UNIQUE constraint failed: t.u"],
    ["a deferred foreign key", "INSERT INTO children VALUES (404)", 'FOREIGN KEY constraint failed in "children"'],
    [
      "a foreign key that it has deferred",
      "CREATE TABLE c (id REFERENCES t); PRAGMA defer_foreign_keys = ON; INSERT INTO c VALUES (404)",
      'FOREIGN KEY constraint failed in "c"',
    ],
    ["a default that reads the clock", "INSERT INTO t (id) VALUES (2)", "uses unixepoch"],
  ])("fails alone at %s, although it catches the error", async (_, statement, reason) => {
    const [group, cluster] = [new NumberGroup(), new ClusterClient()];
    const send = async (command: string) => text((await cluster.propose(targetOf(group), bytes(command), true)).body);
    await send(`sql ${table}; INSERT INTO t VALUES (1, 0, 1, 0) RETURNING id`);
    await expect(send(`sql ${statement}`)).rejects.toMatchObject({
      code: "command_failed",
      facts: { reason: expect.stringContaining(reason) as string },
    });
    expect(await send("1")).toBe("2");
    await group.converged();
  });

  test("is not one that rebuilds the parent of a deferred foreign key", async () => {
    const [group, cluster] = [new NumberGroup(), new ClusterClient()];
    const send = async (command: string) => text((await cluster.propose(targetOf(group), bytes(command), true)).body);
    await send("sql INSERT INTO children VALUES (1); INSERT INTO parents VALUES (1)");
    const copy = "CREATE TABLE next (id INTEGER PRIMARY KEY, v); INSERT INTO next SELECT id, 0 FROM parents";
    expect(await send(`sql ${copy}; DROP TABLE parents; ALTER TABLE next RENAME TO parents`)).toBe("2");
    await expect(send("sql DELETE FROM parents WHERE v = 0")).rejects.toThrow("FOREIGN KEY");
  });

  test("behind an await fails alone, and its earlier writes are undone", async () => {
    const [group, cluster] = [new NumberGroup(), new ClusterClient()];
    const send = async (command: string) => text((await cluster.propose(targetOf(group), bytes(command), true)).body);
    await send("1");
    await expect(send("late")).rejects.toMatchObject({
      code: "command_failed",
      facts: { reason: expect.stringContaining("as behind an await: INSERT INTO parents") as string },
    });
    expect(await send("1")).toBe("2");
    await group.converged();
  });

  test("after a predicted result is named to later readers, until the advised skip has ended it", async () => {
    const [group, cluster] = [new NumberGroup(), new ClusterClient()];
    faults.members = { predictResult: ({ command }) => (text(command) === "poison" ? bytes("1") : null) };
    const { id } = await group.leader();
    faults.poison = "poison";
    expect(await group.add(id, "poison")).toBe(1);
    const { facts } = await eventually("the failing entry", async () => {
      const error = await cluster.query(targetOf(group, 500), bytes("")).catch(returning());
      return error instanceof ApiError && "entry" in error.facts && !error.ambiguous ? error : null;
    });
    await eventually("the skip", () => skipEntry(cluster, targetOf(group), Number(facts["entry"])).catch(() => null));
    await group.leader();
    expect(text((await cluster.propose(targetOf(group), bytes("1"), true)).body)).toBe("1");
    for (const one of group.ids) group.isolate(one);
    await expect(cluster.query(targetOf(group, 300), bytes(""))).rejects.not.toThrow("apply()");
  });
});

test("an entry at which the instances end without an exception shows as a pause, and can be skipped", async () => {
  const [group, cluster] = [new NumberGroup(), new ClusterClient()];
  await group.leader();
  await cluster.propose(targetOf(group, 500), bytes("abort"), false).catch(returning());
  const paused = await eventually("a pause", async () => {
    await cluster.query(targetOf(group, 300), bytes("")).catch(returning());
    const statuses = await Promise.all(group.ids.map((id) => group.status(id).catch(() => undefined)));
    return statuses.find((status) => status?.paused !== undefined && status.failed !== undefined)?.paused ?? null;
  });
  expect(paused.reason).toContain("ended within apply()");
  await eventually("the skip", () => skipEntry(cluster, targetOf(group), paused.entry).catch(() => null));
  await group.leader();
  expect(text((await cluster.propose(targetOf(group), bytes("1"), true)).body)).toBe("1");
});

describe("a wrong field of an administration call", () => {
  test("is named before any node is called", async () => {
    const [group, cluster] = [new NumberGroup(), new ClusterClient()];
    await expect(
      cluster.administer(targetOf(group), internalPath.members, { add: { id: "n4" } }),
    ).rejects.toMatchObject({
      code: "invalid_parameter",
      message: expect.stringMatching(/^The field changes must be a list.* The field add is unknown\.$/) as string,
    });
    await expect(cluster.administer(targetOf(group), internalPath.transfer, undefined)).rejects.toThrow(
      "field to must",
    );
    expect(cluster.lastPosition(group.name)).toBeUndefined();
  });

  test("is refused even if the leader would ignore it", async () => {
    const group = new NumberGroup();
    const leader = await group.leader();
    const [to = ""] = group.followers(leader);
    const transfer = new ClusterClient().administer(targetOf(group), internalPath.transfer, { to, wait: true });
    await expect(transfer).rejects.toThrow("The field wait is unknown.");
    expect((await group.leader()).id).toBe(leader.id);
  });

  test("is named as an argument of $admin, which changes nothing", async () => {
    const group = new NumberGroup();
    await group.leader();
    const { $admin } = replicas(group.env.RAFT_NODE, group.env).get(group.name);
    const confirm = recoveryConfirmation;
    const calls: [() => Promise<void>, string][] = [
      [() => $admin.replaceNode("n2", { name: "n4" } as never), "The argument by.name is unknown."],
      [() => $admin.replaceNode("n2", { id: "n4", region: "weur" } as never), "The argument by.region is unknown."],
      [() => $admin.replaceNode("n9", { id: "n3", rol: "voter" } as never), "The argument by.rol is unknown."],
      [() => $admin.replaceNode("n2", { id: "n4", locationHint: "eu" }), "by.locationHint must be one of"],
      [() => $admin.replaceNode("n 2", { id: "n4" }), "The argument id must be"],
      [() => $admin.setNodes([{ id: "n1", role: "leader" as never }]), 'The argument nodes[0].role must be "voter"'],
      [() => $admin.setNodes([{ id: "n1" }, { id: "n2", learner: true } as never]), "nodes[1].learner is unknown."],
      [() => $admin.recover("n1", { confirm, dryRun: true } as never), "Unknown option `dryRun`."],
      [() => $admin.recover("n1", { confirm, force: "yes" as never }), "`force` must be true or false."],
    ];
    for (const [call, words] of calls) {
      const message = expect.stringContaining(words) as string;
      await expect(call()).rejects.toMatchObject({ code: "invalid_parameter", message });
    }
    expect((await $admin.status()).nodes.map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
  });
});
