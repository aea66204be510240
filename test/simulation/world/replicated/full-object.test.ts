/** Tests replicated objects whose methods write more than their disks hold. */

import { describe, expect, test } from "vitest";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../../src/classes/replicated.ts";
import { isLong } from "../../../harness/extent.ts";
import type { cartClass } from "../user.ts";
import { inWorld, type World } from "../world.ts";

class Jobs extends Replicated<{ RAFT_NODE: DurableObjectNamespace<Jobs> }> {
  static override reads = ["done"];

  override onCreate(): void {
    this.sql.exec("CREATE TABLE jobs (id INTEGER PRIMARY KEY, job INTEGER, output TEXT)");
  }

  done(): number[] {
    return this.sql
      .exec<{ job: number }>("SELECT job FROM jobs ORDER BY id")
      .toArray()
      .map(({ job }) => job);
  }

  work(job: number, length = 60_000): void {
    this.sql.exec("INSERT INTO jobs (job, output) VALUES (?, ?)", job, "x".repeat(length));
  }

  clear(): void {
    this.sql.exec("UPDATE jobs SET output = NULL");
  }

  start(way: string, clearsInMs?: number): void {
    if (clearsInMs !== undefined) this.schedule(clearsInMs, "clear");
    if (way === "the alarm") void this.ctx.storage.setAlarm(Date.now());
    for (const job of all) {
      if (way === "schedules") this.schedule(100, "work", job);
      if (way !== "effects") continue;
      // oxlint-disable-next-line unicorn/no-thenable -- the name of a method
      this.after({ object: "RAFT_NODE", name: "other", call: "echo", args: [job], then: "echoed" });
    }
  }

  push(): void {
    for (const job of all.slice(0, 15)) {
      this.after({ object: "RAFT_NODE", name: "jobs", call: "work", args: [job, 200_000] });
    }
  }

  echo(job: number): number {
    return job;
  }

  /** The short jobs would always fit. */
  echoed({ value: job }: { value: number }): void {
    this.work(job, job % 2 === 0 ? 120_000 : 0);
  }

  override alarm(): Promise<void> {
    this.work(this.done().length);
    return this.done().length < all.length ? this.ctx.storage.setAlarm(Date.now()) : Promise.resolve();
  }
}

class AsyncJobs extends Jobs {
  async wait(): Promise<void> {
    await this.ctx.storage.get("nothing");
  }
}

const all = Array.from({ length: 60 }, (_, job) => job);

function stubIn(world: World, name = "jobs") {
  const env = world.envOf(world.nameIsolate("eu"));
  return replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Jobs>, env).get(name);
}

describe.each([
  ["synchronous", Jobs, ["schedules", "effects"]],
  ["async", AsyncJobs, ["the alarm"]],
])("with %s code", (_, jobsClass, someWays) => {
  const onSmallDisks = (scene: (jobs: ReturnType<typeof stubIn>, world: World) => Promise<void>) => {
    const nodeClass = jobsClass as unknown as typeof cartClass;
    return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true, nodeClass }, (world) => {
      for (const node of world.regions.keys()) world.object(`jobs/${node}`).resize(3_000_000);
      return scene(stubIn(world), world);
    });
  };

  test.each(isLong ? ["schedules", "the alarm", "effects"] : someWays)(
    "the methods of %s wait for space, and run once and in order",
    (way) =>
      onSmallDisks(async (jobs, world) => {
        await jobs.start(way);
        await world.sleep(100_000);
        const { length } = await jobs.done();
        expect(length).toBeGreaterThan(30);
        expect(length).toBeLessThan(50);
        await jobs.clear();
        await world.sleep(90_000);
        expect(await jobs.done()).toEqual(all);
      }),
  );

  test("a scheduled deletion passes the methods that wait", () =>
    onSmallDisks(async (jobs, world) => {
      await jobs.start("schedules", 100_000);
      await world.sleep(200_000);
      expect(await jobs.done()).toEqual(all);
    }));

  test("the effects of another object are repeated until they fit", () =>
    onSmallDisks(async (jobs, world) => {
      await stubIn(world, "other").push();
      await world.sleep(20_000);
      expect((await jobs.done()).length).toBeLessThan(15);
      await jobs.clear();
      await world.sleep(40_000);
      expect(await jobs.done()).toEqual(all.slice(0, 15));
    }));

  test("a full object takes each call that does not enlarge it", () =>
    onSmallDisks(async (jobs) => {
      const fill = async (length: number): Promise<never> => {
        for (;;) await jobs.work(0, length);
      };
      for (const length of [60_000, 5000]) await expect(fill(length)).rejects.toMatchObject({ code: "store_full" });
      expect(await jobs.echo(7)).toBe(7);
      await jobs.clear();
      await jobs.work(0, 5000);
    }));

  test("a full object answers the reads between refused writes", () =>
    onSmallDisks(async (jobs) => {
      const refused = (error: { code: string }): string => error.code;
      for (const length of [60_000, 5000]) while ((await jobs.work(0, length).catch(refused)) === undefined);
      const done = await jobs.done();
      const pairs = all.slice(0, 8).map(() => Promise.all([jobs.work(1, 5000).catch(refused), jobs.done()]));
      expect(await Promise.all(pairs)).toEqual(pairs.map(() => ["store_full", done]));
    }));

  test("short calls count with what they write", () =>
    onSmallDisks(async (jobs) => {
      const outcomes = await Promise.all(
        all.map((job) =>
          jobs.work(job, 200_000).then(
            () => job,
            (error: unknown) => error,
          ),
        ),
      );
      const made = outcomes.filter((outcome) => typeof outcome === "number");
      expect(made.length).toBeGreaterThan(5);
      expect(outcomes.filter((outcome) => typeof outcome !== "number")).toMatchObject(
        all.slice(made.length).map(() => ({ code: "store_full" })),
      );
      expect((await jobs.done()).toSorted((a, b) => a - b)).toEqual(made);
      await jobs.clear();
      await jobs.work(0);
    }));
});
