/** The context of one call of etcd's API, and the response header with its numeric ids. */

import type { Authorizer } from "../http/auth/auth.ts";
import type { ClusterClient } from "../../group/client/cluster-client.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import type { StoreClient } from "../service/store.ts";
import type { Target } from "../../group/base/target.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import type { ResponseHeader } from "./messages.ts";

export interface Call {
  readonly cluster: ClusterClient;
  readonly authorizer: Authorizer;
  readonly store: StoreClient;
  readonly target: Target;
  /** The address of this Worker as the client called it, up to `/v3/`. */
  readonly url: string;
  /** Aborted when the client disconnects, if the platform reports it. */
  readonly signal: AbortSignal;
  /** The maximum pause between messages of a stream. Some platforms notice a disconnect only at the next write. */
  readonly maxSilenceMs?: number;
  /** Keeps work alive after the response. */
  background(this: void, work: Promise<unknown>): void;
}

/** The header of a response that was given at `position`. */
export function header(
  call: Call,
  answer: { readonly position: Position; readonly revision?: number },
): ResponseHeader {
  return headerOf(call.target.group, answer.position, answer.revision);
}

export interface HeaderResponse {
  readonly header: ResponseHeader;
}

/** The response of methods without a result. */
export async function onlyHeader(call: Call): Promise<HeaderResponse> {
  return { header: header(call, await call.store.query("status", { kind: "status" })) };
}

const offsetBasis = 0xcbf2_9ce4_8422_2325n;
const prime = 0x0000_0100_0000_01b3n;
/** Ids have 53 bits, because clients in languages without 64-bit integers read them too. */
const droppedBits = 11n;
const encoder = new TextEncoder();

/**
 * Returns the id of the cluster. It is never 0, which means "no cluster" in etcd. As in etcd, a restore changes the id,
 * because Patroni refuses a cluster whose term has decreased under the same id.
 */
function clusterIdOf(group: string, { restored }: Position): string {
  return digest(restored === undefined ? group : `${group} ${restored}`);
}

/** Never 0. Derived from the names alone, so every node and Worker computes the same id. */
export function memberIdOf(group: string, node: string): string {
  return digest(`${group}/${node}`);
}

/** Leave `revision` out where etcd sends none. */
function headerOf(group: string, position: Position, revision?: number): ResponseHeader {
  return {
    cluster_id: clusterIdOf(group, position),
    member_id: memberIdOf(group, position.node),
    revision,
    raft_term: position.term,
  };
}

/**
 * Caches the results of `digest`, because each response needs those of the same few names. The bound limits the memory
 * of an isolate that serves many groups.
 */
const digests = new BoundedMap<string, string>(10_000);

/** The upper 53 bits of FNV-1a with 64 bits (draft-eastlake-fnv). */
function digest(text: string): string {
  return digests.ensure(text, () => {
    let hash = offsetBasis;
    for (const byte of encoder.encode(text)) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * prime);
    return String(hash >> droppedBits || 1n);
  });
}
