/** Tests batches that are repeated through Workers and nodes of either release. */

import { expect, test } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { connect, type Fetch, RaftError } from "../../../../src/client/index.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { loadRelease, previousRelease } from "../../../releases/nodes.ts";
import { seeds } from "../../../harness/extent.ts";
import { Isolate } from "../../system/isolate.ts";
import type { Place } from "../map.ts";
import { fetchFrom } from "../transports.ts";
import { inProject } from "../world.ts";

const ids = ["n1", "n2", "n3"];

test.each(seeds({ share: 2, all: 40 }))(
  "each line takes effect once in deploys and rollbacks (seed %i)",
  async (seed) => {
    const released = await loadRelease(previousRelease, `batches${seed}`);
    const other = released.KeyValueNode;
    await inProject({ seed, nodeClass: other }, async (world) => {
      const { random } = world;
      const workers = [released.default, createApp()].map((app) => {
        const name = world.nameIsolate("@weur");
        return fetchFrom(world, "@weur" as Place, new Isolate(name, world.envOf(name), world.timeline, app));
      });
      const fetch: Fetch = async (url, init) => {
        const response = await random.pick(workers)(url, init);
        if (random.chance(0.3)) throw new Error("the response is lost");
        return response;
      };
      const created = await world.ask("weur", "POST", "tokens", { body: '{"name":"shop","role":"writer"}' });
      const clients = ["root", (created.json as { token: string }).token].map((token) =>
        connect({ url: "http://localhost", token, fetch, timeoutMs: 60_000 }),
      );
      const deploy = (nodeClass: typeof KeyValueNode, nodes = ids): void => {
        for (const id of nodes) Object.assign(world.object(`default/${id}`), { nodeClass }).crash();
      };
      const sent: { send: () => Promise<unknown[]>; results: unknown[] }[] = [];
      let lines = 0;
      for (let round = 0; round < 8; round += 1) {
        const operations = Array.from({ length: 2 + random.below(70) }, () => ({ increment: { key: "n" } }));
        const idempotencyKey = round === 7 ? `${"a".repeat(24)}.lines-1` : `batch ${round}`;
        const send = () => clients[round % 2]!.batch(operations, { idempotencyKey });
        const sending = send();
        await world.sleep(random.below(80));
        deploy(random.pick([KeyValueNode, other]), [random.pick(ids)]);
        let results = await sending;
        while (results.some((result) => result instanceof RaftError)) results = await send();
        sent.push({ send, results });
        lines += operations.length;
        if (round % 3 === 1) deploy(round === 4 ? KeyValueNode : other);
        const earlier = random.pick(sent);
        expect(await earlier.send()).toEqual(earlier.results);
      }
      for (const nodeClass of [KeyValueNode, other]) {
        deploy(nodeClass);
        for (const { send, results } of sent) expect(await send()).toEqual(results);
      }
      // The client chooses this key.
      await clients[1]!.batch([{ increment: { key: "n" } }, { increment: { key: "n" } }]);
      lines += 2;
      expect(await clients[0]!.getText("n")).toBe(`${lines}`);
      const statement = "SELECT key FROM kv_remembered WHERE key LIKE char(10) || '%/0'";
      const runs = world.object("default/n1").sql.exec(statement).toArray();
      const count = (name: RegExp): number => runs.filter(({ key }) => name.test(key as string)).length;
      expect([count(/^\nbatch/) > 0, count(/^\n[\da-f]{64}/)]).toEqual([true, 2]);
    });
  },
);
