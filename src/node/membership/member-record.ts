/**
 * Records the nodes that may have a group's log, outside of the nodes' own storages.
 *
 * Suppose that a group began on `n1` alone, and has since moved to other nodes. If `n1` loses its storage, its next
 * call would create an empty group of the same name. So each group has one more object, the record, which lists the
 * nodes that have joined it at any time. A founder without a log asks the recorded nodes before it begins. A voter
 * without a leader asks them too, because all its peers may have been replaced.
 *
 * The first call to an object creates it in the region of that call's location hint. Readers of the record know the
 * hint only for a node of wrangler.toml, or for an id such as `r1-weur`. So any other node is recorded only after its
 * object has responded to a call with its hint. The record can be unreachable, so a node that joins with a hint also
 * records itself in a second record in its own region.
 */

import { defaultMembers, type Env, hintById, readMembers } from "../../support/settings/env.ts";
import {
  type EmptyRequest,
  internalHeader,
  internalPath,
  type NodeStatus,
  type Refusal,
  refusalStatus,
} from "../protocol/calls.ts";
import { fieldsIn, parseJson } from "../../support/json/json.ts";
import { epochOf, memberRecord, regionalRecord } from "../protocol/membership.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { messageOf } from "../base/refusals.ts";
import type { Identity } from "../storage/storage.ts";
import { callObject } from "../transport/peer-calls.ts";
import { firstConfiguration } from "../storage/identity.ts";

/**
 * The tables of the record, in an object of its own. A founder without a log reads them, and adds itself. The leader
 * adds a node before that node joins, and the members repeat the call until it is confirmed (`MemberRecorder`).
 *
 * A group that began with one voter depends on the record: if that voter loses its storage, it is the majority of an
 * apparently new group. For any group, the record names the former members that a deletion has to reach. A recovery and
 * a search for the leader also continue at the recorded nodes.
 */
export class MemberRecord {
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec("CREATE TABLE IF NOT EXISTS raft_members (node_id TEXT PRIMARY KEY) WITHOUT ROWID");
    sql.exec("CREATE TABLE IF NOT EXISTS raft_member_epochs (epoch INTEGER PRIMARY KEY)");
    sql.exec(`CREATE TABLE IF NOT EXISTS raft_member_storages
      (epoch INTEGER, node_id TEXT, storage_id TEXT, PRIMARY KEY (epoch, node_id)) WITHOUT ROWID`);
  }

  /** The epoch of the newest group of this name that has recorded nodes. */
  get epoch(): number {
    const statement = "SELECT ifnull(max(epoch), 0) AS epoch FROM raft_member_epochs";
    return this.sql.exec<{ epoch: number }>(statement).toArray()[0]?.epoch ?? 0;
  }

  /**
   * Adds nodes of a group, and returns the nodes that were recorded before. A founder that adds itself must learn
   * whether it has existed before with another storage. So if this is the founder's first storage in this epoch, the
   * result leaves out the founder, and also the other founders of the same group.
   *
   * @param storageId only from such a founder: the id of its storage, a blank, and the id of its group
   */
  add(ids: readonly NodeId[], epoch: number, storageId: string | null): readonly NodeId[] {
    const others = (): NodeId[] => {
      const statement = `SELECT node_id FROM raft_members
        WHERE node_id NOT IN (SELECT node_id FROM raft_member_storages WHERE storage_id = ?)`;
      return Array.from(this.sql.exec<{ node_id: string }>(statement, storageId), ({ node_id: id }) => id);
    };
    const [founder] = ids;
    // If the founder's id is already recorded, it has had another storage before. That follows only in epoch 0, because
    // in a later epoch the id may be left from a deleted group.
    if (storageId !== null && founder !== undefined && (epoch > 0 || !others().includes(founder))) {
      this.sql.exec("INSERT OR IGNORE INTO raft_member_storages VALUES (?, ?, ?)", epoch, founder, storageId);
    }
    const before = others();
    if (epoch > 0) this.sql.exec("INSERT OR IGNORE INTO raft_member_epochs VALUES (?)", epoch);
    for (const id of ids) this.sql.exec("INSERT OR IGNORE INTO raft_members VALUES (?)", id);
    const groupId = storageId?.split(" ")[1];
    if (groupId === undefined || before.includes(founder ?? "")) return before;
    const statement = "SELECT node_id FROM raft_member_storages WHERE storage_id LIKE ?";
    const fellows = Array.from(this.sql.exec<{ node_id: string }>(statement, `% ${groupId}`), ({ node_id: id }) => id);
    return before.filter((id) => !fellows.includes(id));
  }
}

