/** Builds a running node over the storage of its Durable Object. */

import { type Env, readLogLimits, readMembers, readStoreLimit, readTiming } from "../env.ts";
import { epochOf } from "../protocol/membership.ts";
import type { Sql, StateMachine } from "../state-machine.ts";
import { members } from "../raft/configuration.ts";
import { defaultOptions, type RaftOptions } from "../raft/options.ts";
import { AlarmTimer, MonotonicClock } from "./alarm-timer.ts";
import { callFounder } from "./membership/founding.ts";
import { GroupMembership } from "./membership/group-membership.ts";
import { generationOf } from "./membership/identity.ts";
import { recordMembers } from "./membership/member-record.ts";
import type { MembershipStorage } from "./membership/membership-storage.ts";
import { RecoveryNotices } from "./membership/peer-probes.ts";
import type { RecoveryStorage } from "./membership/recovery-storage.ts";
import { Node } from "./node.ts";
import { pauseMsAfter, type Setback, setbacks, storeSizeOf, withRoom } from "./room/setbacks.ts";
import type { SnapshotStore } from "./snapshot/snapshot-store.ts";
import { defaultSnapshotLimits, fitLimits } from "./snapshot/snapshots.ts";
import type { SqlNodeStorage } from "./storage/sql-storage.ts";
import type { StoredNode } from "./storage/storage.ts";
import { PeerCalls } from "./transport/peer-calls.ts";

export interface RunningNode {
  readonly node: Node;
  readonly calls: PeerCalls;
  readonly notices: RecoveryNotices;
}

/** The object in which a node runs. */
export interface NodeObject {
  /** The name of the object, or its id if it has none. */
  readonly name: string;
  readonly env: Env;
  readonly storage: DurableObjectStorage;
  readonly sqlStorage: SqlNodeStorage;
  readonly membershipStorage: MembershipStorage;
  readonly recoveryStorage: RecoveryStorage;
  createStateMachine(sql: Sql): StateMachine;
  createSnapshots(sql: Sql): SnapshotStore;
  /** Whether the node with these calls still runs. */
  isRunning(calls: PeerCalls): boolean;
  /** Deletes the node's data, because its group was deleted up to this epoch. */
  deleted(epoch: number): void;
  /** Ends this instance of the object. */
  abort(reason: string): void;
}

export function startNode(opened: StoredNode, object: NodeObject): RunningNode {
  const setback = setbacks.of(object.name, Date.now());
  const running = build(opened, setback, object);
  const pauseMs = setback === null ? 0 : setback.atMs + pauseMsAfter(setback) - Date.now();
  if (setback === null || pauseMs <= 0) {
    participate(running, object);
    return running;
  }
  const { node } = running;
  const { reason, count } = setback;
  const entry = setback.entry?.index ?? node.stored.log.appliedIndex + 1;
  node.startPause({ reason, count, entry, endsAtMs: node.nowMs() + pauseMs });
  return running;
}

