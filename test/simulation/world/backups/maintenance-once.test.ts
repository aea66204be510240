/** Tests that maintenance repeats no outside effect: neither the work of `once`, nor an effect that a backup has carried. */

import { expect, test } from "vitest";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { AppWorker } from "../app-worker.ts";
import { loadBinding } from "../transports.ts";
import { atSite, newGroup, withToken } from "../moves/scene.ts";
import { presentCode, Site, Usage } from "../story/site.ts";
import { hour, inProject, minute, play } from "../world.ts";

const Binding = await loadBinding();
const seeds = Array.from({ length: isLong ? 12 : 2 }, (_, at) => at + 1);

test.each(seeds)("`once` pays once, whenever maintenance begins and however long the work takes (seed %i)", (seed) =>
  atSite(async (site) => {
    const random = new Random(seed, "once");
    await newGroup(site, "shop");
    const raft = await withToken(site, "token create app --role writer --groups shop --prefix bill/", "shop");
    const payments: string[] = [];
    const pay = (workMs: number, at: number): Promise<unknown> =>
      raft.once(`bill/${at}`, { leaseTtlMs: 10_000, ...(at % 2 === 0 && { ttlMs: hour }) }, async () => {
        payments.push(`bill/${at}`);
        await site.sleep(workMs);
        return at;
      });
    const works = [500, 1500, 3000, 25_000].map((mostMs) => mostMs / 2 + random.below(mostMs / 2));
    const first = Promise.allSettled(works.map(pay));
    await site.sleep(300 + random.below(1200));
    await site.setMaintenance(seed % 2 === 0 ? "all" : "true", "immediate");
    await site.sleep(minute);
    await site.setMaintenance("false", "immediate");
    await first;
    expect(await Promise.all(works.map(pay))).toEqual([0, 1, 2, 3]);
    expect(payments.toSorted()).toEqual(["bill/0", "bill/1", "bill/2", "bill/3"]);
  }, seed),
);

test("`once` over a binding returns its result although maintenance has begun", () =>
  inProject({}, async (project) => {
    let maintenance = "false";
    const envOf = project.envOf.bind(project);
    project.envOf = (from) => Object.defineProperty({ ...envOf(from) }, "RAFT_MAINTENANCE", { get: () => maintenance });
    const app = new AppWorker(project, "@weur", Binding);
    const work = async (): Promise<string> => {
      maintenance = "true";
      await project.sleep(20_000);
      return "paid";
    };
    expect(await app.request((raft) => raft.once("bill", { leaseTtlMs: 10_000 }, work))).toBe("paid");
    await expect(app.request((raft) => raft.once("other", {}, work))).rejects.toThrow("RAFT_MAINTENANCE");
  }));

test("a closed store refuses the transactions and renewals that only resemble those of `once`", () =>
  atSite(async (site) => {
    await newGroup(site, "shop");
    const raft = await withToken(site, "token create app --role writer --groups shop", "shop");
    const [key, { id: lease }] = ["_raft/bill/once", await raft.grantLease(hour)];
    await raft.put("session", "", { lease });
    await site.setMaintenance("true", "immediate");
    const [held, put] = [{ key, target: "lease", to: lease } as const, { put: { key, value: "{}" } }];
    const others = [
      { success: [put] },
      { if: [{ ...held, to: "0" }], success: [put] },
      { if: [{ ...held, key: "session" }], success: [put] },
      { if: [{ ...held, key: "session" }], success: [{ put: { key: "session", value: "" } }] },
      { if: [held], success: [put, { get: { key: "session" } }] },
      { if: [held], success: [put], failure: [{ get: { key: "session" } }] },
    ];
    const brief = { timeoutMs: 1000 };
    for (const txn of others) await expect(raft.txn(txn, brief)).rejects.toThrow("RAFT_MAINTENANCE");
    for (const id of [lease, "7"]) await expect(raft.keepAlive(id, brief)).rejects.toThrow("RAFT_MAINTENANCE");
    expect(await raft.txn({ if: [held], success: [put] })).toMatchObject({ succeeded: false });
  }));

test.each(["the same", "a new"])(
  "in %s deployment, restoring a backup from maintenance does not send its delivered effect again",
  async (place) => {
    const settings = { seed: 1, code: presentCode, bucket: fakeBucket(), usage: new Usage() };
    const sent: string[] = [];
    const backUp = async (site: Site): Promise<void> => {
      site.variables["OUTSIDE"] = { send: () => Promise.reject(new Error("down")) };
      await site.room("ROOM", (room) => room.ringIn(1000));
      await site.sleep(20_000);
      await site.setMaintenance("all", "immediate");
      await site.raftctl("backup --all-groups");
    };
    const reopenAndRestore = async (site: Site): Promise<void> => {
      site.variables["OUTSIDE"] = { send: (text: string) => Promise.resolve(sent.push(text)) };
      await site.setMaintenance("false", "immediate");
      await site.sleep(10 * minute);
      expect(sent).toEqual(["reminder"]);
      await site.room("ROOM", (room) => room.say("a mistake"));
      await site.raftctl("objects restore ROOM the-room --yes");
      await site.sleep(10 * minute);
      expect([sent, await site.room("ROOM", (room) => room.lines())]).toEqual([["reminder"], [{ text: "rang" }]]);
    };
    await play(new Site({ ...settings, name: "first", isClosed: false }), async (site) => {
      await backUp(site);
      if (place === "the same") await reopenAndRestore(site);
    });
    if (place === "the same") return;
    await play(new Site({ ...settings, name: "second", isClosed: true }), async (site) => {
      await site.sleep(10 * minute);
      await site.raftctl("restore --all-groups --yes");
      await reopenAndRestore(site);
    });
  },
);
