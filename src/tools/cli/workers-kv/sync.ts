/**
 * Carries the changes of one side to the other by a three-way merge, which keeps the target's own changes.
 *
 * `raftctl sync-kv` moves an application from Workers KV to the store, or back, while it may write to both. Simply
 * copying again would overwrite what it has written to the target since the last run. So the state file (`state.ts`)
 * has the version of each key that both sides last shared. By default, a key is copied only if the target still has
 * that version, and it is a conflict if both sides differ from it.
 *
 * After a write, Workers KV can return an earlier version for a while. Such a read is called stale here, and does not
 * count as a change.
 */

import { splitByCount, splitBySize } from "../../../support/split.ts";
import { CliError, exitCode } from "../exit.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { cachedAfter } from "./cached.ts";
import { maxReadKeys, secondsLeft, type Side, type Version, type Write } from "./side.ts";
import type { KeyState, SyncState } from "./state.ts";

export interface Sync {
  readonly source: Side;
  readonly target: Side;
  readonly state: SyncState;
  readonly dryRun: boolean;
  /** The outcome for a key that has changed on both sides. */
  readonly onConflict: "conflict" | "kept" | "outdated";
}

/**
 * What the comparison of a key has found. `kept` has changed only in the target, and `outdated` only in the source.
 * `missing` is on neither side, and `large` does not fit into the target. `not_visible` was written to Workers KV,
 * which still returns an earlier version.
 */
type Outcome = "equal" | "missing" | "kept" | "outdated" | "conflict" | "large" | "not_visible";

export interface SyncResult {
  copied: number;
  deleted: number;
  readonly outcomes: Map<string, Outcome>;
}

type Names = Record<"source" | "target", Set<string>>;

/** The expiry times of a key and its copy can differ by the duration of a request. */
const toleranceSeconds = 5;
const maxWriteBytes = 512 * 1024;

/**
 * Copies the keys that no run has seen, so that a resumed run continues where it stopped. Then compares all keys, and carries
 * over what has changed. A key counts as equal only after it was read from both sides.
 */
export async function synchronize(sync: Sync): Promise<SyncResult> {
  const { state, dryRun } = sync;
  const result: SyncResult = { copied: 0, deleted: 0, outcomes: new Map() };
  let names = await listBoth(sync);
  refuseEmptySide(sync, names);
  refuseUnrelatedNamespace(sync, names);
  const unseen = [...names.source].filter((name) => !state.keys.has(name));
  if (!dryRun && unseen.length > 0) {
    await pass("copying", unseen, sync, result);
    names = await listBoth(sync);
  }
  await pass(
    "comparing",
    [...new Set([...names.source, ...state.keys.keys(), ...result.outcomes.keys()])],
    sync,
    result,
  );
  const written = namesWith("outdated", result);
  if (!dryRun && written.length > 0) {
    names = await listBoth(sync);
    await pass("verifying", written, { ...sync, dryRun: true }, result);
  }
  for (const name of names.target) if (!result.outcomes.has(name)) result.outcomes.set(name, "kept");
  return result;
}

export function namesWith(wanted: Outcome, { outcomes }: SyncResult): string[] {
  return [...outcomes.keys()].filter((name) => outcomes.get(name) === wanted);
}

/**
 * Throws if the source is empty, or if a side has lost all keys of the earlier runs. A side that was reset looks as if
 * the application had deleted every key, and the other side may then have the only copy.
 */
function refuseEmptySide({ source, target, state }: Sync, names: Names): void {
  const [empty, others] = names.source.size === 0 ? [source, names.target] : [target, names.source];
  if (names.source.size > 0 && names.target.size > 0) return;
  if ([...state.keys.values()].some(({ name, shared }) => others.has(name) && !isUnchanged(null, shared, empty))) {
    const hint = `Nothing was changed. To start over, delete ${state.path}.`;
    throw new CliError(`All keys of the earlier runs are missing in ${empty.name}.`, exitCode.unmet, hint);
  }
  if (empty === source) {
    throw new CliError(
      `There are no keys to copy in ${source.name}.`,
      exitCode.unmet,
      "Check the namespace and the prefix.",
    );
  }
}

/**
 * Refuses a first copy from the store to a namespace that has keys, but none in common with the store. If the user has
 * omitted the prefix, that copy would fill the namespace with all keys of the group, under wrong names.
 */
function refuseUnrelatedNamespace({ target, state, onConflict }: Sync, names: Names): void {
  if (target.name !== "Workers KV" || onConflict !== "conflict" || state.keys.size > 0) return;
  if (names.target.size === 0 || [...names.source].some((name) => names.target.has(name))) return;
  const hint = "Check the namespace, --group and --prefix. To copy anyway, add --keep-existing.";
  throw new CliError("The namespace and the store have no key in common.", exitCode.unmet, hint);
}

async function listBoth(sync: Sync): Promise<Names> {
  const names = { source: new Set<string>(), target: new Set<string>() };
  for (const side of ["target", "source"] as const) {
    const progress = new ProgressLine(`listing ${sync[side].name}`);
    for await (const name of sync[side].list()) progress.update(names[side].add(name).size);
    progress.end();
  }
  return names;
}

