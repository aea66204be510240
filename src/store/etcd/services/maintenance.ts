/**
 * etcd's Maintenance service.
 *
 * A group is presented as an etcd cluster, with each node as a member. A snapshot is not etcd's database file: it has
 * all keys at one revision as lines of JSON.
 */

import { type Found, foundIn } from "../../service/answers.ts";
import { internalPath } from "../../../node/protocol/calls.ts";
import { encodeQuery } from "../../model/query-codec.ts";
import type { NodeQuery } from "../../../group/client/cluster-client.ts";
import { reportGroup } from "../../../group/administration/node-status.ts";
import { type Call, header, memberIdOf } from "../call.ts";
import {
  type alarmRequest,
  type alarmResponse,
  type hashRequest,
  type hashResponse,
  keyValue,
  type moveLeaderRequest,
  type snapshotResponse,
  type statusResponse,
} from "../messages.ts";
import { toCount, keyValueOf } from "../operations.ts";
import type { Received, Sent } from "../schema.ts";
import { StatusError, unimplemented } from "../status.ts";
import { findMember, newestStatus } from "./cluster.ts";
import type { Item } from "../../model/model.ts";
import { allKeys, rangeOperation } from "../../model/operations.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { outOfMemory } from "../../http/body/request-memory.ts";
import { maxResponseBytes } from "../../model/limits.ts";
import { type Share, withShare } from "../../../support/memory/memory.ts";
import { splitBySize } from "../../../support/split.ts";
import { Deadline } from "../../../support/time/time.ts";
import { writeMessage } from "../message-json.ts";
import type { Send } from "../method.ts";

/**
 * Returns the status of the node with the newest state. It works without a leader, because operators ask for the status
 * when the group has lost its leader.
 */
export async function status(call: Call): Promise<Sent<typeof statusResponse>> {
  const [report, near] = await Promise.all([newestStatus(call), storeStatus(call)]);
  const { leader, term, log, members, id, store } = report.status;
  const reporting = { members: members.filter((member) => member.id === id), once: true };
  const isBehind = Number(near.position.index) < log.appliedIndex;
  const found = isBehind ? await storeStatus(call, reporting).catch(() => near) : near;
  const dbSize = store.bytes;
  return {
    header: header(call, { position: report.position, revision: found.revision }),
    version: etcdVersion,
    dbSize,
    leader: leader === null ? undefined : memberIdOf(call.target.group, leader),
    raftIndex: log.commitIndex,
    raftTerm: term,
    raftAppliedIndex: log.appliedIndex,
    errors: [
      ...(leader === null ? ["etcdserver: no leader"] : []),
      ...(store.isFull ? ["etcdserver: mvcc: database space exceeded"] : []),
    ],
    // Free pages are not counted.
    dbSizeInUse: dbSize,
    dbSizeQuota: store.limit,
    isLearner: members.some((member) => member.id === id && member.role === "learner"),
  };
}

/** Lists the nodes whose storage is full. The alarm ends by itself when space is free, so deactivating it is not needed. */
export async function alarm(call: Call, request: Received<typeof alarmRequest>): Promise<Sent<typeof alarmResponse>> {
  if (request.action === "ACTIVATE") throw unimplemented("only the nodes can raise alarms");
  if (request.action === "DEACTIVATE" || request.alarm === "CORRUPT") return {};
  const { nodes, newest } = await reportGroup(call.cluster, call.target);
  const full = nodes.filter(({ report }) => "status" in report && report.status.store.isFull);
  if (newest === undefined || full.length === 0) return {};
  const alarms = full.map(
    ({ member }) => ({ memberID: memberIdOf(call.target.group, member.id), alarm: "NOSPACE" }) as const,
  );
  return { header: header(call, { position: newest.position }), alarms };
}

export async function hash(call: Call, request: Received<typeof hashRequest>): Promise<Sent<typeof hashResponse>> {
  const revision = toCount(request.revision);
  const found = await call.store.query("hash", { kind: "hash", revision });
  return {
    header: header(call, found),
    hash: found.hash,
    compact_revision: found.compactRevision,
    hash_revision: revision === 0 ? found.revision : revision,
  };
}

