/**
 * Makes a group of one surviving node when a majority of the voters is gone for good.
 *
 * Raft can neither elect a leader nor change its members without a majority. So an operator can force a recovery, which
 * rewrites the storage of one stopped node, the survivor, outside of the protocol. Committed writes can be lost by
 * that.
 */

import { fieldsIn } from "../../support/json/json.ts";
import { isStorageFull } from "../capacity/crash-history.ts";
import { messageOf } from "../base/refusals.ts";
import { numbersPerMs, recoveryConfirmation, type RecoverAnswer } from "../protocol/membership.ts";
import { type Configuration, isJoint, members, simpleConfiguration, wholeGroup } from "../../raft/configuration.ts";
import type { HostedMachine } from "../contract/internal.ts";
import { type EntryId, isAmong } from "../base/skips.ts";
import { commandOf, mayHaveResult } from "../turn/applier.ts";
import type { ApplySteps, Failures } from "../turn/failures.ts";
import type { SnapshotStore } from "../snapshot/snapshot-store.ts";
import type { SqlNodeStorage } from "../storage/sql-storage.ts";
import type { Identity } from "../storage/storage.ts";
import { encodeAttributes, groupAttributesWith, settingsOf } from "../storage/attributes.ts";
import { recoveredGroupId } from "../storage/identity.ts";
import type { MembershipStorage, StoredRecovery } from "./membership-storage.ts";

export interface Survivor {
  readonly storage: SqlNodeStorage;
  readonly membership: MembershipStorage;
  readonly snapshots: SnapshotStore;
  /** The state machine, with the state as of the last applied entry. */
  readonly machine: HostedMachine;
  readonly failures?: Failures | undefined;
  /** Called before the state machine applies an entry, and with null after it. */
  readonly applying?: (entry: EntryId | null) => void;
}

export interface SurvivorPosition {
  readonly identity: Identity;
  readonly configuration: Configuration;
  /** The region of this node, if it is known. */
  readonly locationHint?: string | undefined;
  readonly term: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  /** The time stamp of the last entry. */
  readonly timeMs: number;
  /** The time of the system's clock. */
  readonly systemMs: number;
  /** The export that has just replaced the node's state. */
  readonly exportId?: string;
}

/**
 * The new log begins at an index that is taken from the clock. If the clock is too far behind for that, it begins this
 * many indexes after the old one.
 */
const skippedIndexes = 100_000_000_000;
/** How much of the log is applied at a time. */
const maxApplyBytes = 8 * 1024 * 1024;

/**
 * Makes a group of one surviving node. Use it if a majority of the voters is gone for good, on the survivor with the
 * longest log:
 *
 * - All entries of its log now count as committed, although some may not have been. Entries that the lost majority had
 *   committed without this node are lost.
 * - The group gets another identity. Frames of the former group are refused; their senders learn of the recovery and
 *   stop participating.
 * - Other survivors are not included. Add them like new nodes, by name, with `force` because they have data of the
 *   former group. This node's state then replaces that data.
 *
 * The log ends here, and a new one begins after the state. The state machine changes its counters outside the log, so
 * no node may reach this state by the former entries: every node that joins later receives a snapshot. Membership
 * changes that were not in force are dropped. Must run in a transaction.
 */
