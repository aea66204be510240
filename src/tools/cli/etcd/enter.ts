/**
 * Acquires a lock, or the leadership of an election, over etcd's API.
 *
 * Each candidate has a key in a queue, and the oldest key wins. etcd's API keeps the queue of `job` below `job/`, and
 * durable-raft's HTTP API keeps it below `locks/job/`. If the server is durable-raft, a holder of only one of them
 * would not exclude the clients of the other API. So `EtcdStore` then enters both queues, and refuses if the name or the
 * user's rights rule that out.
 */

import { RaftError } from "../../../client/index.ts";
import { CliError, exitCode } from "../exit.ts";
import { behind, type Candidacy, type Store, type Won } from "../store.ts";
import type { EtcdGateway } from "./gateway.ts";
import { decode, encode } from "./messages.ts";

interface HeldResponse {
  /** The key of a lock. */
  readonly key?: string;
  readonly leader?: { readonly key?: string };
}

/** The shortest wait for a response, even with `--wait 0`. Acquiring a free lock takes time too. */
const minWaitMs = 2000;
const maxTimerMs = 2 ** 31 - 1;
/** The HTTP API has no lock with a longer name. */
const maxNameBytes = 256;

/** Waits until the candidate is first in the queue of its name, or in both queues if it has entered two. */
export async function enter(store: Store, gateway: EtcdGateway, candidacy: Candidacy): Promise<Won> {
  const { kind, name, lease, value, waitMs, signal } = candidacy;
  const queues = (await gateway.isDurableRaft()) ? await enterBoth(store, candidacy) : [name];
  if (queues.length === 1 && waitMs === 0 && (await store.count({ prefix: `${name}/` })) > 0) throw behind(kind);
  const limit = waitMs > maxTimerMs ? [] : [AbortSignal.timeout(Math.ceil(Math.max(waitMs, minWaitMs)))];
  const path = kind === "lock" ? "lock/lock" : "election/campaign";
  const keys: Uint8Array[] = [];
  for (const queue of queues) {
    const wanted = { name: encode(queue), lease, ...(kind !== "lock" && { value: encode(value) }) };
    const reply = await gateway.wait<HeldResponse>(path, wanted, AbortSignal.any([signal, ...limit]));
    if (reply === undefined) throw behind(kind);
    keys.push(decode(reply.leader?.key ?? reply.key));
  }
  const { results } = await store.txn({ success: keys.map((key) => ({ get: { key, keysOnly: true } })) });
  const entries = results.flatMap((result) => result.entries);
  const token = entries[0]?.createRevision;
  if (token === undefined || entries.filter(({ createRevision }) => createRevision === token).length < keys.length) {
    throw new RaftError("lock_not_held", "The lease expired or the key was deleted before the lock was acquired.");
  }
  return { token, keys: entries.map(({ key }) => key) };
}

/**
 * Puts the candidate's key into both queues, where etcd's `lock` or `campaign` call then finds it, and returns the
 * names of the queues. If only etcd's queue can be used, it needs `isEtcdOnly`. One revision creates both keys, so
 * all waiters have the same order in both queues. That prevents deadlocks, and keeps the fencing tokens increasing.
 */
async function enterBoth(store: Store, candidacy: Candidacy): Promise<string[]> {
  const { kind, name, lease, value, waitMs } = candidacy;
  if (name === "" || Buffer.byteLength(name) > maxNameBytes) return [name];
  const shared = `${kind}s/${name.replaceAll("%", "%25").replaceAll("/", "%2F")}`;
  const alone = (reason: string): string[] => {
    if (candidacy.isEtcdOnly) return [name];
    const cause = `This ${kind} would not exclude clients of the HTTP API, or raftctl with a token: ${reason}.`;
    throw new CliError(cause, exitCode.usage, "If all clients that compete for it use etcd's API, add --etcd-only.");
  };
  if (shared.startsWith(`${name}/`)) return alone(`their keys begin with ${name}/`);
  const queues = [name, shared];
  const success = queues.map((queue) => {
    return { put: { key: `${queue}/${BigInt(lease).toString(16)}`, value: kind === "lock" ? "" : value, lease } };
  });
  const areEmpty = queues.map((queue) => ({ prefix: `${queue}/`, exists: false }));
  try {
    if ((await store.txn({ if: waitMs === 0 ? areEmpty : [], success })).succeeded) return queues;
  } catch (error) {
    if (!(error instanceof RaftError) || error.code !== "forbidden") throw error;
    return alone(`the user needs the right to read and write ${queues.join("/ and ")}/`);
  }
  throw behind(kind);
}
