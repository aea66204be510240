/**
 * The engine of a wrapped class below format 0.5, or without Node.js compatibility: a call is one command, and any node
 * can relay a socket.
 *
 * A wrapped class is one from `replicate()`, and an engine is what `ClassHost` uses to run its events. The usual engine
 * (`waiting-engine.ts`) lets a call wait for the outside. That needs the async context, and `RAFT_FORMAT = "0.5"`. This
 * one serves deployments that lack either. It refuses such a wait, with an error that says how to allow it.
 */

import { groupTarget } from "../../../cluster/access/target.ts";
import { log } from "../../../node/metrics/log-lines.ts";
import { mayWrite } from "../../../settings/format.ts";
import { waitingAdvice } from "../../base/replicated-class.ts";
import { Hibernation } from "../../compat/relay/hibernation.ts";
import type { EngineHost, EngineKind, WrappedEngine } from "../../engine.ts";
import { noWaiting } from "../../sandbox/deterministic-globals.ts";
import { presentRun } from "../../sandbox/late-code.ts";
import { PlainCode } from "./plain-code.ts";

/** @param env the environment that the platform has given to the object */
export function earlierEngine(className: string, env: object): EngineKind<WrappedEngine> {
  return {
    start: (host) => {
      warnOfEarlierMode(className, host.own.id.name ?? "", env);
      return start(host);
    },
  };
}

function start(host: EngineHost): WrappedEngine {
  const { access, node } = host;
  const hibernation = createHibernation(host);
  return {
    code: new PlainCode(host.definition, access, hibernation),
    traits: { hibernation, withAdvice: withPlainAdvice },
    refused: (error) => access.scope?.refused(error),
    committed: () => {
      const { scope } = access;
      // Code of an earlier call can resume during the present call. It must not commit the present call's writes.
      if ((presentRun() ?? scope?.run) === scope?.run) scope?.commits?.reached();
    },
    webSocketMessage: (socket, message) => node().webSocketMessage(socket, message),
    webSocketClose: async (socket, code, reason, wasClean) => {
      const handled = hibernation.ended(socket, { close: [code, reason, wasClean] });
      node().webSocketClose(socket);
      await handled;
    },
    webSocketError: async (socket, error) => {
      const handled = hibernation.ended(socket, { error: String(error) });
      node().webSocketError(socket);
      await handled;
    },
  };
}

function createHibernation({ ctx, own, env, group, access, node, failed }: EngineHost): Hibernation {
  const hibernation = new Hibernation({
    access,
    own,
    hasLost: (peer) => node().hasLost(peer),
    target: (timeoutMs) => ({
      ...groupTarget({ ...env, RAFT_NODE: node().namespace }, group, timeoutMs),
      hasFewCalls: true,
    }),
    failed: (error) => failed("a WebSocket handler", error),
  });
  Object.defineProperties(ctx, Object.getOwnPropertyDescriptors(hibernation.context));
  return hibernation;
}

/**
 * Replaces the advice in an error with advice that suits a wrapped class, which has neither `this.after` nor
 * `this.schedule`.
 */
function withPlainAdvice(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  if (error.message.endsWith("this.after().")) {
    const advice = " Await other services in the calling Worker, or call their bindings without await.";
    error.message = error.message.replace(/[^.]*this\.after\(\)\.$/, `${advice} ${waitingAdvice}`);
  } else if (error.message.endsWith(`${noWaiting}.`)) error.message += ` Set an alarm instead. ${waitingAdvice}`;
  else if (error.message.includes("can't be used in a replicated method:") && !error.message.endsWith(waitingAdvice)) {
    error.message += ` ${waitingAdvice}`;
  }
  return error;
}

/** The environments for which the warning was logged. An isolate has one environment, and so warns once. */
const warned = new WeakSet<object>();

/**
 * Warns that the class's calls can't wait, unless `RAFT_FORMAT` is set to an earlier format. That is a deliberate
 * choice, as during an upgrade. A missing `RAFT_FORMAT`, or missing Node.js compatibility, is an oversight.
 */
function warnOfEarlierMode(className: string, objectName: string, env: object): void {
  if (warned.has(env) || ("RAFT_FORMAT" in env && !mayWrite(env, "0.5"))) return;
  warned.add(env);
  const [group = "", node = ""] = objectName.split("/");
  log({
    event: "earlier_mode",
    group,
    node,
    reason: `A call of ${className} can only await its storage. ${waitingAdvice}`,
  });
}
