/** Tests late attempts at a leader that has left memory and continues its term. */

import { expect, test } from "vitest";
import { nameOfWrite } from "../../../../src/store/service/idempotency.ts";
import { loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { begin, restMs, served } from "../benchmark/scenes.ts";
import { inWorld, type World } from "../world.ts";

const former = await loadRelease(previousRelease);
const write = await nameOfWrite({ key: "once", session: "" });

/** Returns what the leader does with two attempts that were sent before a write: one of that write, and one of another. */
function admitAfter(around: (world: World, writeAndRest: () => Promise<void>) => Promise<void>): Promise<string[]> {
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    const [user, leader] = [await begin(world), world.object("default/n1")];
    served(await user.put());
    const { term, log } = leader.node!.driver.raft;
    const sent = { term, request: "early", number: 1, seenIndex: log.lastIndex };
    await world.sleep(restMs);
    await around(world, async () => {
      served(await user.put("k", { "idempotency-key": "once" }));
      await world.sleep(restMs);
    });
    // This wakes the leader without an attempt.
    served(await user.ask("GET", "leases"));
    await world.sleep(restMs);
    served(await user.get());
    const { attempts, driver } = leader.node!;
    expect(driver.raft.term).toBe(term);
    const call = { body: Uint8Array.of(0), timeoutMs: 1000 };
    return [write, "another"].map((name) => attempts.admit({ ...call, attempt: { ...sent, write: name } }).kind);
  });
}

test("only the late attempt is refused", async () => {
  expect(await admitAfter((_, writeAndRest) => writeAndRest())).toEqual(["respond", "propose"]);
});

test("only the late attempt is refused if the previous release has taken the write", async () => {
  const kinds = await admitAfter(async (world, writeAndRest) => {
    const leader = world.object("default/n1");
    const { nodeClass } = leader;
    leader.nodeClass = former.KeyValueNode;
    await writeAndRest();
    leader.nodeClass = nodeClass;
  });
  expect(kinds).toEqual(["respond", "propose"]);
});

test("both are refused if the summary is outdated", async () => {
  const kinds = await admitAfter(async (world, writeAndRest) => {
    const { sql } = world.object("default/n1");
    const [old] = sql.exec<{ text: string }>("SELECT quiescent -> 'attempts' AS text FROM raft_state").toArray();
    await writeAndRest();
    sql.exec("UPDATE raft_state SET quiescent = json_set(quiescent, '$.attempts', json(?))", old!.text);
  });
  expect(kinds).toEqual(["respond", "respond"]);
});
