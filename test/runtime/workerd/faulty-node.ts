/** The shipped node with variables, a network and a state machine that apply the test's faults. */

import { AsyncLocalStorage } from "node:async_hooks";
import { platformError } from "../../../src/tools/emulator/network/rules.ts";
import { networkOver, type PeerCall } from "../../../src/tools/emulator/node-network.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { KeyValueNode as ShippedNode } from "../../../src/store/node.ts";
import { internalPath } from "../../../src/node/protocol/calls.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../src/node/state-machine.ts";
import { faults } from "./faults.ts";

/** The calls of the current event, including those from its promises and timers. */
const invocation = new AsyncLocalStorage<{ calls: number }>();

/** A call that a fault holds looks at it again and again, because workerd cancels a call whose promise cannot settle. */
const lookEveryMs = 25;
const lostMessage = "Network connection lost.";

export class KeyValueNode extends ShippedNode {
  constructor(ctx: DurableObjectState, env: Env) {
    const name = ctx.id.name ?? "";
    countAlarms(ctx.storage, name);
    if (faults.overQuota.has(name)) refuseStatements(ctx.storage, name);
    faults.starts.set(name, (faults.starts.get(name) ?? 0) + 1);
    super(ctx, { ...env, ...faults.variablesOf(name), RAFT_NODE: faultyNetwork(env.RAFT_NODE, name) });
  }

  override async fetch(request: Request): Promise<Response> {
    const name = this.ctx.id.name ?? "";
    faults.activityOf(name).calls += 1;
    if (faults.down.has(name)) throw new Error(lostMessage);
    if (request.url.endsWith(internalPath.snapshot)) {
      if (faults.refusesSnapshots.has(name)) {
        await request.arrayBuffer();
        return new Response(null, { status: 503 });
      }
      while (faults.pagesLeft.get(name) === 0) await scheduler.wait(lookEveryMs);
      const left = faults.pagesLeft.get(name);
      if (left !== undefined) faults.pagesLeft.set(name, left - 1);
    }
    while (faults.silent.has(name)) await scheduler.wait(lookEveryMs);
    return await invocation.run({ calls: 0 }, () => super.fetch(request));
  }

  override async alarm(): Promise<void> {
    faults.activityOf(this.ctx.id.name ?? "").alarmsFired += 1;
    await invocation.run({ calls: 0 }, () => super.alarm());
  }

  protected override createStateMachine(sql: Sql): StateMachine {
    const machine = super.createStateMachine(sql);
    const apply = machine.apply.bind(machine);
    machine.apply = (commands, finishLater) => {
      const results = apply(commands, finishLater);
      faults.meetPoison(commands);
      const name = this.ctx.id.name ?? "";
      if (faults.takeFailure(name) || faults.broken.has(name)) throw new Error("the state machine failed");
      return results;
    };
    return machine;
  }
}

/** The calls between nodes, with the faults of the test. */
export function faultyNetwork(namespace: Env["RAFT_NODE"], from: string): Env["RAFT_NODE"] {
  return networkOver(namespace, async (call) => {
    const { to, send } = call;
    spend(from);
    if (faults.missing.has(to)) return new Response(`Worker "${to}" not found`, { status: 503 });
    if (faults.isCut(from, to)) return await lose(call, () => faults.isCut(from, to));
    const response = await send();
    if (faults.repeatingGroups.has(from.slice(0, from.indexOf("/")))) await (await send()).arrayBuffer();
    if (!faults.isCut(to, from)) return response;
    await response.arrayBuffer();
    return await lose(call, () => faults.isCut(to, from));
  });
}

/** A lost call hangs until its caller gives up, or fails when its cut heals. So no test waits for its timeout afterwards. */
async function lose({ init }: PeerCall, isCut: () => boolean): Promise<never> {
  while (init.signal?.aborted !== true && isCut()) await scheduler.wait(lookEveryMs);
  init.signal?.throwIfAborted();
  throw new Error(lostMessage);
}

function refuseStatements({ sql }: DurableObjectStorage, object: string): void {
  const exec = sql.exec.bind(sql);
  sql.exec = (query, ...bindings: unknown[]) => {
    if (faults.overQuota.get(object)?.test(query) === true) throw platformError("quota");
    return exec(query, ...bindings);
  };
}

function countAlarms(storage: DurableObjectStorage, object: string): void {
  const setAlarm = storage.setAlarm.bind(storage);
  storage.setAlarm = (...given) => {
    faults.activityOf(object).alarmsSet += 1;
    return setAlarm(...given);
  };
}

/** Counts a call of an object against the limit of its event. */
function spend(from: string): void {
  const budget = faults.budgets.get(from);
  const spent = invocation.getStore();
  if (budget === undefined || spent === undefined) return;
  spent.calls += 1;
  if (spent.calls <= budget) return;
  faults.refusedCalls += 1;
  throw new Error("Too many subrequests by single Worker invocation.");
}
