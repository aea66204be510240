/** Leases, and the places in the queue of a lock or an election. */

import type { Api } from "./api.ts";
import { bytesOf } from "./bytes.ts";
import { errorOf, RaftError } from "./errors.ts";
import { parseEvents } from "./events.ts";
import type { CallOptions } from "./http.ts";
import { entryOf, type JsonObject, valueOf } from "./json.ts";
import type { Bytes, Held, Holder, HoldOptions, PlaceName } from "./types.ts";

export type PlaceKind = "locks" | "elections";

/** How the paths and codes of the two differ. */
const words = {
  locks: { hold: "", leave: { method: "DELETE", end: "" }, missing: "lock_not_held", behind: "lock_held" },
  elections: {
    hold: "/campaign",
    leave: { method: "POST", end: "/resign" },
    missing: "not_elected",
    behind: "not_elected",
  },
} as const;

export async function grantLease(
  api: Api,
  ttlMs: number,
  { id, ...options }: { readonly id?: string } & CallOptions,
): Promise<{ id: string; ttlMs: number }> {
  // The API takes no session here.
  const headers = { "idempotency-key": api.nextKey() };
  const wanted = { method: "POST", path: "/leases", query: { ttl: `${ttlMs}ms`, id }, headers } as const;
  const granted = await api.json<{ readonly id: string; readonly ttl_ms: number }>(wanted, options);
  return { id: granted.id, ttlMs: granted.ttl_ms };
}

export async function keepAlive(api: Api, lease: string, options: CallOptions): Promise<number> {
  const path = `/leases/${encodeURIComponent(lease)}/keepalive`;
  return (await api.json<{ readonly ttl_ms: number }>({ method: "POST", path }, options)).ttl_ms;
}

export async function revokeLease(api: Api, lease: string, options: CallOptions): Promise<void> {
  // Another client may grant the id between two attempts.
  const headers = { "idempotency-key": api.nextKey() };
  await api.call({ method: "DELETE", path: `/leases/${encodeURIComponent(lease)}`, headers }, options);
}

export async function hold(
  api: Api,
  kind: PlaceKind,
  name: string,
  { ttlMs, lease, waitMs = 0, value = "", ...options }: HoldOptions & CallOptions,
): Promise<Held> {
  const ttl = ttlMs === undefined ? undefined : `${ttlMs}ms`;
  try {
    const { text } = await api.call(
      {
        method: "POST",
        path: `${pathOf(kind, name)}${words[kind].hold}`,
        query: { ttl, lease, wait: `${waitMs}ms` },
        // The server sends comments meanwhile, and so notices when this client gives up.
        headers: waitMs > 0 ? { accept: "text/event-stream" } : {},
        body: bytesOf(value),
        waitMs,
        // A second request with the same lease finds the same place.
        repeatable: lease !== undefined,
      },
      options,
    );
    const { token, lease: held, ...key } = waitMs > 0 ? heldIn(text) : (JSON.parse(text) as PlaceJson);
    return { held: true, token, lease: held, key: entryOf(key).key };
  } catch (error) {
    if (!(error instanceof RaftError) || error.code !== words[kind].behind) throw error;
    return { held: false, ahead: Number(error.facts["ahead"]) };
  }
}

/** The stream of a place has one event, at its end. */
function heldIn(text: string): PlaceJson {
  const [event] = parseEvents(text);
  if (event?.event === "held") return event.data as PlaceJson;
  if (event !== undefined) throw errorOf(event.data as JsonObject);
  throw new RaftError("unreachable", "The connection ended.", { ambiguous: true });
}

/** Returns the new time to live. */
export async function renewPlace(
  api: Api,
  kind: PlaceKind,
  name: string,
  place: PlaceName,
  options: CallOptions,
): Promise<number> {
  const wanted = { method: "POST", path: `${pathOf(kind, name)}/renew`, query: placeQuery(place) } as const;
  return (await api.json<{ readonly ttl_ms: number }>(wanted, options)).ttl_ms;
}

/** Returns false if the place no longer existed. */
export async function leavePlace(
  api: Api,
  kind: PlaceKind,
  name: string,
  place: PlaceName,
  options: CallOptions,
): Promise<boolean> {
  const { method, end } = words[kind].leave;
  try {
    await api.call({ method, path: `${pathOf(kind, name)}${end}`, query: placeQuery(place) }, options);
    return true;
  } catch (error) {
    if (error instanceof RaftError && error.code === words[kind].missing) return false;
    throw error;
  }
}

export async function proclaim(
  api: Api,
  name: string,
  place: PlaceName,
  value: Bytes,
  options: CallOptions,
): Promise<void> {
  const path = `${pathOf("elections", name)}/proclaim`;
  await api.call({ method: "POST", path, query: placeQuery(place), body: bytesOf(value) }, options);
}

/** Null if there is none. */
export async function holder(api: Api, kind: PlaceKind, name: string, options: CallOptions): Promise<Holder | null> {
  const wanted = { method: "GET", path: pathOf(kind, name), writes: false } as const;
  const found = await api.json<{ readonly holder?: PlaceJson | null; readonly leader?: PlaceJson | null }>(
    wanted,
    options,
  );
  const first = found.holder ?? found.leader;
  return first ? holderOf(first) : null;
}

export interface PlaceJson {
  readonly token: number;
  readonly lease: string;
  readonly key: string;
  readonly key_encoding?: string;
  readonly value?: string;
  readonly encoding?: string;
}

export function holderOf(place: PlaceJson): Holder {
  const { token, lease } = place;
  return { token, lease, key: entryOf(place).key, value: valueOf(place) ?? new Uint8Array(0) };
}

export function pathOf(kind: PlaceKind, name: string): string {
  // These would be another path.
  if (/^\.{0,2}$/.test(name)) throw new RaftError("invalid_name", "A name must not be empty, . or ..");
  return `/${kind}/${encodeURIComponent(name)}`;
}

function placeQuery(place: PlaceName): Record<string, string> {
  return "token" in place ? { token: String(place.token) } : { lease: place.lease };
}
