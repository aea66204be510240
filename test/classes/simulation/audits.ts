/** Compares the fields of instances with their rows: at random, and after the changes of rows that random faults rarely cause. */

import type { Replica } from "../../../src/classes/caller/replicas.ts";
import type { ReplicaOptions } from "../../../src/classes/caller/options.ts";
import type { Random } from "../../simulation/core/random.ts";
import { type Application, nodes } from "./application.ts";
import type { Generated } from "./generated.ts";

/** Lets the leader or any node compare, and fails the run if it finds a difference. */
export function auditSoon(deployment: Application, random: Random, name: string): void {
  const { actor, objects } = deployment.isolate(random);
  const consistency = random.pick(["stale", "linearizable"] as const);
  deployment.timeline.after(random.below(20), actor, () => {
    objects
      .get(name, { consistency })
      .audit()
      .then(
        (wrong) => wrong.length > 0 && deployment.timeline.fail(differs(wrong)),
        () => undefined,
      );
  });
}

export const endings = ["restore", "lostEntry", "snapshot"] as const;

/** These come after the comparison with the model, whose history they change. */
export class Ending {
  private readonly deployment: Application;
  private readonly random: Random;

  constructor(deployment: Application, random: Random) {
    this.deployment = deployment;
    this.random = random;
  }

  async restore(): Promise<void> {
    await this.use(async ({ $admin, run }) => {
      const exported = await $admin.export();
      await run(adding);
      await $admin.restore(exported, { effects: "send" });
    });
    await this.audit();
  }

  /** The caller gives up, so no other leader writes before the first one is back. */
  async lostEntry(): Promise<void> {
    const leader = await this.cutOffLeader();
    await this.use(({ run }) => run(adding).catch(() => undefined), { timeoutMs: 60 });
    await this.leader(leader);
    await this.elect(leader);
    await this.audit();
  }

  async snapshot(): Promise<void> {
    const leader = await this.cutOffLeader();
    await this.leader(leader);
    for (let count = 0; count < 12; count += 1) await this.use(({ run }) => run(adding));
    await this.elect(leader);
    await this.audit();
  }

  private async audit(): Promise<void> {
    const wrong = await this.use(({ run, audit }) => run(adding).then(() => audit()));
    if (wrong.length > 0) throw differs(wrong);
  }

  private async cutOffLeader(): Promise<string> {
    const leader = await this.leader();
    await this.audit();
    this.cutOff(leader);
    return leader;
  }

  private cutOff(id: string): void {
    for (const other of nodes) {
      this.deployment.network.cut(`a/${id}`, `a/${other}`, true);
      this.deployment.network.cut(`a/${other}`, `a/${id}`, true);
    }
  }

  /** Deposes others until this node leads, as it nearly always does in time. */
  private async elect(id: string): Promise<void> {
    for (let round = 0; round < 8; round += 1) {
      this.deployment.heal();
      const leader = await this.leader();
      if (leader === id) return;
      this.cutOff(leader);
      await this.leader(leader);
    }
  }

  private async leader(former?: string): Promise<string> {
    const { timeline } = this.deployment;
    for (let round = 0; round < 20; round += 1) {
      await timeline.run(timeline.nowMs + 1000);
      // A read wakes the object without an entry.
      const { leader } = await this.use(({ $admin, positionNow }) => positionNow().then(() => $admin.status()));
      if (leader !== null && leader !== former) return leader;
    }
    throw new Error("no leader was elected");
  }

  private async use<Result>(
    work: (stub: Replica<Generated>) => Promise<Result>,
    options?: ReplicaOptions,
  ): Promise<Result> {
    const [{ timeline }, { actor, objects }] = [this.deployment, this.deployment.isolate(this.random)];
    const ended: Promise<Result>[] = [];
    timeline.after(0, actor, () => {
      const result = work(objects.get("a", options));
      void Promise.allSettled([result]).then(() => ended.push(result));
    });
    await timeline.run(timeline.nowMs + 60_000, () => ended.length > 0);
    return await (ended[0] ?? Promise.reject(new Error("a call did not end")));
  }
}

const adding = { name: "ending", steps: [{ do: "add", table: "red", key: 0, value: 1 }] } as const;

function differs(wrong: readonly string[]): Error {
  return new Error(`the fields of an instance differ from its rows: ${wrong.join("; ")}`);
}
