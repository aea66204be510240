/** Calls the counter as a state machine, through `raftGroup` and through a `ClusterClient`. */

import { ClusterClient, exactlyOnce, raftGroup, readMembers, ReplicatedObject } from "../../../src/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { addOne, createCounter, totalOf } from "./counter.ts";
import { metered } from "./meter.ts";

export { Meter } from "./meter.ts";

const bytesOf = (value: number): Uint8Array => new TextEncoder().encode(String(value));
const numberOf = (bytes: Uint8Array): number => Number(new TextDecoder().decode(bytes));

export class Counter extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    createCounter(sql);
    return exactlyOnce(sql, {
      apply: (commands) => commands.map(() => bytesOf(addOne(sql))),
      query: () => bytesOf(totalOf(sql)),
    });
  }
}

interface Call {
  readonly env: Env & { readonly RAFT_NODE: DurableObjectNamespace };
  readonly ctx: ExecutionContext;
  readonly name: string;
}

const timeoutMs = 60_000;
const cluster = new ClusterClient();

function group({ env, ctx, name }: Call) {
  return raftGroup(env.RAFT_NODE, name, { timeoutMs, ctx });
}

function target({ env, name }: Call) {
  return { env, group: name, members: readMembers(env), timeoutMs };
}

export default metered<Call["env"]>({
  write: async (call) => numberOf(await group(call).propose("1")),
  writeWithKey: async (call) => numberOf(await group(call).propose("1", { key: crypto.randomUUID() })),
  read: async (call) => numberOf(await group(call).query()),
  propose: async (call) => numberOf((await cluster.propose(target(call), bytesOf(1), false)).body),
  query: async (call) => numberOf((await cluster.query(target(call), new Uint8Array())).body),
});