function build(opened: StoredNode, setback: Setback | null, object: NodeObject): RunningNode {
  const { env, name, storage, sqlStorage, recoveryStorage } = object;
  const sql = sqlStorage.counted(storage.sql);
  const snapshots = object.createSnapshots(sql);
  const deploymentBytes = readStoreLimit(env);
  const size = storeSizeOf(name, storage.sql, () =>
    Math.min(deploymentBytes, membership.settings.maxBytes ?? Infinity),
  );
  const stored = setback?.isFull === true ? withRoom(opened, sqlStorage, snapshots, setback) : opened;
  const timing = readTiming(env);
  const clock = new MonotonicClock();
  const callTimeoutMs = Math.min(Math.max(2 * timing.electionMaxMs, leastCallTimeoutMs), mostCallTimeoutMs);
  const listed = new Map(readMembers(env).map(({ id, locationHint }) => [id, locationHint]));
  const membership = new GroupMembership(object.membershipStorage, stored, {
    view: () => node.view(),
    onRetired: (retirement) => node.retired(retirement),
    onDeleted: (epoch) => object.deleted(epoch),
    invite: (id, founding) => {
      const { group, groupId } = stored.identity;
      return callFounder(env, group, id, { epoch: epochOf(groupId), founding });
    },
    listedHint: (id) => listed.get(id),
  });
  const hintOf = (id: string): string | undefined => membership.hintOf(id);
  const storeHeader = (): string => node.storeHeader;
  const calls = new PeerCalls(env.RAFT_NODE, stored, hintOf, membership.frameValidator, callTimeoutMs, storeHeader);
  const createMachine = (): StateMachine => object.createStateMachine(sql);
  const node = new Node(stored, optionsOf(name, timing), {
    storage: sqlStorage,
    replicaStorage: sqlStorage,
    snapshots,
    limits: fitLimits({ ...defaultSnapshotLimits, ...readLogLimits(env) }, size().limit),
    machine: createMachine(),
    renewMachine: createMachine,
    clock,
    timer: new AlarmTimer(storage, clock),
    random: Math.random,
    membership,
    join: async ({ id, locationHint }, request) => {
      // Record the node before the log reaches it, so that a first voter without its storage finds it. Other groups need
      // the record only for their deletion.
      const recorded = recordMembers(env, stored.identity, [id]);
      if (hasOneFounder(membership)) await recorded;
      else recorded.catch(() => undefined);
      const { untold } = recoveryStorage.read();
      const answered = await calls.join(id, locationHint, { ...request, untold });
      // Ignore late answers to a stopped node: another node may be using its storage.
      if (object.isRunning(calls)) membership.frameValidator.considerJoin(answered, id);
      return answered;
    },
    call: (to, messages) => calls.call(to, messages),
    sendPart: (to, part) => calls.sendPart(to, part),
    rulesOf: (peer) => calls.rulesOf(peer),
    storeSize: size,
    sizeOf: (peer) => calls.sizes.of(peer, Date.now()),
    endCalls: () => calls.end(),
    abort: (reason, entry) => {
      setbacks.record(name, reason, Date.now(), entry);
      object.abort(reason);
    },
    failure: () => {
      const { entry, reason = "" } = setbacks.of(name, Date.now()) ?? {};
      return entry === undefined ? null : { ...entry, reason };
    },
    rowsWritten: () => sqlStorage.rowsWritten,
  });
  calls.notes = {
    noteFor: (peer) => node.driver.replica.noteFor(peer),
    heard: (peer, note) => node.driver.receiveNote(peer, note, node.nowMs()),
  };
  if (generationOf(stored.identity.groupId) > 0) {
    recoveryStorage.saveMissing(members(membership.state.first).filter((id) => id !== stored.identity.node));
  }
  const notices = new RecoveryNotices(recoveryStorage, (peer) => calls.call(peer, []));
  return { node, calls, notices };
}

function optionsOf(name: string, timing: ReturnType<typeof readTiming>): RaftOptions {
  return {
    ...defaultOptions,
    ...timing,
    // One entry at a time shows which one fails, and keeps what was applied before it.
    get maxApplyBytes(): number {
      return setbacks.of(name, Date.now()) === null ? defaultOptions.maxApplyBytes : 0;
    },
  };
}

function participate({ node, notices }: RunningNode, { env }: NodeObject): void {
  const { membership } = node;
  const { identity } = node.stored;
  void node.probes.learnStoragesBeforeElections();
  notices.send(node.nowMs());
  // Groups that were extended by an older version have no record yet.
  const isMember = membership.state.status === "member";
  if (isMember && hasOneFounder(membership) && !membership.state.first.voters.includes(identity.node)) {
    recordMembers(env, identity, [identity.node]).catch(() => undefined);
  }
}

/** Whether the group began with a single voter, which could create it again if it lost its storage. */
function hasOneFounder({ state }: GroupMembership): boolean {
  return state.first.voters.length === 1;
}

const leastCallTimeoutMs = 1000;
const mostCallTimeoutMs = 10_000;