async function pass(task: string, names: readonly string[], sync: Sync, result: SyncResult): Promise<void> {
  const progress = new ProgressLine(task, names.length);
  for (const [at, part] of splitByCount(names, maxReadKeys).entries()) {
    await merge(part, sync, result);
    progress.update(at * maxReadKeys + part.length);
  }
  progress.end();
}

async function merge(names: readonly string[], sync: Sync, result: SyncResult): Promise<void> {
  const { source, target, state } = sync;
  const [items, found] = [await source.read(names), await target.read(names)];
  const pairs = names.map((name, at) => ({ name, item: items[at] ?? null, previous: found[at] ?? null }));
  const stale = new Set(pairs.filter((pair) => isStale(pair, sync)));
  for (const pair of pairs) result.outcomes.set(pair.name, (stale.has(pair) ? outcomeOfStale : outcomeOf)(pair, sync));
  state.record(pairs.flatMap((pair) => readBack(pair, sync) ?? []));
  if (sync.dryRun) return;
  const having = (...outcomes: (Outcome | undefined)[]): Write[] =>
    pairs.filter(({ name }) => outcomes.includes(result.outcomes.get(name)));
  const agreed = having("equal", "missing").filter(({ name, item }) => {
    const { shared, pending } = state.keys.get(name) ?? {};
    return pending !== undefined || shared?.checksum !== item?.checksum || shared?.expiration !== item?.expiration;
  });
  state.record(agreed.map(({ name, item }) => ({ name, shared: item, cached: state.cached(name) })));
  for (const writes of splitBySize(having("outdated"), maxWriteBytes, ({ item }) => item?.valueBytes ?? 0)) {
    const after = (write: Write): Pick<KeyState, "name" | "cached"> => {
      const earlier = state.cached(write.name);
      return { name: write.name, cached: target.name === "Workers KV" ? cachedAfter(write, earlier) : earlier };
    };
    state.record(
      writes.map((write) => ({
        ...after(write),
        shared: stale.has(write) ? (state.keys.get(write.name)?.shared ?? null) : write.previous,
        pending: { side: target.name, version: write.item },
      })),
    );
    const done = await target.write(writes);
    // The write may have waited minutes for the rate limit, so its time is taken again.
    state.record(done.map((write) => ({ ...after(write), shared: write.item })));
    for (const { item } of done) result[item === null ? "deleted" : "copied"] += 1;
  }
}

/** What Workers KV has returned for a key. */
function readOf({ item, previous }: Write, { source, target }: Sync): { found: Version | null; side: Side } {
  return source.name === "Workers KV" ? { found: item, side: source } : { found: previous, side: target };
}

/** Whether Workers KV has returned a version that a recent run has replaced. That is not a change of the application. */
function isStale(pair: Write, sync: Sync): boolean {
  const { found, side } = readOf(pair, sync);
  if (sync.state.cached(pair.name)?.checksums.includes(found?.checksum ?? null) !== true) return false;
  const { shared = null, pending } = sync.state.keys.get(pair.name) ?? {};
  return !isUnchanged(found, shared, side) && (pending === undefined || !isUnchanged(found, pending.version, side));
}

/** Returns the new state of a key if this read is the first to show its last write. */
function readBack(pair: Write, sync: Sync): KeyState | undefined {
  const { found, side } = readOf(pair, sync);
  const [key, cached] = [sync.state.keys.get(pair.name), sync.state.cached(pair.name)];
  if (key === undefined || key.pending !== undefined || cached === undefined || cached.isReadBack) return undefined;
  return isUnchanged(found, key.shared, side) ? { ...key, cached: { ...cached, isReadBack: true } } : undefined;
}

/**
 * The outcome for a key of which Workers KV has returned a stale version. That version is never copied to the store. If
 * the store is the source and has changed the key again, that change is still written to Workers KV.
 */
function outcomeOfStale({ name, item }: Write, { source, target, state }: Sync): Outcome {
  const { shared = null } = state.keys.get(name) ?? {};
  if (source.name === "Workers KV" || isUnchanged(item, shared, source)) return "not_visible";
  return item === null || target.fits(name, item) ? "outdated" : "large";
}

function outcomeOf({ name, item, previous }: Write, { source, target, state, onConflict }: Sync): Outcome {
  if (item === null && previous === null) return "missing";
  if (item !== null && previous !== null && isUnchanged(previous, item, target)) return "equal";
  const { shared = null, pending } = state.keys.get(name) ?? {};
  const base =
    pending?.side === target.name && isUnchanged(previous, pending.version, target) ? pending.version : shared;
  const outcome = isUnchanged(previous, base, target)
    ? "outdated"
    : isUnchanged(item, base, source)
      ? "kept"
      : onConflict;
  return outcome === "outdated" && item !== null && !target.fits(name, item) ? "large" : outcome;
}

/** Whether a side has what a write of `written` would have left there. An expiry is not a change. */
function isUnchanged(found: Version | null, written: Version | null, { minTtlSeconds }: Side): boolean {
  if (found === null) return written === null || secondsLeft(written) <= toleranceSeconds;
  if (found.checksum !== written?.checksum) return false;
  const left = (version: Version): number => Math.max(minTtlSeconds, secondsLeft(version));
  return found.expiration === written.expiration || Math.abs(left(found) - left(written)) <= toleranceSeconds;
}
