/** Connects the checks of an object's first use (`FirstUse`) with the places that may have its data. */

import type { ErrorCode } from "../../group/base/errors.ts";
import { ObjectSources } from "../../node/start/object-sources.ts";
import type { Visitor } from "../../node/start/outside.ts";
import { StartCheck } from "../../node/start/start-check.ts";
import type { Elsewhere } from "../base/replicated-class.ts";
import { isIndexGroup } from "../calls/id-index.ts";
import { isUnique } from "../calls/ids.ts";
import { isRehearsalGroup, plainGroupOf } from "../calls/object-names.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { requireNoPlainData } from "../transfer/former-object.ts";
import { moverOf } from "./move-source.ts";
import { isMoveTarget } from "./moving.ts";

/** How long a batch waits for the search. A slower one goes on, and the next batch joins it. */
const waitMs = 5000;

/** @param isSettled whether the group was accepted as empty, or was created again after its deletion */
export function elsewhereOf(visitor: Visitor & { readonly budget: CallBudget }, isSettled: () => boolean): Elsewhere {
  const { env, group, budget } = visitor;
  const isOwn = isIndexGroup(group) || isRehearsalGroup(group);
  const hasOtherSources = !isOwn && (env.RAFT_BACKUPS !== undefined || env.RAFT_JURISDICTION !== undefined);
  const check = new StartCheck(new ObjectSources(visitor));
  // No plain object can have an id from our `newUniqueId`.
  const mayBePlain = !isOwn && !isUnique(group);
  return {
    name: plainGroupOf(group),
    mayStart: () => !hasOtherSources || check.hasPassed || isSettled(),
    hasFoundData: () => check.hasFoundData,
    requireStart: async () => {
      const refusal = await check.refusal(waitMs);
      if (refusal === null) return;
      const isSilent = refusal.code === "held";
      const code: ErrorCode = isSilent ? "unavailable" : "awaits_restore";
      throw Object.assign(new Error(refusal.message), { code, ambiguous: false }, isSilent && { retryable: true });
    },
    ...(mayBePlain && { requireNoPlainData: (name: string) => requireNoPlainData(env, name, budget) }),
    ...(mayBePlain && isMoveTarget(env.RAFT_NODE, env) && { moveIn: moverOf(env, budget) }),
  };
}
