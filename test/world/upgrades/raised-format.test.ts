/** Tests what raising the format does to a group that has deleted many keys. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../../src/kv-node.ts";
import { atSite } from "../moves/scene.ts";

test.each([
  [0.3, "moves all deleted keys", false],
  [0.75, "leaves some deleted keys, so that it keeps its history", true],
])("a group that has used %f of its space %s", (share, _, leavesSome) =>
  atSite(
    async (project) => {
      const raft = project.connect({ token: "root" });
      const keyOf = (at: number): string => `${at}`.padStart(100, "0");
      for (let first = 0; first < 4000; first += 100) {
        const keys = Array.from({ length: 100 }, (__, at) => keyOf(first + at));
        await raft.txn({ success: keys.map((key) => ({ put: { key, value: "v" } })) });
        await raft.txn({ success: keys.filter((__, at) => at % 2 === 0).map((key) => ({ delete: { key } })) });
      }
      // Idle nodes write their recent keys to the tables.
      for (let round = 0; round < 2; round += 1) await raft.get("wake").then(() => project.sleep(200_000));
      const nodes = [...project.objects.values()].filter(({ name }) => name.startsWith("default/n"));
      const maxBytes = Math.ceil(Math.max(...nodes.map(({ sql }) => sql.databaseSize)) / share);
      class RaisedNode extends KeyValueNode {
        constructor(...[ctx, env]: ConstructorParameters<typeof KeyValueNode>) {
          super(ctx, { ...env, RAFT_FORMAT: "0.8", RAFT_STORE: { maxBytes } });
        }
      }
      for (const node of nodes) Object.assign(node, { nodeClass: RaisedNode }).crash();
      for (let write = 0; write < 5; write += 1) await raft.put("tick", "").then(() => project.sleep(10_000));
      const unmoved = "SELECT count(*) AS count FROM kv_keys WHERE version = 0";
      expect(nodes.map(({ sql }) => sql.exec(unmoved).toArray()[0]?.["count"] !== 0)).toEqual([
        leavesSome,
        leavesSome,
        leavesSome,
      ]);
      expect((await raft.get(keyOf(0), { revision: 2 }))?.text()).toBe("v");
    },
    1,
    "0.5",
  ),
);

test("the conversion stops by the size of a follower that is fuller than the leader, so the group keeps its history", () =>
  atSite(
    async (project) => {
      const raft = project.connect({ token: "root" });
      const keyOf = (at: number): string => `${(at * 7919) % 100_003}`.padStart(100, "k");
      const keysFrom = (first: number): string[] => Array.from({ length: 100 }, (_, at) => keyOf(first + at));
      const rest = async (): Promise<void> => {
        for (let round = 0; round < 2; round += 1) await raft.get("wake").then(() => project.sleep(200_000));
      };
      const write = async (): Promise<void> => {
        for (const value of "123") await raft.put("tick", value).then(() => project.sleep(5000));
      };
      for (let first = 0; first < 6000; first += 100) {
        await raft.txn({ success: keysFrom(first).map((key) => ({ put: { key, value: "v" } })) });
      }
      await rest();
      for (let first = 0; first < 6000; first += 100) {
        const keys = keysFrom(first).filter((_, at) => at % 2 === 1);
        await raft.txn({ success: keys.map((key) => ({ delete: { key } })) });
      }
      await rest();
      await project.raftctl("members add n4 --region weur");
      await project.sleep(20_000);
      await project.raftctl("transfer n1");
      await rest();
      const sizeOf = (id: string): number => project.object(`default/${id}`).sql.databaseSize;
      const maxBytes = Math.round(sizeOf("n1") / 0.77);
      await project.raftctl(`group put default --max-bytes ${maxBytes}`);
      await write();
      expect([sizeOf("n1") < 0.7 * maxBytes, sizeOf("n4") > 0.7 * maxBytes]).toEqual([true, true]);
      project.variables["RAFT_FORMAT"] = "0.8";
      await project.setMaintenance("false", "immediate");
      await write();
      expect(project.leader()).toBe("n1");
      expect((await raft.get(keyOf(0), { revision: 2 }))?.text()).toBe("v");
    },
    1,
    "0.5",
  ));
