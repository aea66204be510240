/** A month in production: daily deploys and a regional fault every other day leave no trace. */

import { assert, expect, test } from "vitest";
import { extent } from "../../../harness/extent.ts";
import { epochMs } from "../../system/timeline.ts";
import { dollarsOf } from "../meter.ts";
import { day, hour, inProject, minute, type Reply, type World } from "../world.ts";

const regions = ["weur", "enam", "eeur"];
/** In a long run each region meets each of them once. Those from 45 minutes on outlast the patience of the repair. */
const faults = [
  { kind: "dark", forMs: 45 * minute },
  { kind: "slow", forMs: 20 * minute },
  { kind: "dark", forMs: 3 * hour },
  { kind: "hanging", forMs: 4 * minute },
  { kind: "failing", forMs: 20 * minute },
] as const;
/** A short run has twelve days, with each fault once. */
const rounds = extent({ share: 1, all: regions.length });

class Production {
  private readonly project: World;
  private visits = 0;

  constructor(project: World) {
    this.project = project;
  }

  /** Plays 24 hours, and returns what an operator would measure. */
  async day(incident?: () => Promise<void>) {
    const { project } = this;
    const startMs = project.nowMs;
    const at = <Value>(hours: number, act: () => Promise<Value>): Promise<Value> =>
      project.sleep(hours * hour).then(act);
    const [measured] = await Promise.all([
      at(20.5, () => this.measure()),
      at(2.2, async () => await incident?.()),
      at(9.5, () => this.deploy()),
      at(12.5, () => this.rush()),
      ...[2.22, 2.4, 7.5, 16.5].map((hours) => at(hours, () => this.visit())),
      ...Array.from({ length: 24 }, (_, hours) => at(hours, async () => assert.isNull(await project.trigger()))),
    ]);
    await project.sleep(startMs + day - project.nowMs);
    return measured;
  }

  async billedDay() {
    const { result, ...bill } = await this.project.metered(1, () => this.day());
    this.project.stopCountingRows();
    return { ...result, dollars: dollarsOf({ ...bill, rowsRead: 0 }), rowsRead: bill.rowsRead };
  }

  /** A write and its read, each from a new isolate. */
  async visit(): Promise<{ readonly write: Reply; readonly read: Reply }> {
    this.visits += 1;
    const write = await this.ask("weur", "PUT", "kv/visits", { body: String(this.visits) });
    await this.project.sleep(minute);
    const read = await this.ask("weur", "GET", "kv/visits");
    assert.equal(read.text, String(this.visits));
    return { write, read };
  }

  private async deploy(): Promise<void> {
    const { project } = this;
    const client = project.caller("weur");
    const reads = Array.from({ length: 50 }, (_, position) =>
      project.sleep(100 * position).then(() => this.ask(client, "GET", "kv/visits")),
    );
    await Promise.all([project.sleep(1000).then(() => project.deploy(3000)), ...reads]);
  }

  /** The busiest minute of the day, in which the leader can follow its callers. */
  private async rush(): Promise<void> {
    const client = this.project.caller("weur");
    for (let order = 0; order < 30; order += 1) {
      await this.ask(client, "PUT", `kv/orders/${order}`, { body: "paid" });
      await this.project.sleep(2000);
    }
  }

  private async measure() {
    const { project } = this;
    const writtenMs = epochMs + project.nowMs;
    const { write, read } = await this.visit();
    const entry = (await this.ask("weur", "GET", "kv/visits?format=json")).json as { updated_at: string };
    const { health } = (await this.ask("weur", "GET", "cluster")).json as { health: unknown };
    const copiesOf = (group: string): string[] =>
      project.holders(group).map((id) => `${id} ${project.placeOf(`${group}/${id}`)}`);
    return {
      clockLagMs: writtenMs - Date.parse(entry.updated_at),
      writeMs: write.ms,
      readMs: read.ms,
      layout: {
        members: await project.members(),
        copies: ["default", "_system"].map(copiesOf),
        health,
      },
    };
  }

  private async ask(...request: Parameters<World["ask"]>): Promise<Reply> {
    const reply = await this.project.ask(...request);
    assert.oneOf(reply.status, [200, 201], reply.text);
    return reply;
  }
}

test("after weeks of faults, the clock, the regions, the latency and the daily bill are those of the first day", async () => {
  await inProject({}, async (project) => {
    const production = new Production(project);
    let returns = 0;
    project.onLog = ({ group, reason }) => (returns += Number(group === "default" && reason === "returning"));
    await production.visit();
    await project.trigger();
    const first = await production.billedDay();
    for (let count = 0; count < rounds * faults.length; count += 1) {
      const [region, { kind, forMs }] = [regions[count % regions.length]!, faults[count % faults.length]!];
      await production.day(async () => {
        project.fail(region, kind);
        await project.sleep(forMs);
        project.heal(region);
      });
      await production.day();
    }
    const last = await production.billedDay();
    expect(returns).toBe(2 * rounds);
    expect(last.layout).toEqual(first.layout);
    expect(last.writeMs / first.writeMs).toBeCloseTo(1, 1);
    expect(last.readMs / first.readMs).toBeCloseTo(1, 1);
    expect(last.dollars / first.dollars).toBeCloseTo(1, 1);
    // Comparisons and backups read the history, which each day's orders make longer.
    expect(last.rowsRead / first.rowsRead).toBeLessThan(1 + 1.5 * rounds);
    // The bound of "Time" in docs/reference/guarantees.md.
    expect(Math.abs(last.clockLagMs)).toBeLessThan(20_000);
  });
});
