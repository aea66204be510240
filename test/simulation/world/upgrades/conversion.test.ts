/** Tests the conversion of deleted keys in groups that 0.9.0 has filled in an earlier format. */

import { expect, test } from "vitest";
import type { RaftClient } from "../../../../src/client/index.ts";
import { writtenRules } from "../../../../src/store/model/rules.ts";
import { extent } from "../../../harness/extent.ts";
import { atSite } from "../moves/scene.ts";
import { loadFormerCode, presentCode, type Site } from "../story/site.ts";

const code = { ...presentCode, nodeClass: (await loadFormerCode("conversion", "524590e7")).nodeClass };
const keyOf = (at: number): string => `${(at * 7919) % 100_003}`.padStart(100, "k");
const nodeOf = (site: Site, id: string) => site.object(`default/${id}`);
const valueAt = (site: Site, id: string, query: string): unknown =>
  Object.values(nodeOf(site, id).sql.exec(query).toArray()[0] ?? {})[0];
const unmovedAt = (site: Site, id: string): number =>
  Number(valueAt(site, id, "SELECT count(*) FROM kv_keys WHERE version = 0"));

/** Idle nodes write their recent keys to the tables. */
async function rest(site: Site, raft: RaftClient): Promise<void> {
  for (let round = 0; round < 2; round += 1) await raft.get("wake").then(() => site.sleep(200_000));
}

async function write(site: Site, raft: RaftClient): Promise<void> {
  for (const value of "123") await raft.put("tick", value).then(() => site.sleep(10_000));
}

/** Plays a scene in a group that has deleted every second of its keys. */
function withDeletedKeys(count: number, scene: (site: Site, raft: RaftClient) => Promise<void>, seed = 1) {
  const fill = async (site: Site): Promise<void> => {
    const raft = site.connect({ token: "root" });
    const lists = Array.from({ length: count / 100 }, (_, list) =>
      Array.from({ length: 100 }, (__, at) => keyOf(100 * list + at)),
    );
    for (const keys of lists) await raft.txn({ success: keys.map((key) => ({ put: { key, value: "v" } })) });
    await rest(site, raft);
    for (const keys of lists) {
      await raft.txn({ success: keys.filter((_, at) => at % 2 === 1).map((key) => ({ delete: { key } })) });
    }
    await rest(site, raft);
    await scene(site, raft);
  };
  return atSite(fill, seed, { code, format: "0.5" });
}

test("a new project has the newest rules without a setting, also while a member is down", () =>
  atSite(async (site) => {
    nodeOf(site, "n3").isDown = true;
    await write(site, site.connect({ token: "root" }));
    expect(site.variables).not.toHaveProperty("RAFT_FORMAT");
    const logs = ["n1", "n2"].map((id) => nodeOf(site, id));
    expect(logs.map(({ sql }) => sql.exec("SELECT 1 FROM kv_conversion").toArray().length)).toEqual([1, 1]);
    await site.connect({ token: "root" }).put("wake", "");
    expect(nodeOf(site, site.leader()!).node?.driver.raft.log.lastRules).toBe(writtenRules);
  }));

test.each([
  [0.3, "moves all deleted keys", false],
  [0.75, "leaves some deleted keys, so that it keeps its history", true],
])("a group that has used %f of its space %s", (share, _, leavesSome) =>
  withDeletedKeys(4000, async (site, raft) => {
    const ids = ["n1", "n2", "n3"];
    const setShare = async (wanted: number): Promise<void> => {
      const bytes = Math.max(...ids.map((id) => nodeOf(site, id).sql.databaseSize));
      await site.raftctl(`group put default --max-bytes ${Math.ceil(bytes / wanted)}`);
      await write(site, raft);
    };
    // A lower limit lets the nodes trim their logs.
    await setShare(share).then(() => setShare(share));
    await site.install("nodes", presentCode, "immediate");
    await write(site, raft);
    expect(ids.map((id) => unmovedAt(site, id) > 0)).toEqual(ids.map(() => leavesSome));
    expect((await raft.get(keyOf(0), { revision: 2 }))?.text()).toBe("v");
  }),
);

test.each([false, true])(
  "the conversion stops by the size of a follower that is fuller than the leader, which is away at first: %s",
  (isAway) =>
    withDeletedKeys(6000, async (site, raft) => {
      await site.raftctl("members add n4 --region weur");
      await site.sleep(20_000);
      await site.raftctl("transfer n1");
      await rest(site, raft);
      const sizeOf = (id: string): number => nodeOf(site, id).sql.databaseSize;
      const maxBytes = Math.round(sizeOf("n1") / 0.77);
      await site.raftctl(`group put default --max-bytes ${maxBytes}`);
      await write(site, raft);
      expect([sizeOf("n1") < 0.7 * maxBytes, sizeOf("n4") > 0.7 * maxBytes]).toEqual([true, true]);
      nodeOf(site, "n4").isDown = isAway;
      await site.install("nodes", presentCode, "immediate");
      await write(site, raft);
      nodeOf(site, "n4").isDown = false;
      await write(site, raft);
      expect(site.leader()).toBe("n1");
      expect((await raft.get(keyOf(0), { revision: 2 }))?.text()).toBe("v");
    }),
);

test.each(Array.from({ length: extent({ share: 2, all: 10 }) }, (_, at) => at + 1))(
  "no timer takes a step of the conversion while a member's size is unknown: seed %i",
  (seed) =>
    withDeletedKeys(
      2000,
      async (site, raft) => {
        nodeOf(site, "n3").isDown = true;
        await site.install("nodes", presentCode, "immediate");
        await write(site, raft);
        const position = () => valueAt(site, "n1", "SELECT position FROM kv_conversion");
        const [before, { random }] = [position(), site];
        expect(before).toBeGreaterThan(0);
        const load = new AbortController();
        const busy = (async () => {
          while (!load.signal.aborted) await raft.put("busy", "");
        })();
        // Each key is replaced at about the time of its expiry, which can leave a timer command without its cause.
        for (let key = 0; key < 30; key += 1) {
          await raft.put(`short/${key}`, "", { ttlMs: 1000 });
          const dueMs = nodeOf(site, site.leader()!).node!.driver.current(site.nowMs).nextTimerMs!()!;
          const leftMs = () => dueMs - nodeOf(site, site.leader()!).node!.driver.raft.clusterTime.read(site.nowMs);
          await site.sleep(Math.max(0, leftMs() - random.below(120)));
          await raft.put(`short/${key}`, "replaced");
        }
        await raft.put("ending", "", { ttlMs: 1000 });
        await site.sleep(5000);
        expect(await raft.get("ending")).toBeNull();
        load.abort();
        await busy;
        expect(position()).toBe(before);
        nodeOf(site, "n3").isDown = false;
        await write(site, raft);
        expect(["n1", "n2", "n3"].map((id) => unmovedAt(site, id))).toEqual([0, 0, 0]);
      },
      seed,
    ),
);
