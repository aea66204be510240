/**
 * Refuses groups that the directory does not have, unless they are created by use.
 *
 * The first call to a Durable Object creates it, so a mistyped name would create a group. A deployment can forbid that.
 * The Worker then looks each new name up in the directory before it calls a node. The isolate remembers the names that
 * it has found.
 */

import { parsePartition, type Partition, partitionMarker, partitionName } from "../../client/base/partition-name.ts";
import { listQuery } from "../model/operations.ts";
import { decodeAnswer, encodeQuery } from "../model/query-codec.ts";
import { parseJson } from "../../support/json/json.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import { mayRememberData } from "../../support/platform/known-data.ts";
import { ApiError, notUnderstood } from "../../group/base/errors.ts";
import { firstDiscoveryMs, maxDiscoveryMs } from "../../group/routing/retry-policy.ts";
import { SharedLookups } from "../../group/routing/shared-lookups.ts";
import type { NodeAnswer } from "../../group/routing/transport/node-call.ts";
import { countdown, type Reader, type Target, within } from "../../group/base/target.ts";
import { withRemedy } from "../../group/base/advice.ts";

/** Limits the memory of an isolate that serves many groups. */
const maxGroups = 10_000;
/** One lookup covers this many partitions, so that an isolate does not wait for the directory for each of them. */
const partitionsPerLookup = 64;

const encoder = new TextEncoder();

export function directoryKey(folder: "present" | "deleted" | "unfinished", group: string): Uint8Array {
  return encoder.encode(`groups/${folder}/${group}`);
}

/** The epoch in a group's `present` or `deleted` entry. Undefined if there is no such entry. */
export function epochInEntry(item: { readonly value: Uint8Array | null } | null): number | undefined {
  // Only `GroupDirectory` writes these values.
  return item?.value ? ((parseJson(item.value) as { readonly epoch?: number }).epoch ?? 0) : undefined;
}

/**
 * Looks a name up in the directory, with a linearizable read. If that read is late or fails, this also sends a stale
 * read to each node. A name never leaves the directory, so even a stale node can prove that the name is there. Only the
 * absence of a name needs a majority.
 */
async function isListed(
  cluster: Reader,
  system: Target,
  query: Uint8Array,
  isListedIn: (answer: NodeAnswer) => boolean,
): Promise<boolean> {
  const byMajority = cluster.queryQuorum(system, query).then(isListedIn);
  const ended = byMajority.catch(() => null);
  const late = Promise.withResolvers<null>();
  const timer = setTimeout(() => late.resolve(null), Math.min(firstDiscoveryMs, system.timeoutMs / 4));
  const prompt = await Promise.race([ended, late.promise]);
  clearTimeout(timer);
  if (prompt !== null) return prompt;
  const byNodes = cluster.members(system).map(async (member) => {
    const asked = { query, members: [member], consistency: "stale" as const, once: true as const };
    return isListedIn(await cluster.queryNodes(within(system, maxDiscoveryMs), asked)) || (await byMajority);
  });
  system.keepAlive?.(Promise.allSettled([ended, ...byNodes]));
  return await Promise.any([byMajority, ...byNodes]).catch(() => byMajority);
}

const byClient = new WeakMap<Reader, KnownGroups>();

export function knownGroupsOf(cluster: Reader): KnownGroups {
  return byClient.getOrInsertComputed(cluster, () => new KnownGroups(cluster));
}

class KnownGroups {
  private readonly cluster: Reader;
  /** A name never leaves the directory. The nodes of a deleted group refuse its requests themselves. */
  private readonly known = new BoundedMap<string, true>(maxGroups);
  private readonly lookups = new SharedLookups();

  constructor(cluster: Reader) {
    this.cluster = cluster;
  }

  /** Whether this isolate has seen the group in the directory. */
  has(group: string): boolean {
    return this.known.has(group);
  }

  /** Throws `group_not_found` without a call to a node of the group, because that call would create it. */
  async require(target: Target, system: (timeoutMs: number) => Target): Promise<void> {
    const { group } = target;
    if (this.known.has(group) && mayRememberData()) return;
    const partition = parsePartition(group);
    const [key = group] = partition === null ? [] : neighborsOf(partition);
    await this.lookups.run(key, target.timeoutMs, (timeoutMs) => this.lookUp(group, system(timeoutMs)));
  }

  private async lookUp(group: string, directory: Target): Promise<void> {
    const { cluster } = this;
    if (this.known.has(group) && mayRememberData()) return;
    const partition = parsePartition(group);
    const names = [group, ...(partition === null ? [] : neighborsOf(partition))];
    const keys = [...names.map((name) => directoryKey("present", name)), directoryKey("deleted", group)];
    const learn = ({ body }: NodeAnswer): boolean => {
      const answer = decodeAnswer(body);
      if (answer?.status !== "many") throw notUnderstood();
      const listed = [...names, group].filter((_, at) => (answer.items[at] ?? null) !== null);
      for (const name of listed) this.known.set(name, true);
      return listed.includes(group);
    };
    const system = countdown(directory);
    if (await isListed(cluster, system(), encodeQuery({ kind: "getMany", keys, withValues: false }), learn)) return;
    if (partition !== null) {
      const command = `raftctl group put ${partition.base} --partitions ${partition.count}`;
      const missing = `There is no group ${group}. \`${command}\` creates the missing partitions.`;
      throw new ApiError("group_not_found", (await countMismatch(cluster, system(), partition)) ?? missing);
    }
    throw new ApiError("group_not_found", withRemedy("group_not_found", `There is no group ${group}.`, group));
  }
}

function neighborsOf({ base, count, index }: Partition): string[] {
  const first = index - (index % partitionsPerLookup);
  const length = Math.min(partitionsPerLookup, count - first);
  return Array.from({ length }, (_, at) => partitionName({ base, count, index: first + at }));
}

/** Throws `invalid_group` for a partition whose name is in use with another count. Call it before the group is created. */
export async function refuseOtherCount(cluster: Reader, system: Target, group: string): Promise<void> {
  const partition = parsePartition(group);
  const mismatch = partition && (await countMismatch(cluster, system, partition));
  if (mismatch !== null) throw new ApiError("invalid_group", `${mismatch} Another number needs another name.`);
}

/**
 * Returns the message if the directory has partitions of this name, but none with this count. Releases up to 0.10.0 could
 * create several counts.
 */
async function countMismatch(cluster: Reader, system: Target, { base, count }: Partition): Promise<string | null> {
  const firstCount = async (start: string): Promise<number | undefined> => {
    const prefix = directoryKey("present", start);
    // The names of a few ordinary groups may have this prefix too.
    const query = encodeQuery(listQuery({ prefix, limit: 16, keysOnly: true }));
    const answer = decodeAnswer((await cluster.queryQuorum(system, query)).body);
    if (answer?.status !== "list") throw notUnderstood();
    const names = answer.items.map(({ key }) => start + new TextDecoder().decode(key.subarray(prefix.length)));
    return names.map(parsePartition).find((one) => one?.base === base)?.count;
  };
  const recorded = (await firstCount(base + partitionMarker)) ?? count;
  if (recorded === count || (await firstCount(`${base}${partitionMarker}${count}.`)) === count) return null;
  return `The number of partitions of ${base} is ${recorded}, not ${count}.`;
}
