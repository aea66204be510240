/**
 * Calls the routes of leases, locks and elections.
 *
 * Locks and elections are both queues of waiters, so they share these functions.
 */

import { NestedCalls } from "../keys/nested-calls.ts";
import type { Api } from "../transport/api.ts";
import { callOptions, checkArguments, checked, invalid } from "../base/arguments.ts";
import { bytesOf, percent, textOf } from "../base/bytes.ts";
import { hasCode, RaftError } from "../base/errors.ts";
import { parseEvents } from "../transport/events.ts";
import { outlive } from "../base/outlive.ts";
import { type CallOptions, jsonWith, lineError, type Query, unexpected } from "../transport/http.ts";
import { entryOf, type JsonObject, valueOf } from "../base/json.ts";
import { companionOf, idOf } from "../base/key-id.ts";
import type { Bytes, Held, Holder, HoldOptions, PlaceName } from "../base/types.ts";

/** The default of `HoldOptions.ttlMs`, which is also that of the server. */
const heldTtlMs = 60_000;

export type QueueKind = "locks" | "elections";

/** The paths and error codes that differ between locks and elections. */
export const words = {
  locks: {
    first: "holder",
    hold: "",
    leave: { method: "DELETE", end: "" },
    missing: "lock_not_held",
    behind: "lock_held",
  },
  elections: {
    first: "leader",
    hold: "/campaign",
    leave: { method: "POST", end: "/resign" },
    missing: "not_elected",
    behind: "not_elected",
  },
} as const;

export async function grantLease(
  api: Api,
  ttlMs: number,
  given: { readonly id?: string } & CallOptions,
): Promise<{ id: string; ttlMs: number }> {
  const { id, ...options } = checked(given, ["id", ...callOptions]);
  // `api.write` would also send the client's session, which this route refuses.
  const headers = { "idempotency-key": api.nextKey() };
  const wanted = { method: "POST", path: "/leases", query: { ttl: `${ttlMs}ms`, id }, headers } as const;
  return await api.call(wanted, options, (text) => ({ id: String(jsonWith(text, "id")["id"]), ttlMs: ttlIn(text) }));
}

function ttlIn(text: string): number {
  return Number(jsonWith(text, "ttl_ms")["ttl_ms"]);
}

export async function keepAlive(api: Api, lease: string, options: CallOptions): Promise<number> {
  const path = `${leasePath(lease)}/keepalive`;
  return await api.call({ method: "POST", path }, checked(options, callOptions), ttlIn);
}

export async function timeToLive(api: Api, lease: string, options: CallOptions, query: Query = {}): Promise<number> {
  const wanted = { method: "GET", path: leasePath(lease), query, writes: false } as const;
  return await api.call(wanted, checked(options, callOptions), (text) =>
    Number(jsonWith(text, "remaining_ms")["remaining_ms"]),
  );
}

export async function revokeLease(api: Api, lease: string, options: CallOptions): Promise<void> {
  NestedCalls.refuseWrite(api.server);
  // Another client may grant a lease with this id between two attempts. The idempotency key keeps a retry from revoking
  // that one.
  await revokeOnce(api, lease, api.nextKey(), checked(options, callOptions));
}

/** Revokes a lease. If a `waiter` is given, returns false if that waiter was already gone. */
export async function revokeOnce(
  api: Api,
  lease: string,
  idempotencyKey: string,
  options: CallOptions,
  waiter?: Pick<Holder, "key" | "token">,
): Promise<boolean> {
  const headers = { "idempotency-key": idempotencyKey };
  const query = waiter && { key: percent(waiter.key), token: waiter.token };
  const wanted = { method: "DELETE", path: leasePath(lease), headers, query } as const;
  const done = api.call<JsonObject>(wanted, options, (text) => jsonWith(text, "id", "revision"));
  for (const notify of api.onRelease) notify({ lease }, done);
  return (await done)["held"] !== false;
}

/** A revocation in the background keeps a program from exiting for at most this long. */
const maxRevokeMs = 2000;

export function revokeInBackground(api: Api, lease: string): Promise<boolean> {
  return revokeOnce(api, lease, api.nextKey(), { timeoutMs: maxRevokeMs });
}

function leasePath(lease: string): string {
  return `/leases/${encodeURIComponent(lease)}`;
}

