/** Enters a named id in the index when a program asks for its text, so that `idFromString` finds the object later. */

import { waitUntil } from "../base/runtime.ts";
import { mayWrite } from "../../settings/format.ts";
import { KnownData } from "../../support/known-data.ts";
import { classTarget, groupEnvironment } from "../calls/deployment.ts";
import { leaveName } from "../calls/id-index.ts";
import { giveText, idOf } from "../calls/ids.ts";
import { afterCall } from "../sandbox/deferred-calls.ts";

/** The platform continues the work of `waitUntil` for 30 s. */
const timeoutMs = 25_000;
/** What an open call takes. */
const callBytes = 8 * 1024;
/** From when an id is entered again. An attempt can end with its request, and then never settles. */
const nextAttemptsMs = new KnownData<string, number>(4096);

export function indexedId(namespace: DurableObjectNamespace, env: object, name: string): DurableObjectId {
  const id = idOf(namespace, name);
  if (id.name === undefined || !mayWrite(env, "0.5")) return id;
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
