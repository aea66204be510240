/**
 * Measures the cron triggers of a fleet that is written, idles, and has its backups expire.
 *
 * A trigger calls no idle room. So only the first `maxRunning` rooms have nodes, and the others only their keys in the bucket and
 * their rows in the health registry.
 */

import assert from "node:assert/strict";
import { replicas } from "../../../../src/index.ts";
import { BackupCatalog } from "../../../../src/group/backups/catalog.ts";
import { askMonitor } from "../../../../src/group/base/monitor.ts";
import { type RegistryReport, startSteps } from "../../../../src/node/protocol/registry.ts";
import { scheduled } from "../../../../src/deployment/scheduled.ts";
import { mapInLanes } from "../../../../src/support/memory/lanes.ts";
import { listKeys } from "../../../../src/support/platform/bucket-calls.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import type { Meter } from "../meter.ts";
import { day, hour, minute, play } from "../world.ts";
import { type RoomsEnv, RoomsWorld } from "./rooms-world.ts";
import { billBetween, usageOf } from "./scene.ts";

export interface TriggerPhase extends ReturnType<typeof billBetween> {
  readonly name: string;
  readonly triggers: number;
  readonly longestMs: number;
}

type Choice = (name: string, at: number) => boolean;

/** The platform ends a trigger after this time. */
const limitMs = 15 * minute;
const maxRunning = 100;

/** No plain class is bound, and the plan is the default one. */
function withoutMove(env: RoomsEnv): Env {
  const kept = Object.entries(env).filter(([name]) => !["SAFE_ROOM", "OLD_ROOM", "RAFT_BACKUP_PLAN"].includes(name));
  return { ...Object.fromEntries(kept), ROOM: env.SAFE_ROOM } as unknown as Env;
}

class NewRooms extends RoomsWorld {
  protected override start(meter: Meter): void {
    super.start(meter);
    meter.object.env = withoutMove(meter.object.env as RoomsEnv);
  }
}

export function playTriggers(count: number, onPhase: (phase: TriggerPhase) => void): Promise<void> {
  return play(new NewRooms(1), async (world) => {
    const names = Array.from({ length: count }, (_, at) => `room-${at}`);
    const [running, resting] = [names.slice(0, maxRunning), names.slice(maxRunning)];
    const keysWith = async (text: string): Promise<number> => {
      const calls = { ...world.bucketCalls };
      const keys = await world.request("in", () => listKeys(world.bucket, {}, Infinity));
      Object.assign(world.bucketCalls, calls);
      return keys.filter(({ key }) => key.includes(text)).length;
    };
    const inRooms = async (some: readonly string[], call: "say" | "delete"): Promise<void> => {
      const visit = (name: string): Promise<unknown> =>
        world.request("in", async (env) => {
          const room = replicas(env.SAFE_ROOM, withoutMove(env)).get(name);
          await (call === "say" ? room.say("hello") : room.$admin.delete());
        });
      await mapInLanes(some, visit, { maxLanes: 25 });
      await world.sleep(minute);
    };
    /** Fires the trigger once an hour, at least once. */
    const phase = async (name: string, isDone: (triggers: number) => boolean | Promise<boolean>): Promise<void> => {
      const [before, durations] = [usageOf(world), [] as number[]];
      do {
        const sinceMs = world.nowMs;
        await world.request("in", async (env) => await scheduled({} as never, withoutMove(env), {} as never), "eu");
        durations.push(world.nowMs - sinceMs);
        assert(world.nowMs - sinceMs < limitMs, `a trigger of "${name}" takes too long`);
        await world.sleep(hour - (world.nowMs - sinceMs));
        assert(durations.length < 100, `"${name}" does not end`);
      } while (!(await isDone(durations.length)));
      const bill = billBetween(before, usageOf(world));
      onPhase({ name, triggers: durations.length, longestMs: Math.max(...durations), ...bill });
    };
    const isSaved = async (): Promise<boolean> => (await keysWith("/changed/")) === 0;

    const eachResting = (some: readonly string[], work: (catalog: BackupCatalog, group: string) => Promise<void>) =>
      world.request("in", (env) => {
        const catalog = BackupCatalog.of(world.bucket, env.SAFE_ROOM);
        return Promise.all(some.map((group) => work(catalog, group)));
      });
    const save = async (catalog: BackupCatalog, group: string): Promise<void> => {
      const lastBackup = { ...catalog.newBackup("plan"), bytes: 0 };
      await world.bucket.put(catalog.backupKey(group, lastBackup), "");
      await catalog.register({ group, name: group, state: "present", lastBackup });
    };
    const report = (reports: readonly RegistryReport[]): Promise<unknown> =>
      world.request("in", (env) => askMonitor({ ...env, RAFT_NODE: env.SAFE_ROOM }, { kind: "reports", reports }));

    await inRooms(running, "say");
    await phase(`back up ${running.length}`, isSaved);
    await eachResting(resting, save);
    await report(resting.map((group) => ({ group, state: "served", step: startSteps.running, kind: "object" })));
    await phase("an idle day", (triggers) => triggers === 24);
    const [written, deleted] = [0, 1].map((rest) => (_: string, at: number) => at % 10 === rest) as [Choice, Choice];
    await inRooms(running.filter(written), "say");
    await inRooms(running.filter(deleted), "delete");
    await eachResting(resting.filter(written), save);
    await eachResting(resting.filter(deleted), async (catalog, group) => {
      await catalog.addDeletion(group, await catalog.entry(group), Date.now());
    });
    await report(resting.filter(deleted).map((group) => ({ group, state: "deleted" })));
    await phase(`back up ${running.filter(written).length}`, isSaved);
    await world.sleep(31 * day);
    await phase(
      "expire two tenths",
      async () => (await keysWith("/backups/")) === count - names.filter(deleted).length,
    );
  });
}
