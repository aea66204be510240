/**
 * Lets a replicated object ask its plain object to move, when an effect has reached it first.
 *
 * `movable(Class, { to })` names only the new binding, and a binding does not show its class. So the objects of the old
 * class announce it, once in each isolate, to one object of the new class that has no node.
 */

import { internalOrigin, objectName } from "../../node/protocol/calls.ts";
import { monitorObject } from "../../node/protocol/monitor.ts";
import { type Env, inJurisdiction, isNamespace, readMembers } from "../../support/settings/env.ts";
import { awaitUpTo, withTimeout } from "../../support/time/time.ts";
import type { CallBudget } from "../../node/transport/call-budget.ts";
import { isIdOf, namespaceId, type OldObject } from "./moving.ts";

export const sourcesUrl = `${internalOrigin}/move-sources`;
const sourcesKey = "durable-raft:sources";
const timeoutMs = 10_000;
const repeatMs = 60_000;

/** The `namespaceId` of an old class, and the jurisdiction of its objects. */
type Source = readonly [id: string, jurisdiction: string | null];

/** When each old class is announced again. Infinity after a success. */
const dueMs = new Map<string, number>();

/** @param env has the new class as `RAFT_NODE` */
export function announceSource(env: Env, plain: DurableObjectId, old: DurableObjectNamespace): void {
  const source: Source = [namespaceId(old), plain.jurisdiction ?? null];
  const key = `${namespaceId(env.RAFT_NODE)} ${source.join()}`;
  if (Date.now() < (dueMs.get(key) ?? 0)) return;
  dueMs.set(key, Date.now() + repeatMs);
  exchange(env, [source]).then(
    () => dueMs.set(key, Infinity),
    () => undefined,
  );
}

/** Adds the sources of the request to the stored ones, and returns all. */
export async function answerSources(request: Request, { kv }: DurableObjectStorage): Promise<Response> {
  const given = await request.json<Source[]>();
  const stored = kv.get<Source[]>(sourcesKey) ?? [];
  const added = given.filter((one) => !stored.some((other) => other.join() === one.join()));
  if (added.length > 0) kv.put(sourcesKey, [...stored, ...added]);
  return Response.json([...stored, ...added]);
}

/** Returns a function that begins the move of this object, one at a time. The refused caller retries, so errors are dropped. */
export function moverOf(env: Env, budget: CallBudget): (name: string) => void {
  let isMoving = false;
  return (name) => {
    if (isMoving) return;
    isMoving = true;
    void budget
      .run("", () => awaitUpTo(move(env, name), 2 * timeoutMs))
      .catch(() => undefined)
      .finally(() => (isMoving = false));
  };
}

async function move(env: Env, name: string): Promise<void> {
  const bindings = Object.values(env).filter(isNamespace);
  const [old, ...others] = (await exchange(env, [])).flatMap(([id, jurisdiction]) => {
    const binding = bindings.find((one) => namespaceId(one) === id);
    return (jurisdiction === null ? binding : binding?.jurisdiction(jurisdiction as DurableObjectJurisdiction)) ?? [];
  });
  // With several sources, only a caller knows which one has this name.
  if (old === undefined || others.length > 0) return;
  const isId = isIdOf(old, name);
  const plain = old.get(isId ? old.idFromString(name) : old.idFromName(name)) as unknown as OldObject;
  await plain.$move({ name: isId ? undefined : name, namespaceId: namespaceId(env.RAFT_NODE) });
}

async function exchange(env: Env, sources: readonly Source[]): Promise<readonly Source[]> {
  const locationHint = readMembers(env)[0]?.locationHint as DurableObjectLocationHint | undefined;
  const name = objectName(monitorObject.group, "_sources");
  const stub = inJurisdiction(env).RAFT_NODE.getByName(name, locationHint && { locationHint });
  return await withTimeout(timeoutMs, async (signal) => {
    const response = await stub.fetch(sourcesUrl, { method: "POST", body: JSON.stringify(sources), signal });
    return await response.json<Source[]>();
  });
}
