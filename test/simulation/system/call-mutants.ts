/** Deliberate bugs behind `update`, `transaction`, `limit`, `withLock`, `withPermit` and `once`, which nearly any seed shows. */

import { equalBytes } from "../../../src/support/bytes/compare.ts";
import { Api } from "../../../src/client/transport/api.ts";
import { RaftError } from "../../../src/client/base/errors.ts";
import { Place, type WaiterRequest } from "../../../src/store/service/coordination/place.ts";
import type { QueueStatus } from "../../../src/store/service/coordination/waiter.ts";
import type { CommandBody, TxnOperation } from "../../../src/store/model/model.ts";
import { Commands } from "../../../src/store/machine/commands.ts";
import { Deduplicator } from "../../../src/store/machine/idempotency/deduplicator.ts";
import { patchMethod, type Undo } from "../core/patch.ts";
import type { Mutant } from "./mutants.ts";

const times = (count: number, step: string): string => Array.from({ length: count }, () => step).join(" ");

export const callMutants: readonly Mutant[] = [
  {
    name: "the place route admits the first waiter beside the holder of a lock",
    shape: "withLock",
    withinSeeds: 2,
    breaks: "a lock has one holder",
    install: admitFirstWaiter,
  },
  {
    name: "the place route admits the first waiter beside the holders of all permits",
    shape: times(2, "withPermit"),
    withinSeeds: 2,
    breaks: "permits do not exceed their slots",
    install: admitFirstWaiter,
  },
  {
    name: "the place route gives the claim of once to each caller",
    shape: times(3, "once"),
    withinSeeds: 2,
    install: () =>
      patchMethod(Place.prototype, "entering", (self, inputs, original) => {
        const entering = original(...inputs) as TxnOperation;
        return Number.isFinite((self["request"] as WaiterRequest).slots) ? entering : { ...entering, compares: [] };
      }),
  },
  {
    name: "the limit command admits a call beyond the maximum",
    shape: times(3, "limit"),
    withinSeeds: 2,
    breaks: "a limit admits at most its maximum",
    install: () => shiftMax(1),
  },
  {
    name: "the limit command refuses the last call that fits",
    shape: times(3, "limit"),
    withinSeeds: 2,
    breaks: "a refusal has a cause",
    install: () => shiftMax(-1),
  },
  {
    name: "a commit whose response was lost takes effect again",
    shape: times(5, "update"),
    withinSeeds: 2,
    breaks: "once means once",
    install: () => patchMethod(Deduplicator.prototype, "findAnswer", () => null),
  },
  {
    name: "a commit compares only the keys that it writes",
    shape: times(4, "transaction"),
    withinSeeds: 2,
    breaks: "transactions are serializable",
    install: () =>
      patchMethod(Commands.prototype, "plan", (_, [txn, ...rest], original) => {
        return original(withoutReadCompares(txn as TxnOperation), ...rest);
      }),
  },
  {
    name: "a commit whose response was lost is reported as not written",
    shape: times(5, "update"),
    withinSeeds: 2,
    breaks: "a definite answer stays true",
    install: () =>
      patchMethod(Api.prototype, "call", (_, [wanted, options, decode], original) =>
        original(wanted, options, (text: string, isRepeated: boolean) => {
          if (isRepeated) throw new RaftError("unreachable", "Nothing was written.");
          return (decode as (text: string, isRepeated: boolean) => unknown)(text, false);
        }),
      ),
  },
];

export function admitFirstWaiter(): Undo {
  return patchMethod(Place.prototype, "take", async (self, inputs, original) => {
    const standing = (await original(...inputs)) as QueueStatus;
    return standing.ahead === (self["request"] as WaiterRequest).slots ? { ...standing, ahead: 0 } : standing;
  });
}

/** A leader predicts the result of a command before it executes the command, and both must agree. */
export function shiftMax(by: number): Undo {
  const undo = ["predict", "execute"].map((name) =>
    patchMethod(Commands.prototype, name, (_, [given, ...rest], original) => {
      const body = given as CommandBody;
      return original(body.kind === "limit" ? { ...body, max: body.max + by } : body, ...rest);
    }),
  );
  return () => {
    for (const one of undo) one();
  };
}

function withoutReadCompares(txn: TxnOperation): TxnOperation {
  const success = txn.success.map((step) => (step.kind === "txn" ? withoutReadCompares(step) : step));
  const written = success.flatMap((step) => (step.kind === "put" ? [step.key] : []));
  const compares = txn.compares.filter(
    ({ key }) => written.length === 0 || written.some((own) => equalBytes(own, key)),
  );
  return { ...txn, compares, success };
}