interface RecordOptions {
  readonly timeoutMs?: number;
  readonly region?: string;
  readonly storageId?: string;
  /** Called if the group of a founder was deleted, up to an epoch. */
  readonly onDeleted?: (epoch: number) => void;
}

/**
 * Records nodes of a group, and returns those that were recorded before. Throws if the record does not respond.
 *
 * @param region selects a `regionalRecord`
 * @param storageId see `MemberRecord.add`
 */
export async function recordMembers(
  env: Env,
  { group, groupId }: Pick<Identity, "group" | "groupId">,
  ids: readonly NodeId[],
  { timeoutMs = callTimeoutMs, region, storageId, onDeleted }: RecordOptions = {},
): Promise<readonly NodeId[]> {
  const storage = storageId !== undefined && { [internalHeader.storage]: storageId };
  const headers = { [internalHeader.epoch]: String(epochOf(groupId)), ...storage };
  const request = { headers, body: JSON.stringify(ids) };
  const node = region === undefined ? memberRecord.node : regionalRecord(region);
  const response = await callObject(
    env.RAFT_NODE,
    { group, node, hint: region },
    memberRecord.path,
    timeoutMs,
    request,
  );
  const refusal = response.status === refusalStatus ? parseJson(response.body) : null;
  const { code, epoch } = fieldsIn(refusal);
  if (code === "deleted" && typeof epoch === "number") onDeleted?.(epoch);
  const recorded = response.status === 200 ? parseJson(response.body) : null;
  if (!Array.isArray(recorded)) throw new Error(`the member record does not respond: HTTP ${response.status}`);
  // Only `MemberRecord` writes this response.
  return recorded as readonly NodeId[];
}

const callTimeoutMs = 5000;
/**
 * How long a founder without a log postpones its election for nodes that do not respond. It is twice the slowest round
 * trips that were measured on the network. The first request of a group still has time for an election after it.
 */
export const maxPostponementMs = 3500;

/**
 * Returns the status of a member that has the group's log, or null for a new group. If a node that may have the log
 * does not respond, it returns an error message. Only the single voter of a new group needs this check: any other
 * founder needs votes, and nodes that know its name by another storage refuse them.
 */
export async function findExistingGroup(env: Env, group: string, node: NodeId): Promise<NodeStatus | null | string> {
  const { voters, learners } = firstConfiguration(readMembers(env));
  if (voters.length > 1 || voters[0] !== node) return null;
  try {
    // The first group of a name has the epoch 0, and this one has no other id yet.
    const recorded = await recordMembers(env, { group, groupId: "" }, [node, ...learners]);
    const asked = recorded.filter((id) => id !== node).map((id) => askStatus(env, group, id));
    const answers = await Promise.allSettled(asked);
    const statuses = answers.flatMap((answer) => (answer.status === "fulfilled" ? (answer.value ?? []) : []));
    const holder = statuses.find(({ standing, log }) => standing === "member" && log.lastIndex > 0);
    if (holder !== undefined) return holder;
    // Rejects if any call has failed.
    await Promise.all(asked);
    return null;
  } catch (error) {
    return `This node cannot tell whether the group already exists: ${messageOf(error)}.`;
  }
}

/** Whether a group of this name has ever begun. It adds nothing to the record, and throws if that does not respond. */
export async function hasRecordedNodes(env: Env, group: string): Promise<boolean> {
  return (await recordMembers(env, { group, groupId: "" }, [])).length > 0;
}

export interface VisitOptions {
  /**
   * Whether this node has no log. Unless it was recorded with another storage, it does not wait for the other founders. In a later
   * epoch it then gives up all nodes after a while, because they may be those of a deleted group.
   */
  readonly isEmpty?: boolean;
  readonly except?: readonly NodeId[];
}

