/** The node of the key-value store: a Durable Object that replicates a `KeyValueMachine`. */

import * as runtime from "cloudflare:workers";
import { StreamReader } from "./api/streamed-commands.ts";
import { isInMaintenance, operatorCaller } from "./cluster/access/maintenance.ts";
import { isPlanned } from "./cluster/base/backup-plan.ts";
import { clockMarginMsOf, readTiming } from "./settings/timing.ts";
import { allowedRules, readHistoryLimit, retentionOf, workerExports } from "./env.ts";
import { KeyValueMachine } from "./kv/machine.ts";
import type { MessageReader } from "./protocol/stream.ts";
import type { Sql, StateMachine } from "./state-machine.ts";
import { ReplicatedObject, shutsOut } from "./node/replicated-object.ts";
import type { SnapshotStore } from "./node/snapshot/snapshot-store.ts";
import { SqlSnapshots } from "./node/snapshot/sql-snapshots.ts";
import { callerTags } from "./node/streams/subscribers.ts";

/** The Durable Object class of the key-value store's nodes. Export it from your Worker, and bind it as `RAFT_NODE`. */
export class KeyValueNode extends ReplicatedObject {
  static {
    // Older runtimes have no `exports`, so a named import would fail there.
    Reflect.set(globalThis, workerExports, Reflect.get(runtime, "exports"));
  }

  protected override createStateMachine(sql: Sql): StateMachine {
    const ofDeployment = readHistoryLimit(this.env);
    const [group = ""] = this.ctx.id.name?.split("/") ?? [];
    const isBackedUp = this.env.RAFT_BACKUPS !== undefined && isPlanned(this.env, group) !== false;
    return new KeyValueMachine(sql, {
      retentionNow: () => retentionOf(this.groupSettings) ?? ofDeployment,
      savedRevision: () => (isBackedUp ? this.groupSettings.marks?.savedRevision : undefined),
      marks: () => this.groupSettings.marks,
      rules: allowedRules(this.env),
      graceMs: clockMarginMsOf(readTiming(this.env)),
    });
  }

  protected override [shutsOut](socket: WebSocket): boolean {
    return (
      isInMaintenance(this.env) && !callerTags(operatorCaller).some((tag) => this.ctx.getTags(socket).includes(tag))
    );
  }

  protected override createSnapshots(sql: Sql): SnapshotStore {
    return new SqlSnapshots(sql);
  }

  protected override createMessageReader(name: string): MessageReader {
    return new StreamReader(name);
  }
}
