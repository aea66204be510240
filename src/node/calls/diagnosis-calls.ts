/** Handles the calls with which an administrator measures or restarts a node. */

import type { DiagnosisAnswer } from "../../protocol/diagnosis.ts";
import { fieldsIn } from "../../protocol/json.ts";
import { blockEndsLater } from "../../support/observed.ts";
import type { Node } from "../node.ts";
import type { NodeLifecycle } from "../node-lifecycle.ts";
import type { Timers } from "../timers.ts";
import { answerJson, badRequest } from "./answers.ts";

/** Longer than the spread of arrival times between continents. */
const holdMs = 500;
const timerMs = 10;
/** Far more steps than any machine makes within `timerMs`. */
const maxChainSteps = 20_000;

export class DiagnosisCalls {
  private readonly lifecycle: NodeLifecycle;
  private readonly ctx: DurableObjectState;
  private openCalls = 0;

  constructor(lifecycle: NodeLifecycle, ctx: DurableObjectState) {
    this.lifecycle = lifecycle;
    this.ctx = ctx;
  }

  async answer(request: unknown, node: Node): Promise<Response> {
    const { step, incarnation: named } = fieldsIn(request);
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
        return respond({ openCalls: await this.hold(node.environment.timers) });
      case "timers":
        return respond({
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

  private async hold(timers: Timers): Promise<number> {
    this.openCalls += 1;
    const { openCalls } = this;
    await new Promise<void>((resolve) => void timers.start(resolve, holdMs));
    this.openCalls -= 1;
    return openCalls;
  }

  /** As abrupt as a crash. It is not recorded as one, because repeated crashes pause a node. */
  private restart(): void {
    this.lifecycle.hasEnded = true;
    this.ctx.abort("an administrator has asked for a restart, so this node needs a new instance");
  }
}

/** On Cloudflare's network a plain chain of timers stops the clock. `ObjectTimers` must prevent that. */
async function firesDuringChain(timers: Timers): Promise<boolean> {
  const timer = { hasFired: false };
  const cancel = timers.start(() => (timer.hasFired = true), timerMs);
  for (let steps = 0; steps < maxChainSteps && !timer.hasFired; steps += 1) {
    await new Promise<void>((resolve) => void timers.start(resolve, 0));
  }
  cancel();
  return timer.hasFired;
}
