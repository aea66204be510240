/** etcd's Election service. */

import type { Found } from "../../service/answers.ts";
import type { Item } from "../../model/model.ts";
import { rangeOperation } from "../../model/operations.ts";
import { observe, type Observed } from "../../service/coordination/observe.ts";
import { WaitQueue } from "../../service/coordination/wait-queue.ts";
import type { Waiter, QueueRank } from "../../service/coordination/waiter.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { type Call, header } from "../call.ts";
import type {
  campaignRequest,
  campaignResponse,
  leaderRequest,
  leaderResponse,
  proclaimRequest,
  resignRequest,
  ResponseHeader,
} from "../messages.ts";
import type { Send } from "../method.ts";
import { keyValueOf } from "../operations.ts";
import type { Received, Sent } from "../schema.ts";
import { StatusError } from "../status.ts";
import { awaitAdmission } from "./lock.ts";

interface HeaderResponse {
  readonly header: ResponseHeader;
}
type LeaderKey = NonNullable<Received<typeof resignRequest>["leader"]>;
type LeaderResponse = Sent<typeof leaderResponse>;

/** Resolves when the caller is elected. The response contains the proof of its leadership. */
export async function campaign(
  call: Call,
  request: Received<typeof campaignRequest>,
): Promise<Sent<typeof campaignResponse>> {
  const { waiter, ...acquired } = await awaitAdmission(call, request, request.value);
  const { key, token, lease } = waiter;
  return { header: header(call, acquired), leader: { name: request.name, key, rev: token, lease } };
}

/** Changes the leader's value while it leads. */
export async function proclaim(
  call: Call,
  { leader, value }: Received<typeof proclaimRequest>,
): Promise<HeaderResponse> {
  const { queue, waiter } = await findWaiter(call, requireLeaderKey(leader));
  const changed = waiter && (await queue.change(waiter, value, { idempotencyKey: `value ${crypto.randomUUID()}` }));
  if (changed?.txn.succeeded !== true) throw new StatusError("unknown", "election: not leader");
  return { header: header(call, changed) };
}

/** Also succeeds if the leader's key is already gone. */
export async function resign(call: Call, { leader }: Received<typeof resignRequest>): Promise<HeaderResponse> {
  const { queue, waiter, rank } = await findWaiter(call, requireLeaderKey(leader));
  return { header: header(call, waiter === undefined ? rank : await queue.leave(waiter)) };
}

export async function currentLeader(call: Call, { name }: Received<typeof leaderRequest>): Promise<LeaderResponse> {
  const found = await findLeader(call, new WaitQueue(call.store, name), 0);
  const kv = found.range.items[0];
  if (kv === undefined) throw new StatusError("unknown", "election: no leader");
  return { header: header(call, found), kv: keyValueOf(kv) };
}

/** Sends the current leader, each later one, and each value that they proclaim. */
export async function observeLeaders(
  call: Call,
  { name }: Received<typeof leaderRequest>,
  send: Send<LeaderResponse>,
): Promise<void> {
  const queue = new WaitQueue(call.store, name);
  // This is a function of its own, because a variable in the loop would retain the value of a leader that has left.
  const report = async ({ first, item: known, revision, position }: Observed): Promise<void> => {
    if (first === undefined) return;
    const item = known ?? (await itemOf(call, queue, first, revision));
    if (item !== undefined) await send({ header: header(call, { revision, position }), kv: keyValueOf(item) });
  };
  for await (const change of observe(queue, call.signal)) await report(change);
}

/**
 * Returns the item of the leader `waiter` as it was at `revision`. Returns undefined if that revision has been
 * compacted and the key has changed since. A later event then reports the change.
 */
async function itemOf(call: Call, queue: WaitQueue, waiter: Waiter, revision: number): Promise<Item | undefined> {
  const found = await findLeader(call, queue, revision).catch(async (error: unknown) => {
    if (!(error instanceof ApiError) || error.code !== "compacted") throw error;
    return await findLeader(call, queue, 0);
  });
  return found.range.items.find(
    ({ createRevision, modRevision }) => createRevision === waiter.token && modRevision === waiter.modRevision,
  );
}

/** The leader holds the oldest key of the election. */
function findLeader(call: Call, { span }: WaitQueue, revision: number): Promise<Found<"range">> {
  return call.store.range(rangeOperation({ ...span, limit: 1, revision, sortTarget: "create", sortOrder: "ascend" }));
}

async function findWaiter(
  call: Call,
  { name, key, rev }: LeaderKey,
): Promise<{ readonly queue: WaitQueue; readonly waiter: Waiter | undefined; readonly rank: QueueRank }> {
  const queue = new WaitQueue(call.store, name);
  const rank = await queue.named(key);
  return { queue, rank, waiter: rank.waiters.find(({ token }) => BigInt(token) === rev) };
}

function requireLeaderKey(leaderKey: LeaderKey | null): LeaderKey {
  if (leaderKey === null) throw new StatusError("unknown", '"leader" field must be provided');
  if (leaderKey.key.length === 0) throw new StatusError("unknown", "etcdserver: key is not provided");
  return leaderKey;
}
