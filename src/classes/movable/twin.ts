/**
 * Keeps an empty plain object from moving in place of its twin on the other side of the Worker's jurisdiction.
 *
 * A name has one plain object inside the jurisdiction and one outside, but only one replicated object. The caller of
 * `movingFrom` chooses the side.
 */

import { namelessStub } from "../../node/start/outside.ts";
import { type Env, jurisdictionOf } from "../../support/settings/env.ts";
import { hasData, visit } from "../transfer/former-object.ts";

export async function requireNoTwin(
  { id, storage }: DurableObjectState,
  old: DurableObjectNamespace | undefined,
  env: Env,
  name: string,
): Promise<void> {
  const jurisdiction = jurisdictionOf(env) as DurableObjectJurisdiction | undefined;
  if (jurisdiction === undefined || old === undefined || (await hasData(storage))) return;
  const isOutside = old.idFromName(name).equals(id);
  if (!(await visit(() => (isOutside ? old.jurisdiction(jurisdiction).getByName(name) : namelessStub(old, name))))) {
    return;
  }
  const [side, binding] = isOutside
    ? ["inside", `oldBinding.jurisdiction("${jurisdiction}")`]
    : ["outside", "oldBinding"];
  throw new Error(
    `This object has no data in this deployment, but the plain object of its name ${side} the jurisdiction has. Call it through movingFrom(${binding}).`,
  );
}
