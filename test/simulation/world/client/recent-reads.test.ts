/** Tests reads with a maximum age, which an isolate may answer from its cache. */

import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import type { RaftClient } from "../../../../src/client/index.ts";
import { readBlocks } from "../../../harness/examples.ts";
import type { Client } from "../../system/client.ts";
import { readFlag, recent, watchDelaysMs } from "../figures/flags.ts";
import { every, restMs } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { inProject, type Reply, type World } from "../world.ts";

test.each([1800, 3500])("the age at a node that was cut off %i ms ago counts towards the bound", (cutMs) =>
  onStage({}, async (stage) => {
    const worker = stage.worker(1);
    const readOthers = (prefix: string) => Promise.all(Array.from("01234567", (at) => readFlag(worker, prefix + at)));
    await readOthers("early");
    const { network } = stage;
    const deliver = network.deliveryOf.bind(network);
    network.deliveryOf = (passage) =>
      passage.from.includes("/n") && passage.to.endsWith("/n2")
        ? { kind: "lost", noticedAfterMs: null }
        : deliver(passage);
    await stage.other.request((raft) => raft.put("flag", "on"));
    const boundMs = stage.nowMs + recent.maxStalenessMs;
    await stage.sleep(cutMs);
    const [, seen] = await Promise.all([readOthers("late"), readFlag(worker)]);
    expect(seen).toBe(cutMs < recent.maxStalenessMs / 2 ? null : "on");
    await stage.sleep(Math.max(0, boundMs - stage.nowMs));
    expect(await readFlag(worker)).toBe("on");
  }),
);

test("readers with different bounds each get a changing flag within their own", () =>
  onStage({}, async (stage) => {
    const writtenMs: number[] = [];
    const write = async (at: number): Promise<void> => {
      await stage.other.request((raft) => raft.put("flag", `${at}`));
      writtenMs[at] = stage.nowMs;
    };
    const read = async (at: number): Promise<void> => {
      const [askedMs, maxStalenessMs] = [stage.nowMs, at % 40 === 0 ? 0 : at % 2 === 0 ? 1000 : 3000];
      const seen = await stage.worker(at).request((raft) => raft.getText("flag", { ...recent, maxStalenessMs }));
      expect(askedMs - (writtenMs[Number(seen ?? -1) + 1] ?? Infinity)).toBeLessThanOrEqual(maxStalenessMs);
    };
    await Promise.all([every(stage, () => 300, 30, write), every(stage, () => 50, 180, read)]);
  }));

test("steady reads never wait after the first, and fail once an outage has outlasted the bound", () =>
  onStage({}, async (stage) => {
    const worker = stage.worker(2);
    await readFlag(worker);
    const read = () => stage.timed(() => readFlag(worker));
    expect(Math.max(...(await every(stage, () => 200, 60, read)))).toBeLessThan(2);
    const outage = stage.outage(30_000);
    await stage.sleep(recent.maxStalenessMs);
    await expect(readFlag(worker)).rejects.toBeInstanceOf(worker.modules.RaftError);
    await outage;
  }));

test.each(["n1", "n2", "n3"])(
  "the manual's recipe returns the last flags within 1.5 s if only %s can be reached",
  (left) =>
    onStage({ isolates: 1 }, async (stage) => {
      const recipe = readBlocks("docs/build/recipes.md").find(({ heading }) => heading === "Serve feature flags");
      const [code = ""] = /(?<=readFlags = \(\) =>)[^;]+/.exec(recipe?.text.replaceAll("<Flags>", "") ?? "") ?? [];
      await stage.other.request((raft) => raft.putJson("features", { on: true }));
      await stage.sleep(1000);
      const { network } = stage;
      const deliver = network.deliveryOf.bind(network);
      network.deliveryOf = (passage) =>
        passage.to.includes("/n") && !passage.to.endsWith(left)
          ? { kind: "lost", noticedAfterMs: null }
          : deliver(passage);
      await stage.sleep(6000);
      for (const _ of "123") {
        const startMs = stage.nowMs;
        expect(
          await stage.worker(0).request((raft) => runInNewContext(`(${code})`, { raft }) as Promise<unknown>),
        ).toEqual({ on: true });
        expect(stage.nowMs - startMs).toBeLessThan(1500);
      }
    }),
);

test("a request that reads three flags, one of them 20 times, does not wake an idle group", () =>
  onStage({}, async (stage) => {
    await stage.sleep(restMs);
    const keys = [...Array.from({ length: 20 }, () => "a"), "b", "c"];
    const bill = await stage.metered(1, async () => {
      await stage.worker(1).request((raft) => Promise.all(keys.map((key) => raft.get(key, recent))));
      await stage.sleep(5000);
    });
    expect(bill).toMatchObject({ rows: 0, requests: 9 });
  }));