/**
 * Adds this node to the record, and calls `visit` for each recorded member that has a log, as soon as that member
 * responds. The group may have moved away from all nodes of `RAFT_MEMBERS`, and then only recorded nodes can refuse a
 * founder that returns without its storage.
 *
 * Rejects if a recorded node does not respond. If the record itself does not respond, a new group still has to begin,
 * so a node without a log asks the `likelyFounders` instead.
 */
export async function visitRecorded(
  env: Env,
  { group, groupId, node, storageId }: Identity,
  visit: (status: NodeStatus) => Promise<void>,
  { isEmpty = false, except = [] }: VisitOptions,
  onDeleted: (epoch: number) => void,
): Promise<void> {
  const options = { timeoutMs: maxPostponementMs, onDeleted, ...(isEmpty && { storageId: `${storageId} ${groupId}` }) };
  const listed = readMembers(env).map(({ id }) => id);
  const recorded = await recordMembers(env, { group, groupId }, [node], options).catch(() =>
    isEmpty ? likelyFounders(listed) : [],
  );
  const isNew = isEmpty && !recorded.includes(node);
  const givesUp = isNew && epochOf(groupId) > 0;
  const ask = async (id: NodeId): Promise<void> => {
    const status = await askStatus(env, group, id, givesUp ? maxPostponementMs : callTimeoutMs);
    if (status?.standing === "member" && status.log.lastIndex > 0) await visit(status);
  };
  // A listed node may have founded the group with another list.
  const skipped = givesUp ? listed : [node, ...except];
  const asked = recorded.filter((id) => !skipped.includes(id)).map(ask);
  await Promise.allSettled(asked);
  if (!givesUp) await Promise.all(asked);
}

/** Every project begins with the default ids. If the list has others in their place, an edit may have replaced them. */
function likelyFounders(listed: readonly NodeId[]): readonly NodeId[] {
  const usual = defaultMembers.map(({ id }) => id);
  return listed.every((id) => usual.includes(id)) ? [] : usual.filter((id) => !listed.includes(id));
}

export class DeletedNodeError extends Error {}

/** Returns null for an object without a node. */
export async function askStatus(
  env: Env,
  group: string,
  node: NodeId,
  timeoutMs = callTimeoutMs,
): Promise<NodeStatus | null> {
  const callee = { group, node, hint: hintById(env, node) };
  const { status, by, body } = await callObject(env.RAFT_NODE, callee, internalPath.status, timeoutMs);
  if (status === refusalStatus) {
    if ((parseJson(body) as Partial<Refusal> | null | undefined)?.code === "deleted") {
      throw new DeletedNodeError("it was deleted");
    }
    return null;
  }
  if (by !== node) throw new Error(`${node} does not respond`);
  // Only nodes set that header.
  return parseJson(body) as NodeStatus;
}

/**
 * Asks a former member to delete its data, and returns whether it has. The call names the node's storage, so it does not empty
 * a node that has joined again.
 *
 * @param appliedIndex an entry at which the node is not a member, and that was the newest after `status` was read
 */
export async function askToEmpty(
  env: Env,
  { group, id: node, storageId }: NodeStatus,
  appliedIndex: number,
  members: EmptyRequest["members"],
  timeoutMs = callTimeoutMs,
): Promise<boolean> {
  const body = JSON.stringify({ storageId, appliedIndex, members } satisfies EmptyRequest);
  return (await callObject(env.RAFT_NODE, { group, node }, internalPath.empty, timeoutMs, { body })).status === 200;
}

/** Wakes a group as the Worker would: by a read if this node knows the leader, and otherwise by an election. */
export function wakeThrough(env: Env, { group, id: node, leader }: NodeStatus): Promise<unknown> {
  const path = leader === null ? internalPath.status : internalPath.confirm;
  const headers = leader === null ? { [internalHeader.suspect]: "" } : {};
  return callObject(env.RAFT_NODE, { group, node }, path, callTimeoutMs, { headers });
}