export function recover(survivor: Survivor, now: SurvivorPosition, recorded: readonly string[] = []): RecoverAnswer {
  const { storage, membership, snapshots } = survivor;
  const { identity, lastIndex, appliedIndex, timeMs } = now;
  const { node, storageId } = identity;
  const groupId = recoveredGroupId(identity.groupId, Math.random, now.systemMs);
  const answer = { node, groupId, lastIndex, newlyCommitted: lastIndex - appliedIndex };
  // Clients hold log indexes, and session ids contain them. So the new log must not reuse the index of a lost entry, or
  // an index of a group that was recovered earlier from another survivor.
  const present = now.systemMs * numbersPerMs;
  const index = present > lastIndex ? present : lastIndex + skippedIndexes;
  survivor.machine.recovering?.();
  const { machine, last } = applyUncommitted(survivor, appliedIndex, lastIndex);
  try {
    machine.recovered?.(index);
  } catch (error) {
    // If the storage is full, the last applied command has taken the remaining space. It is reported as the failed
    // entry, so that an operator can skip it.
    if (isStorageFull(messageOf(error))) survivor.applying?.(last);
    throw error;
  }
  // The outgoing and the incoming snapshot belong to the former log.
  snapshots.closeCut();
  snapshots.discardStaging();
  const term = now.term + 1;
  const isRestore = now.exportId !== undefined;
  const { [wholeGroup]: before } = now.configuration.attributes;
  const settings = isRestore ? groupAttributesWith(now.configuration, undefined, { restoredMs: now.systemMs }) : before;
  const { locationHint } = now;
  const attributes = {
    ...(settings !== undefined && { [wholeGroup]: settings }),
    [node]: encodeAttributes({ storageId, ...(locationHint !== undefined && { locationHint }) }),
  };
  const configuration = { ...simpleConfiguration([node]), attributes };
  storage.restore({ index, term, timeMs, configuration });
  storage.saveHardState({ term, vote: null });
  storage.saveGroupId(groupId);
  storage.saveQuiescent(false);
  membership.forgetPeers();
  // This node may have missed changes of the members.
  const former = [...members(now.configuration), ...recorded].filter((id) => id !== node);
  const untold = [...new Set([...former, ...membership.recovery().untold])];
  const returning = isRestore ? membership.recovery().returning : undefined;
  const awaitsMembers = (returning?.length ?? 0) > 1;
  const restored = now.exportId !== undefined && { restored: { exportId: now.exportId, index, awaitsMembers } };
  membership.saveRecovery({ made: { formerId: identity.groupId, answer, ...restored }, untold, returning });
  return answer;
}

/**
 * Called with each configuration. Ends a restore once its node has peers again, and none waits for its vote.
 *
 * @param isStaged whether another restore has staged its export, and so needs the list of returning members
 */
export function noteReturnedMembers(
  membership: MembershipStorage,
  configuration: Configuration,
  isStaged: () => boolean,
): void {
  const isSettled =
    members(configuration).length > 1 && configuration.promoting.length === 0 && !isJoint(configuration);
  if (!isSettled || settingsOf(configuration).marks?.restoredMs === undefined) return;
  const recovery = membership.recovery();
  const { made } = recovery;
  if (made?.restored?.awaitsMembers !== true) return;
  const restored = { ...made.restored, awaitsMembers: false };
  membership.saveRecovery({ ...recovery, made: { ...made, restored }, ...(!isStaged() && { returning: undefined }) });
}

/**
 * Returns the answer of an earlier recovery if the request repeats it, because the first answer was lost or the call
 * arrived twice. Returns null for a new recovery. A node that is the only member of its group has nothing to recover.
 *
 * @param named the group that the request wants to recover
 */
export function repeatedAnswer(
  named: unknown,
  configuration: Configuration,
  { groupId }: Identity,
  { made }: StoredRecovery,
): RecoverAnswer | null {
  if (made?.answer.groupId !== groupId) return null;
  const isAlone = members(configuration).length === 1;
  return isAlone || named === made.formerId ? made.answer : null;
}

/**
 * Applies the commands that were not known to be committed. They may have been answered, and later ones may depend on
 * these answers. So each meets the same state, by the same rules, as at any other node. They are applied one at a
 * time, so that an operator can skip one that stops the node. Returns the last one, and the state machine after it.
 */
function applyUncommitted(
  { storage, machine: initial, failures, applying }: Survivor,
  appliedIndex: number,
  lastIndex: number,
): { readonly machine: HostedMachine; readonly last: EntryId | null } {
  let machine = initial;
  let last: EntryId | null = null;
  const steps: ApplySteps<unknown> = {
    apply: (entries) => machine.apply(entries.map(commandOf), () => {}),
    keep: () => {},
    renewed: (next) => {
      machine = next;
      machine.recovering?.();
    },
    blame: () => {},
    failed: (entry, error) => {
      if (mayHaveResult(machine, entry, storage.replica.predicts === true)) throw error;
    },
  };
  for (let first = appliedIndex + 1; first <= lastIndex;) {
    const entries = storage.entries(first, lastIndex, maxApplyBytes);
    for (const entry of entries) {
      if (entry.kind !== "command" || isAmong(entry, storage.replica.skips)) continue;
      last = { index: entry.index, term: entry.term };
      applying?.(last);
      if (failures === undefined) steps.apply([entry]);
      else failures.attempt([entry], steps);
      applying?.(null);
    }
    first += entries.length;
  }
  return { machine, last };
}

/** Whether the request confirms the recovery of this node. */
export function isConfirmed(request: unknown, node: string): boolean {
  const { node: named, confirm } = fieldsIn(request);
  return named === node && confirm === recoveryConfirmation;
}
