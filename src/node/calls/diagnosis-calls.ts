/**
 * Handles the calls with which an administrator measures or restarts a node.
 *
 * This library relies on behaviour of the platform that differs between a laptop and Cloudflare's network, such as how
 * timers affect the clock and how many calls an object may make at once. `raftctl check` measures that in a real
 * deployment.
 */

import { internalPath } from "../protocol/calls.ts";
import type { DiagnosisAnswer, DiagnosisRequest } from "../protocol/diagnosis.ts";
import { fieldsIn } from "../../support/json/json.ts";
import { blockEndsLater } from "../../support/platform/observed.ts";
import type { Node } from "../node.ts";
import type { NodeLifecycle } from "../node-lifecycle.ts";
import type { Timers } from "../base/timers.ts";
import { answerJson, badRequest } from "../base/answers.ts";

/**
 * How long the step `hold` keeps its call open, in order to count the calls that are open together. It is longer than
 * the spread of their arrival times between continents.
 */
const holdMs = 500;
/**
 * How many `hold` calls the step `relay` makes at once. The platform allows one event six concurrent calls. So if fewer
 * than these four are open together, the cause is a limit that all events of an object share.
 */
const relayedCalls = 4;
const timerMs = 10;
/**
 * The step `timers` runs a chain of timers until one of `timerMs` fires. This is far more links than any computer
 * manages in that time.
 */
const maxChainSteps = 20_000;

export class DiagnosisCalls {
  private readonly lifecycle: NodeLifecycle;
  private readonly ctx: DurableObjectState;
  private readonly openCalls = new Set<{ readonly from: unknown }>();

  constructor(lifecycle: NodeLifecycle, ctx: DurableObjectState) {
    this.lifecycle = lifecycle;
    this.ctx = ctx;
  }

  async answer(request: unknown, node: Node): Promise<Response> {
    const { step, from, incarnation: named } = fieldsIn(request);
    node.environment.storage.countStart();
    const { incarnation } = node.stored;
    const known = { incarnation, clockMs: Date.now(), clockMarginMs: node.driver.raft.options.clockMarginMs };
    const respond = (found: Partial<DiagnosisAnswer> = {}): Response =>
      answerJson({ ...known, ...found }, node.answeredBy());
    switch (step) {
      case "echo":
        return respond();
      case "commit":
        node.environment.storage.writeWithoutEffect();
        return respond();
      case "hold":
        return respond({ openCalls: await this.hold(node.environment.timers, from) });
      case "relay":
        return respond(await this.relay(node));
      case "timers":
        return respond({
          movedRowCountsOnce: node.environment.storage.movedRowCountsOnce(),
          hasTimerFired: await firesDuringChain(node.environment.timers),
          blockEndsLater: await blockEndsLater(this.ctx, maxChainSteps),
        });
      case "restart":
        if (named === incarnation) this.restart();
        return respond();
      default:
        return badRequest("The body is not a valid step of a diagnosis.", node.answeredBy());
    }
  }

  private async hold(timers: Timers, from: unknown): Promise<number> {
    const call = { from };
    const { length } = [...this.openCalls.add(call)].filter((other) => other.from === from);
    await new Promise<void>((resolve) => void timers.start(resolve, holdMs));
    this.openCalls.delete(call);
    return length;
  }

  /**
   * Sends concurrent `hold` calls to the leader, and returns how many were open together. On the leader itself it
   * measures nothing, because these calls would delay its heartbeats.
   */
  private async relay(node: Node): Promise<Partial<DiagnosisAnswer>> {
    const [{ leader }, from, calls] = [node.driver.raft, node.stored.identity.node, this.lifecycle.running?.calls];
    if (leader === null || leader === from || calls === undefined) return {};
    const hold = async (): Promise<number> => {
      const text = await calls.ask(
        leader,
        internalPath.diagnose,
        { step: "hold", from } satisfies DiagnosisRequest,
        false,
      );
      return Number(fieldsIn(JSON.parse(text ?? "{}"))["openCalls"]);
    };
    const openCalls = Math.max(...(await Promise.all(Array.from({ length: relayedCalls }, hold))));
    return Number.isNaN(openCalls) ? {} : { openCalls };
  }

  /**
   * Ends the instance as abruptly as a crash. It is not recorded as one, because a node pauses after repeated crashes.
   */
  private restart(): void {
    this.lifecycle.hasEnded = true;
    this.ctx.abort("an administrator has asked for a restart, so this node needs a new instance");
  }
}

/**
 * Returns whether a timer of `timerMs` fires while a chain of 0 ms timers runs. On Cloudflare's network such a chain of
 * plain timers stops the clock, which `ObjectTimers` must prevent.
 */
async function firesDuringChain(timers: Timers): Promise<boolean> {
  const timer = { hasFired: false };
  const cancel = timers.start(() => (timer.hasFired = true), timerMs);
  for (let steps = 0; steps < maxChainSteps && !timer.hasFired; steps += 1) {
    await new Promise<void>((resolve) => void timers.start(resolve, 0));
  }
  cancel();
  return timer.hasFired;
}