export async function hold(api: Api, kind: QueueKind, name: string, given: HoldOptions & CallOptions): Promise<Held> {
  const known = ["ttlMs", "lease", "waitMs", "value", ...callOptions];
  const { lease, waitMs = 0, value = "", ...rest } = checked(given, known);
  // The default is sent too, because the server refuses a value with a field `ttl` that the query lacks.
  const { ttlMs = lease === undefined ? heldTtlMs : undefined, ...options } = rest;
  const giveUp = async (attempt: Promise<string | undefined>): Promise<void> => {
    const text = await attempt;
    if (text !== undefined) await revokeInBackground(api, holderOf(jsonWith<WaiterJson>(text)).lease);
  };
  const wanted = {
    method: "POST",
    path: `${pathOf(kind, name)}${words[kind].hold}`,
    query: { ttl: ttlMs === undefined ? undefined : `${ttlMs}ms`, lease, wait: `${waitMs}ms` },
    // The server sends comments during the wait, so it notices when this client gives up.
    headers: waitMs > 0 ? { accept: "text/event-stream" } : {},
    body: bytesOf(value),
    // oxlint-disable-next-line typescript/no-unnecessary-type-conversion -- It may be text from a variable.
    waitMs: Number(waitMs),
    // A second request with the same lease finds the waiter that the first request has created.
    repeatable: lease !== undefined,
    // If the caller aborts, the server may still grant a lease, whose id is only in the response. So that response is
    // awaited, and the lease revoked. A request that waits needs none of this, because closing its connection ends it.
    onAbandoned:
      lease !== undefined || waitMs > 0
        ? undefined
        : (attempt: Promise<string | undefined>) => void outlive(giveUp(attempt)),
  } as const;
  try {
    return await api.call(wanted, options, (text) => {
      const { value: _, ...place } = holderOf(
        waitMs > 0 ? (eventIn(text, "held") as WaiterJson) : jsonWith<WaiterJson>(text),
      );
      return { held: true, ...place };
    });
  } catch (error) {
    if (!hasCode(error, words[kind].behind)) throw error;
    return { held: false, ahead: Number(error.facts["ahead"]) };
  }
}

/** The stream has comments during the wait, and one event at its end. */
export function eventIn(text: string, name: string): unknown {
  const [event] = parseEvents(text);
  if (event?.event === name) return event.data;
  if (event !== undefined) throw lineError(event.data as JsonObject, false);
  if (!/^(:|retry:|event:|$)/.test(text)) throw unexpected(true);
  throw new RaftError("unreachable", "The connection ended.", { ambiguous: true });
}

/** Returns the new time to live. */
export async function renewWaiter(
  api: Api,
  kind: QueueKind,
  name: string,
  waiter: PlaceName,
  options: CallOptions,
): Promise<number> {
  const wanted = { method: "POST", path: `${pathOf(kind, name)}/renew`, query: waiterQuery(waiter) } as const;
  return await api.call(wanted, checked(options, callOptions), ttlIn);
}

/** Returns false if the place no longer existed, unless an attempt whose answer was lost may have removed it. */
export async function leaveQueue(
  api: Api,
  kind: QueueKind,
  name: string,
  waiter: PlaceName,
  options: CallOptions,
): Promise<boolean> {
  const { method, end } = words[kind].leave;
  const wanted = { method, path: `${pathOf(kind, name)}${end}`, query: waiterQuery(waiter) };
  try {
    const done = api.call(wanted, checked(options, callOptions), (text) => jsonWith(text, "token", "revision"));
    for (const notify of api.onRelease) notify({ ...waiter, kind, name }, done);
    await done;
    return true;
  } catch (error) {
    if (hasCode(error, words[kind].missing)) return error.ambiguous;
    throw error;
  }
}

export async function proclaim(
  api: Api,
  name: string,
  waiter: PlaceName,
  value: Bytes,
  options: CallOptions,
): Promise<void> {
  checkArguments({ value });
  const path = `${pathOf("elections", name)}/proclaim`;
  const wanted = { method: "POST", path, query: waiterQuery(waiter), body: bytesOf(value) } as const;
  await api.call(wanted, checked(options, callOptions), (text) => jsonWith(text, "token", "lease"));
}

/** Null if there is none. */
export async function holder(api: Api, kind: QueueKind, name: string, options: CallOptions): Promise<Holder | null> {
  const wanted = { method: "GET", path: pathOf(kind, name), writes: false } as const;
  const field = words[kind].first;
  return await api.call(wanted, checked(options, callOptions), (text) => {
    const first = jsonWith(text, field, "revision")[field] as WaiterJson | null;
    return first === null ? null : holderOf(first);
  });
}

export interface WaiterJson {
  readonly token: number;
  readonly lease: string;
  readonly key: string;
  readonly key_encoding?: string;
  readonly value?: string;
  readonly encoding?: string;
}

export function holderOf(waiter: WaiterJson): Holder {
  const { token, lease } = waiter;
  if (typeof token !== "number") throw new TypeError("unknown result");
  return { token, lease, key: entryOf(waiter).key, value: valueOf(waiter) ?? new Uint8Array(0) };
}

/**
 * Returns the prefix of the private keys for the permits and the `once` of a name. A token may use them if the name
 * begins with one of its prefixes.
 */
export function prefixOf(name: string | number): string {
  return textOf(companionOf(idOf(String(name)), ""));
}

export function pathOf(kind: QueueKind | "limits", name: string | number): string {
  checkName(name);
  return `/${kind}/${percent(String(name))}`;
}

export function checkName(name: string | number): void {
  checkArguments({ name });
  // A URL would resolve these to another path.
  if (/^\.{0,2}$/.test(String(name))) throw new RaftError("invalid_name", "A name must not be empty, . or ..");
}

/** For a name that is not part of a path. All callers whose id or header is missing would share the empty one. */
export function checkNamed(name: string): void {
  if (name === "") throw new RaftError("invalid_name", "The name is empty. Check the id or header that it comes from.");
}

function waiterQuery(waiter: PlaceName): Record<string, string> {
  const { token, lease } = Object(waiter) as Partial<WaiterJson>;
  if (token !== undefined) return { token: String(token) };
  if (lease !== undefined) return { lease };
  throw invalid("Pass { token } or { lease }.");
}
