/** Tests that the expiry on the nodes and that in the bucket keep one bound together, and do not keep each other going. */

import { expect, test } from "vitest";
import { keysWith, kinds, lose, withKept } from "../backups/kept-groups.ts";
import { day, hour, minute } from "../world.ts";
import { placesOf } from "./customers.ts";

test.each(kinds)("a deleted text leaves the nodes and the bucket of a quiet %s, which then stays idle", (kind) =>
  withKept(kind, {}, async (kept) => {
    const { world, bucket } = kept;
    const pass = async (days: number, everyMs = day): Promise<void> => {
      for (let passedMs = 0; passedMs < days * day; passedMs += everyMs) {
        expect(await kept.trigger()).toBeNull();
        await world.sleep(everyMs);
      }
    };
    await kept.create("shop");
    for (const text of ["GONE", "STAYS"]) await kept.add("shop", text);
    await pass(0.5, 6 * hour);
    await kept.remove("shop", "GONE");
    await pass(3, 6 * hour);
    await pass(27, 9 * day);
    const quietTime = new Date().toISOString();
    await pass(3, 6 * hour);
    expect([...placesOf(world, "GONE"), ...keysWith(bucket, "GONE")]).toEqual([]);
    // The store's revision has risen without a change, which must leave no gap in its backups.
    const path = `groups/shop/restore?into=shop&exact=true&dry_run=true&time=${quietTime}`;
    expect(kind === "store" ? (await world.ask("weur", "POST", path)).status : 200).toBe(200);

    await pass(2);
    const nodes = [...world.objects.values()].filter(({ name }) => name.startsWith("shop/n"));
    const state = () => nodes.map(({ sql }) => sql.exec("SELECT quiescent, applied_index FROM raft_state").toArray());
    const before = state();
    await pass(80, 20 * day);
    expect([nodes.length, state(), nodes.map(({ alarmAtMs }) => alarmAtMs)]).toEqual([3, before, [null, null, null]]);
    lose(kept, "shop");
    expect((await kept.restore("shop")).status).toBe(200);
    expect(await kept.read("shop")).toEqual(["STAYS"]);
  }),
);

test.each([
  { idleDays: 31.9, untilTriggerMs: 18 * hour, readsFirst: false },
  { idleDays: 100, untilTriggerMs: 23 * hour, readsFirst: true },
  { idleDays: 100, untilTriggerMs: hour, readsFirst: false },
])("the backups of a store that is used again as its history expires have no gap: %j", (given) =>
  withKept("store", {}, async (kept) => {
    const { world } = kept;
    const deploy = (history: object): void => {
      world.variables["RAFT_HISTORY"] = history;
      world.updateObjects("immediate");
    };
    const ofNewProject = world.variables["RAFT_HISTORY"] as object;
    deploy({ keepRevisions: 100_000 });
    await kept.create("shop");
    for (const text of ["GONE", "STAYS"]) await kept.add("shop", text);
    await kept.trigger();
    await kept.remove("shop", "GONE");
    for (const days of [1, given.idleDays - 1]) await world.sleep(days * day).then(kept.trigger);
    deploy(ofNewProject);

    const states = new Map([[new Date(Date.now() - day).toISOString(), ["STAYS"]]]);
    if (given.readsFirst) await kept.read("shop").then(() => world.sleep(minute));
    for (const text of ["A", "B"]) {
      await kept.add("shop", text);
      await world.sleep(minute);
      states.set(new Date().toISOString(), await kept.read("shop").then((keys) => [...keys]));
      await world.sleep(minute);
    }
    await world.sleep(given.untilTriggerMs);
    expect(await kept.trigger()).toBeNull();
    await world.sleep(day - given.untilTriggerMs);
    expect(placesOf(world, "GONE")).toEqual([]);
    for (const [time, keys] of states) {
      const reply = await world.ask("weur", "POST", `groups/shop/restore?into=shop&exact=true&time=${time}`);
      expect(reply).toMatchObject({ status: 200 });
      expect(await kept.read("shop")).toEqual(keys);
    }
  }),
);