test("a read is answered although the visitor whose read it waited for has left", () =>
  onStage({}, async (stage) => {
    const worker = stage.worker(2);
    const first = worker.visit((raft) => raft.get("flag", recent));
    await stage.sleep(20);
    const second = stage.timed(() => readFlag(worker));
    first.leave();
    expect(await second).toBeLessThan(1000);
  }));

test("a client reads each kind of its own writes, and so does one that has its bookmark", () =>
  onStage({}, async (stage) => {
    const [worker, other] = [stage.worker(1), stage.worker(2)];
    const writes: ((raft: RaftClient) => Promise<unknown>)[] = [
      (raft) => raft.put("flag", "0"),
      (raft) => raft.increment("flag"),
      (raft) => raft.update("flag", () => 2),
      (raft) => raft.transaction((tx) => tx.put("flag", "3")),
      (raft) => raft.batch([{ put: { key: "flag", value: "4" } }]),
    ];
    for (const [at, write] of writes.entries()) {
      await Promise.all([readFlag(worker), readFlag(other)]);
      const bookmark = await worker.request(async (raft) => {
        await write(raft);
        expect(await raft.getText("flag", recent)).toBe(`${at}`);
        return raft.bookmark;
      });
      const follower = other.modules.connect(other.env.RAFT, { bookmark });
      expect(await other.request(() => follower.getText("flag", recent))).toBe(`${at}`);
    }
    const add = async (raft: RaftClient): Promise<void> => {
      const written = await raft.update<number>("flag", (count = 0) => count + 1);
      expect(await raft.getJson("flag", recent)).toBeGreaterThanOrEqual(written);
    };
    await Promise.all(Array.from({ length: 5 }, () => worker.request(add)));
  }));

test("a binding beside the leader watches there", () =>
  onStage({}, async (stage) => expect((await watchDelaysMs(stage, 9))[0]).toBeLessThan(75)));

function readIn(project: World, caller: Client, group: string, headers = {}): Promise<Reply> {
  return project.ask(caller, "GET", `groups/${group}/kv/flag?consistency=stale&max_staleness=60m`, { headers });
}

test("a cached value reaches no other group, no token without the right, and no revoked token", () =>
  inProject({}, async (project) => {
    const caller = project.caller("weur");
    const create = async (name: string, prefix: string) => {
      const body = JSON.stringify({ name, role: "reader", groups: ["default"], prefixes: [prefix] });
      const { id, token } = (await project.ask("weur", "POST", "tokens", { body })).json as Record<string, string>;
      return { id, read: () => readIn(project, caller, "default", { authorization: `Bearer ${token}` }) };
    };
    const [allowed, foreign] = [await create("flags", "flag"), await create("shop", "shop/")];
    await project.ask("weur", "PUT", "groups/other");
    await project.ask("weur", "PUT", "kv/flag", { body: "on" });
    await Promise.all([allowed.read(), readIn(project, caller, "default")]);
    await project.ask("weur", "PUT", "kv/flag", { body: "off" });
    expect((await allowed.read()).text).toBe("on");
    expect((await foreign.read()).status).toBe(403);
    expect((await readIn(project, caller, "other")).json).toMatchObject({ error: { code: "key_not_found" } });
    await project.ask("weur", "DELETE", `tokens/${allowed.id}`);
    await project.sleep(restMs);
    expect((await allowed.read()).status).toBe(401);
  }));

test("an isolate drops its answers when it learns that their group was deleted or replaced", () =>
  inProject({}, async (project) => {
    const near = (): Client => project.caller("weur");
    const [deleter, witness, writer, bookmarked] = [near(), near(), near(), near()];
    await project.ask("weur", "PUT", "groups/shop");
    for (const body of "0123456789") await project.ask("weur", "PUT", "groups/shop/kv/flag", { body });
    for (const one of [deleter, witness, writer, bookmarked]) {
      expect((await readIn(project, one, "shop")).text).toBe("9");
    }
    await project.ask(deleter, "DELETE", "groups/shop?confirm=shop");
    await project.ask(witness, "GET", "groups/shop/kv/other");
    for (const one of [deleter, witness]) expect((await readIn(project, one, "shop")).text).toContain("group_deleted");
    await project.ask("weur", "PUT", "groups/shop?recreate=true&timeout=60s");
    const sent = { body: "new", headers: { authorization: "Bearer root" } };
    const { headers } = await writer.fetch("PUT", "groups/shop/kv/flag", sent);
    expect((await readIn(project, writer, "shop")).text).toBe("new");
    const bookmark = { "x-raft-bookmark": headers.get("x-raft-bookmark") };
    expect((await readIn(project, bookmarked, "shop", bookmark)).text).toBe("new");
  }));