export async function transferLeadership(
  call: Call,
  { targetID }: Received<typeof moveLeaderRequest>,
): Promise<Record<string, never>> {
  const { cluster, target } = call;
  const { status: known } = await cluster.leaderStatus(target);
  const member = findMember(call, known, targetID);
  if (member === undefined) throw new StatusError("failedPrecondition", "etcdserver: bad leader transferee");
  await cluster.administer(target, internalPath.transfer, { to: member.id });
  return {};
}

/** Queries the store's status, and returns the answer of the first node that responds. */
async function storeStatus({ cluster, target }: Call, nodes: Partial<NodeQuery> = {}): Promise<Found<"status">> {
  const query = encodeQuery({ kind: "status" });
  return foundIn("status", await cluster.queryNodes(target, { ...nodes, query, consistency: "stale" }));
}

/**
 * The size that a page of a snapshot aims for. After a larger page the next one has half as many keys, and after a much
 * smaller one twice as many.
 */
const goodPageBytes = 1024 * 1024;
const maxPageKeys = 1000;
/** How long a client may take for one message while other snapshots wait. */
const maxMessageMs = 30_000;
const encoder = new TextEncoder();

/**
 * Streams all keys at one revision. If that revision is compacted meanwhile, the stream ends with an error, and the
 * snapshot is incomplete.
 */
export async function snapshot(call: Call, _: unknown, send: Send<Sent<typeof snapshotResponse>>): Promise<void> {
  let wait: { readonly deadline: Deadline; readonly reject: (error: Error) => void } | undefined;
  const onRenewal = (share: Share): void => {
    if (share.isWanted && wait !== undefined && wait.deadline.remainingMs <= 0) wait.reject(outOfMemory());
  };
  const sendInTime: typeof send = (message) =>
    new Promise((resolve, reject) => {
      wait = { deadline: new Deadline(maxMessageMs), reject };
      send(message).then(resolve, reject);
    });
  const refused = () => Promise.reject(outOfMemory());
  const demand = { bytes: maxResponseBytes, waitMs: call.target.timeoutMs, refused, onRenewal };
  await withShare("exports", demand, () => sendPages(call, sendInTime));
}

async function sendPages(call: Call, send: Send<Sent<typeof snapshotResponse>>): Promise<void> {
  let from = allKeys.key;
  let limit = 16;
  let revision = 0;
  for (;;) {
    const page = await readPage(call, from, revision, limit);
    const { items, count, more } = page.range;
    revision ||= page.revision;
    const parts = splitBySize(items, goodPageBytes, ({ key, valueBytes }) => key.length + valueBytes);
    let [bytes, left] = [0, count];
    for (const part of items.length === 0 ? [items] : parts) {
      const blob = linesOf(part);
      [bytes, left] = [bytes + blob.length, left - part.length];
      // An estimate, except for 0 at the end.
      const remaining = Math.ceil((blob.length / Math.max(1, part.length)) * left);
      await send({ header: header(call, { ...page, revision }), remaining_bytes: remaining, blob });
    }
    const last = items.at(-1);
    if (!more || last === undefined || call.signal.aborted) return;
    from = keyAfter(last.key);
    limit = nextLimit(items.length, bytes);
  }
}

/** Reads up to `limit` keys, and fewer if the response would be too large. */
async function readPage(call: Call, from: Uint8Array, revision: number, limit: number): Promise<Found<"range">> {
  for (let keys = limit; ; keys = Math.ceil(keys / 2)) {
    try {
      return await call.store.range(rangeOperation({ key: from, rangeEnd: allKeys.rangeEnd, limit: keys, revision }));
    } catch (error) {
      if (!(error instanceof ApiError && error.code === "answer_too_large") || keys === 1) throw error;
    }
  }
}

function linesOf(items: readonly Item[]): Uint8Array {
  return encoder.encode(items.map((item) => `${writeMessage(keyValue, keyValueOf(item))}\n`).join(""));
}

function nextLimit(keys: number, bytes: number): number {
  if (bytes > goodPageBytes) return Math.max(1, Math.floor(keys / 2));
  return bytes < goodPageBytes / 4 ? Math.min(maxPageKeys, keys * 2) : keys;
}

function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1);
  next.set(key);
  return next;
}

/**
 * Clients choose paths, formats and features by this version. Kubernetes relies on progress requests from 3.5.13 on. 3.6
 * has another format of errors, and cancels a watch from a negative revision.
 */
export const etcdVersion = "3.5.30";
export const etcdClusterVersion = "3.5.0";
