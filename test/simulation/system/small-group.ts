/** A simulated group of three voters whose disks end at their limits, behind the public API. */

import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import type { Reply } from "./record.ts";
import { drawSettings } from "./settings.ts";
import type { StoredObject } from "./object.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

export const ids = ["n1", "n2", "n3"];

/** A node that aborts fails the test. */
export class SmallGroup {
  readonly system: SimulatedSystem;

  constructor(diskBytes: number, more: { readonly keepLeader?: boolean } = {}) {
    const members = ids.map((id) => ({ id, role: "voter" }) as const);
    const timing = {
      ...deployedProtocol,
      heartbeatMs: 500,
      electionMinMs: 1500,
      electionMaxMs: 3000,
      idleAfterMs: 5000,
      ...more,
    };
    const network = { latencyMs: 2, jitterMs: 0.5, slowShare: 0 };
    this.system = new SimulatedSystem({ ...drawSettings(1), members, grown: [], timing, network }, new TraceHash());
    for (const id of [...ids, "n4"]) this.object(id).resize(diskBytes);
  }

  get follower(): string {
    return ids.find((id) => id !== this.system.leader)!;
  }

  object(id: string): StoredObject {
    return this.system.deployment.object(id);
  }

  /** The node neither responds nor calls. */
  stop(id: string): void {
    Object.assign(this.object(id), { isDown: true, alarmLagMs: 1e9 }).crash();
  }

  resume(id: string): void {
    Object.assign(this.object(id), { isDown: false, alarmLagMs: 0 });
  }

  async ask(
    method: string,
    path: string,
    body: string | object = "",
    headers: Record<string, string> = {},
  ): Promise<Reply> {
    const sent = method === "GET" ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) };
    const asked = this.system.clientOf(0).ask({ kind: "other" }, method, path, { ...sent, headers });
    if (!(await this.system.until(begin(asked), 200_000))) throw new Error("there is no answer");
    return (await asked)!;
  }

  txn(operations: readonly object[]): Promise<Reply> {
    return this.ask("POST", "txn?timeout=1s", `{"then":${JSON.stringify(operations)}}`);
  }

  /** Puts values under a prefix until there are this many, or the store is full. */
  async fill(prefix: string, valueBytes: number, most = Infinity): Promise<void> {
    for (let count = 0; count < most; count += 1) {
      if ((await this.ask("PUT", `kv/${prefix}${count}?timeout=1s`, "x".repeat(valueBytes))).status === 507) return;
    }
  }

  /** Lets time pass in steps that are shorter than a call. */
  async until(isThere: () => boolean): Promise<void> {
    for (let passedMs = 0; !isThere(); passedMs += 2) {
      if (passedMs > 20_000) throw new Error("the moment does not come");
      await this.system.pass(2);
    }
  }
}
