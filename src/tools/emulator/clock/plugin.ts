/**
 * The clock that a test can move in Cloudflare's Vitest plugin.
 *
 * There the test shares its isolate with the Worker, whose classes nothing wraps. So each node passes itself to this
 * clock when it is constructed, and gets the handlers of a `NodeTime`.
 */

import type { ClassObject } from "../../../classes/class-object.ts";
import type { Node } from "../../../node/node.ts";
import { inPlugin, type PluginClock } from "../../../support/platform/known-data.ts";
import { Advances } from "./advances.ts";
import { jump } from "./jump.ts";
import { nodeClocks, NodeTime, reportAddress } from "./node-time.ts";
import { clockState, convertPlatformTimes, setClocksAhead } from "./wall-clock.ts";

/** `node-object.ts` loads only in workerd, and this module also in Node. */
const nodeStarted = Symbol.for("durable-raft.nodeStarted");

/** Call it before the tests start nodes. A further call has no effect. */
export function installClock(): void {
  inPlugin().clock ??= createClock();
}

function createClock(): PluginClock {
  setClocksAhead();
  let convertsTimes = false;
  const advances = new Advances();
  /** The nodes that have started without this clock, as in a setup file. */
  const earlier = new Map(inPlugin().nodes);
  return {
    adopt(object, given, own) {
      earlier.delete(own.id.toString());
      giveTime(object as ClassObject, own.id);
      if (convertsTimes) return;
      convertsTimes = true;
      // The prototypes serve plain objects too, and no global has them. The node of a class has already copied their members.
      if (own !== given) convertPlatformTimes(own);
      convertPlatformTimes(prototypeOf(given), prototypeOf(own.storage));
    },
    async advance(ms, namespaces, restart) {
      for (const id of earlier.values()) await (await restart(id))?.fetch(reportAddress);
      earlier.clear();
      await advances.pass(ms, async (byMs) => (await jump(namespaces, byMs)) ?? Infinity);
    },
    reset() {
      // The time stays ahead, because the isolate's callers have noted times, such as the end of a pause.
      Object.assign(clockState, { nodes: {} });
      nodeClocks.clear();
      earlier.clear();
    },
  };
}

function giveTime(object: ClassObject, id: DurableObjectId): void {
  const time = new NodeTime(id, {
    fetch: object.fetch.bind(object),
    alarm: object.alarm.bind(object),
    isWorking: () => (object as Partial<ClassObject>).isWorking?.() === true,
  });
  Object.assign(object, {
    fetch: (request: Request) => time.fetch(request),
    alarm: (info?: AlarmInvocationInfo) => time.alarm(info),
    [nodeStarted]: (node: Node) => time.started(node),
  });
}

/** Skips the objects that a wrapper, such as Sentry's, has derived from the platform's. */
function prototypeOf<Value extends object>(value: Value): Value {
  const prototype = Object.getPrototypeOf(value) as Value;
  return Object.hasOwn(prototype, "constructor") ? prototype : prototypeOf(prototype);
}
