/**
 * Enters a named id in the index when a program asks for its text, so that `idFromString` finds the object later.
 *
 * The text of an id from `idFromName` is a hash, but a replicated object can only be found by its name. Suppose that a
 * program stores `id.toString()`, and passes it to `idFromString` next week. That works only if the pair is in an index
 * (`id-index.ts`). To enter every id would cost a write for each object, so an id does it in the background when its
 * `toString` is first called.
 */

import { waitUntil } from "../../support/platform/worker-runtime.ts";
import { KnownData } from "../../support/platform/known-data.ts";
import { classTarget } from "../calls/deployment.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import { leaveName } from "../calls/id-index.ts";
import { giveJurisdiction, giveText, idOf } from "../calls/ids.ts";
import { afterCall } from "../sandbox/deferred-calls.ts";

/** The platform continues the work of `waitUntil` for 30 s. */
const timeoutMs = 25_000;
/** How much memory is counted for the call that enters an id, while a replicated method has it queued. */
const callBytes = 8 * 1024;
/**
 * For each id, the time from which `toString` enters it again, or infinity after a success. A flag would not do,
 * because the platform can end an attempt with its request, and its promise then never settles.
 */
const nextAttemptsMs = new KnownData<string, number>(4096);

export function indexedId(namespace: DurableObjectNamespace, env: object, name: string): DurableObjectId {
  const id = giveJurisdiction(idOf(namespace, name), env);
  if (id.name === undefined) return id;
  const enter = async (text: string): Promise<void> => {
    nextAttemptsMs.set(text, Date.now() + timeoutMs);
    await afterCall((limit) => {
      const target = classTarget(groupEnvironment(limit?.(namespace) ?? namespace, env), text, timeoutMs);
      const entered = leaveName({ ...target, hasFewCalls: limit !== undefined }, name);
      waitUntil(entered.catch(() => undefined));
      return entered;
    }, callBytes);
    nextAttemptsMs.set(text, Infinity);
  };
  const textOfId = id.toString.bind(id);
  return giveText(id, () => {
    const text = textOfId();
    if (Date.now() >= (nextAttemptsMs.get(text) ?? 0)) enter(text).catch(() => nextAttemptsMs.delete(text));
    return text;
  });
}
