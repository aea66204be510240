/** Deliberate bugs of replicated objects that their simulation must find. */

import { Preparation } from "../../../src/node/turn/preparation.ts";
import { CommandRunner } from "../../../src/classes/machine/command-runner.ts";
import { EffectRunner } from "../../../src/classes/effects/effect-runner.ts";
import { type EffectQueue, Effects } from "../../../src/classes/effects/effects.ts";
import { type DropReason, Instances } from "../../../src/classes/instance/instances.ts";
import { Live } from "../../../src/classes/sockets/live.ts";
import { Methods } from "../../../src/classes/machine/methods.ts";
import type { MethodsHost } from "../../../src/classes/machine/methods-host.ts";
import { Schedules } from "../../../src/classes/effects/schedules.ts";
import type { Sql } from "../../../src/support/sql/sql.ts";
import { patchGetter, patchMethod } from "../../simulation/core/patch.ts";

export interface Mutant {
  /** What the mutant does wrong. */
  readonly name: string;
  /** The number of seeds within which a run usually fails. */
  readonly withinSeeds: number;
  /** Installs the mutant, and returns a function that removes it. */
  readonly install: () => () => void;
}

const drops: Readonly<Record<DropReason, string>> = {
  undone: "its undone writes",
  lost: "its lost entry",
  foreign: "the entry of another leader",
  snapshot: "a snapshot",
  restore: "a restore",
  migration: "a migration",
};

export const mutants: readonly Mutant[] = [
  ...Object.entries(drops).map(([reason, what]) => ({
    name: `an instance outlives ${what}`,
    withinSeeds: 20,
    install: () =>
      patchMethod(Instances.prototype, "drop", (_, inputs, original) => inputs[0] === reason || original(...inputs)),
  })),
  {
    name: "a read meets the fields of a call that is not applied yet",
    withinSeeds: 20,
    install: () =>
      patchMethod(Methods.prototype, "reader", (self, inputs, original) => {
        const { writer } = (self["host"] as MethodsHost).object.instances;
        return writer === null
          ? original(...inputs)
          : { [Symbol.iterator]: () => ({ next: () => ({ done: true, value: writer }) }) };
      }),
  },
  {
    name: "methods see the clock of their node alone, and not the object's time",
    withinSeeds: 20,
    install: () =>
      patchMethod(CommandRunner.prototype, "run", (_, [command, place], original) => original(command, place, 0)),
  },
  {
    name: "a call does not see those before it that are not applied yet",
    withinSeeds: 20,
    install: () => patchGetter(Preparation.prototype, "isBehind", false),
  },
  {
    name: "an effect is made when a method asks for it, before its call has taken effect",
    withinSeeds: 20,
    install: () =>
      patchMethod(Effects.prototype, "add", (self, inputs, original) => {
        const id = original(...inputs);
        (self["changed"] as (queue: EffectQueue) => void)(self as unknown as EffectQueue);
        return id;
      }),
  },
  {
    name: "the result of an effect can be applied twice",
    withinSeeds: 20,
    install: () =>
      patchMethod(Effects.prototype, "end", (self, [first, result, command], original) => {
        const { target, number, endsMs } = first as { target: string; number: number; endsMs: number };
        const sql = self["sql"] as Sql;
        const row = sql
          .exec("SELECT * FROM replicated_effects WHERE target = ? AND number = ?", target, number)
          .toArray()[0];
        original(first, result, command);
        // It ends for good the second time.
        if (row === undefined || endsMs % 2 === 1) return;
        const again = "INSERT INTO replicated_effects VALUES (?, ?, ?, ?, ?, ?)";
        const { id = null, method = null, effect = null } = row;
        sql.exec(again, target, number, id, endsMs + 1, method, effect);
        sql.exec("INSERT INTO replicated_targets VALUES (?, 1, 1, 0, ?) ON CONFLICT DO NOTHING", target, endsMs);
      }),
  },
  {
    name: "only the node's memory knows when a scheduled method is due",
    withinSeeds: 20,
    install: () => {
      const known = new WeakSet();
      const undo = [
        patchMethod(Schedules.prototype, "add", (self, inputs, original) => {
          known.add(self);
          return original(...inputs);
        }),
        patchMethod(Schedules.prototype, "nextTimerMs", (self, _, original) => (known.has(self) ? original() : null)),
      ];
      return () => {
        for (const one of undo) one();
      };
    },
  },
  {
    name: "a client that goes on misses the next message",
    withinSeeds: 20,
    install: () =>
      patchMethod(Live.prototype, "begin", (_, [viewer], original) => {
        original(viewer);
        const { request, position } = viewer as { request: { after: number | null }; position: number };
        if (request.after !== null) Object.assign(viewer as object, { position: position + 1 });
      }),
  },
  {
    name: "a new leader leaves effects to the one before",
    withinSeeds: 20,
    install: () => {
      const led = new WeakSet();
      return patchMethod(EffectRunner.prototype, "check", (self, [queue], original) => {
        const effects = self["queue"] ?? queue;
        if ((self["host"] as { leads: () => boolean }).leads() && !led.has(self)) {
          // What is there already belongs to the old leader.
          led.add(self);
          for (const target of (effects as EffectQueue).targets()) (self["busy"] as Set<string>).add(target);
        }
        return original(queue);
      });
    },
  },
];
