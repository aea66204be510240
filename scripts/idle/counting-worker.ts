/** The shipped Worker with nodes that count their requests, calls and alarms. */

import type { Env } from "../../src/support/settings/env.ts";
import { KeyValueNode as ShippedNode } from "../../src/store/node.ts";
import { type Activity, activityPath, sumOf } from "./activity.ts";

export { default, KvNamespace, Raft } from "../../src/worker.ts";

const activities = new Map<string, Activity>();

function activityOf(object: string): Activity {
  const activity = activities.get(object) ?? sumOf([]);
  activities.set(object, activity);
  return activity;
}

export class KeyValueNode extends ShippedNode {
  private readonly activity: Activity;

  constructor(ctx: DurableObjectState, env: Env) {
    const activity = activityOf(ctx.id.name ?? ctx.id.toString());
    const setAlarm = ctx.storage.setAlarm.bind(ctx.storage);
    ctx.storage.setAlarm = (...given) => {
      activity.alarmsSet += 1;
      activity.alarmsPending = 1;
      return setAlarm(...given);
    };
    const getByName: DurableObjectNamespace["getByName"] = (...given) => {
      activity.calls += 1;
      return env.RAFT_NODE.getByName(...given);
    };
    super(ctx, { ...env, RAFT_NODE: { getByName } as DurableObjectNamespace });
    this.activity = activity;
  }

  override async fetch(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname === activityPath) return Response.json(this.activity);
    this.activity.requests += 1;
    return await super.fetch(request);
  }

  override async alarm(): Promise<void> {
    this.activity.alarmsFired += 1;
    this.activity.alarmsPending = 0;
    await super.alarm();
  }
}
