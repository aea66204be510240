/** Takes a lock or campaigns in etcd. */

import { RaftError } from "../../client/index.ts";
import { behind, type Candidacy, type Store, type Won } from "../store.ts";
import type { EtcdGateway } from "./gateway.ts";
import { decode, encode } from "./messages.ts";

interface PlaceResponse {
  /** The key of a lock. */
  readonly key?: string;
  readonly leader?: { readonly key?: string };
}

/** How long a free place takes. */
const minWaitMs = 2000;
const longestTimerMs = 2 ** 31 - 1;

export async function enter(store: Store, gateway: EtcdGateway, candidacy: Candidacy): Promise<Won> {
  const { kind, name, lease, value, waitMs, signal } = candidacy;
  if (waitMs === 0 && (await store.count({ prefix: `${name}/` })) > 0) throw behind(kind);
  const limit = waitMs > longestTimerMs ? [] : [AbortSignal.timeout(Math.ceil(Math.max(waitMs, minWaitMs)))];
  const isLock = kind === "lock";
  const wanted = { name: encode(name), lease, ...(!isLock && { value: encode(value) }) };
  const path = isLock ? "lock/lock" : "election/campaign";
  const answer = await gateway.wait<PlaceResponse>(path, wanted, AbortSignal.any([signal, ...limit]));
  if (answer === undefined) throw behind(kind);
  for await (const { key, createRevision } of store.entries({ key: decode(answer.leader?.key ?? answer.key) })) {
    return { key, token: createRevision };
  }
  throw new RaftError("lock_not_held", "The lease ended before the lock was taken.");
}
