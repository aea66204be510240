/**
 * Connects the runner of effects with the group of its object.
 *
 * `EffectRunner` decides which effects to make, and has no I/O of its own. This host makes them within the node's limit
 * of connections, and proposes their results as a command.
 */

import { groupTarget } from "../../group/base/target.ts";
import type { Env } from "../../support/settings/env.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { Backoff } from "../../support/time/time.ts";
import { encodePartCommand } from "../codec/call-codec.ts";
import { partNumbers } from "../base/parts.ts";
import type { EffectBindings } from "./effect-bindings.ts";
import { tryEffect } from "./effect-maker.ts";
import type { EffectHost } from "./effect-runner.ts";
import { type Attempt, encodeAttempts } from "./attempts.ts";
import type { DueEffect } from "./effect-table.ts";
import { propose } from "../calls/object-calls.ts";

/**
 * The first pause before a report of results is proposed again. A full or busy object refuses it at once, so a loop
 * needs one.
 */
const firstPauseMs = 1000;
const maxPauseMs = 30_000;

/** @param group the name of the object */
export function effectHost(
  env: Env,
  bindings: EffectBindings,
  group: string,
  budget: CallBudget,
  leads: () => boolean,
): EffectHost {
  /** Goes on until the report is stored, because without it the effects would happen again. */
  const report = async (attempts: readonly Attempt[]): Promise<boolean> => {
    const command = encodePartCommand(partNumbers.effects, encodeAttempts(attempts));
    for (const backoff = new Backoff(firstPauseMs, maxPauseMs); leads();) {
      try {
        // Another node may lead by now, so this goes the way of all commands.
        await propose({ ...groupTarget(env, group), hasFewCalls: true }, command);
        return true;
      } catch {
        await backoff.wait();
      }
    }
    return false;
  };
  const make = async (due: DueEffect): Promise<Attempt> => {
    const { env: bound } = bindings;
    const name = "object" in due.effect ? due.effect.object : "";
    const binding: unknown = Object.hasOwn(bound, name) ? Reflect.get(bound, name) : undefined;
    if (typeof binding !== "object" || binding === null) return await budget.run("", () => tryEffect(due, bound));
    // A call of a group asks several nodes.
    const limited = { ...bound, [name]: budget.limit(binding as DurableObjectNamespace) };
    return await tryEffect(due, limited, await bindings.kindOf(name));
  };
  return {
    leads,
    maxTargets: () => budget.maxEffects,
    make: async (effect, done) => done(await make(effect)),
    report: async (attempts, done) => done(await report(attempts)),
  };
}
