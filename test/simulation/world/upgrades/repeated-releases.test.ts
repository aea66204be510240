/** Tests locks whose release is repeated through Workers of either release, on nodes of both. */

import { expect, test } from "vitest";
import { connect, type Fetch } from "../../../../src/client/index.ts";
import { createApp } from "../../../../src/deployment/app.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { seeds } from "../../../harness/extent.ts";
import { Isolate } from "../../system/isolate.ts";
import type { Place } from "../map.ts";
import { fetchFrom } from "../transports.ts";
import { inProject } from "../world.ts";

const ids = ["n1", "n2", "n3"];
const equalTables = ["kv_revisions", "kv_remembered", "kv_leases", "kv_lease_owners"];

test.each(seeds({ share: 2, all: 20 }))(
  "a holder learns that it has held its lock, and all nodes store the same (seed %i)",
  async (seed) => {
    const released = await loadRelease(previousRelease, `releases${seed}`);
    await inProject({ seed, nodeClass: released.KeyValueNode }, async (world) => {
      const workers = [released.default, createApp()].map((app) => {
        const name = world.nameIsolate("@weur");
        return fetchFrom(world, "@weur" as Place, new Isolate(name, world.envOf(name), world.timeline, app));
      });
      const held: unknown[] = [];
      let first = 0;
      const fetch: Fetch = async (url, init) => {
        if (init.method !== "DELETE") return await workers[first]!(url, init);
        await workers[first]!(url, init);
        const text = await (await workers[1 - first]!(url, init)).text();
        held.push((JSON.parse(text) as { held: unknown }).held);
        return new Response(text, { headers: { "content-type": "application/json" } });
      };
      const raft = connect({ url: "http://localhost", token: "root", fetch });
      await raft.put("k", "v");
      for (const id of ids.filter((_, at) => (at === 0) === (seed % 2 === 0))) {
        Object.assign(world.object(`default/${id}`), { nodeClass: KeyValueNode }).crash();
      }
      for (let round = 0; round < 12; round += 1) {
        first = round % 2;
        await raft.withLock("l", () => raft.put("k", "v", { ttlMs: 1000 }));
        await world.sleep(world.random.below(1500));
      }
      expect(held).toEqual(Array.from({ length: 12 }, () => true));
      await raft.grantLease(3_600_000);
      await world.sleep(20_000);
      const [one, ...others] = ids.map((id) => {
        const { sql } = world.object(`default/${id}`);
        const selects = ["schema_version, revision FROM kv_meta", ...equalTables.map((table) => `* FROM ${table}`)];
        return selects.map((select) => sql.exec(`SELECT ${select}`).toArray());
      });
      expect(others).toEqual([one, one]);
    });
  },
);
