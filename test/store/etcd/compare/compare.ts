/** Sends the same random calls to etcd and to this store, and compares the responses. */

import { type EtcdCall, CallSource } from "./random-calls.ts";
import { Random } from "../../../simulation/core/random.ts";
import { EtcdApp } from "../etcd-app.ts";
import { planStream, socketAt, type StreamPlan, streamOf, summaryOf } from "./streams.ts";
import { type Ask, type WatchCall, watched } from "./watches.ts";

type Json = Record<string, unknown>;

export interface Difference {
  readonly seed: number;
  /** The number of the call from 1 on. */
  readonly at: number;
  readonly call: EtcdCall | WatchCall | StreamPlan;
  readonly etcd: unknown;
  readonly ours: unknown;
}

/** How many calls are between two watches. */
const watchInterval = 10;

/** Returns the first difference; undefined without one. etcd must be new, because responses depend on all earlier calls. */
export async function compareWithEtcd(url: string, seed: number, calls: number): Promise<Difference | undefined> {
  const source = new CallSource(new Random(seed));
  const app = new EtcdApp();
  const servers: readonly [Ask, Ask] = [
    (path, body) => fetch(`${url}${path}`, { method: "POST", body: JSON.stringify(body) }),
    (path, body) => app.fetch(path, body),
  ];
  for (let at = 1; at <= calls; at += 1) {
    const call = at % watchInterval === 0 ? source.watch() : source.next();
    const [etcd, ours] = await Promise.all(servers.map((ask) => answer(ask, call)));
    if (JSON.stringify(etcd) !== JSON.stringify(ours)) return { seed, at, call, etcd, ours };
    source.revision = Number((etcd?.body["header"] as Json | undefined)?.["revision"] ?? source.revision);
  }
  const call = planStream(new Random(seed));
  const etcd = await summaryOf(servers[0], await socketAt(url), call);
  const ours = await summaryOf(servers[1], streamOf(app), call);
  return JSON.stringify(etcd) === JSON.stringify(ours) ? undefined : { seed, at: calls + 1, call, etcd, ours };
}

async function answer(ask: Ask, call: EtcdCall | WatchCall): Promise<{ readonly status: number; readonly body: Json }> {
  if (!("path" in call)) return { status: 200, body: sorted(await watched(ask, call)) as Json };
  const response = await ask(`/v3/${call.path}`, call.body);
  return { status: response.status, body: sorted(await response.json()) as Json };
}

/** Names of the servers, and terms. `error` repeats the message. */
const ownFields: ReadonlySet<string> = new Set(["cluster_id", "member_id", "raft_term", "error"]);

/** Puts fields in one order, and drops those that may differ. */
function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).filter(([name]) => !ownFields.has(name));
  // The keys and the leases are in no order.
  const inOrder = (name: string, field: unknown): unknown =>
    (name === "keys" || name === "leases") && Array.isArray(field)
      ? field.toSorted((one, other) => (JSON.stringify(one) < JSON.stringify(other) ? -1 : 1))
      : field;
  return Object.fromEntries(
    fields
      .toSorted(([one], [other]) => (one < other ? -1 : 1))
      .map(([name, field]) => [name, inOrder(name, name === "TTL" && field !== "-1" ? "some" : sorted(field))]),
  );
}
