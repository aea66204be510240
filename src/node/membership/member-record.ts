/** Records the nodes that may have a group's log, outside of the nodes' own storages. */

import type { Env } from "../../env.ts";
import { internalHeader } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";
import { epochOf, memberRecord } from "../../protocol/membership.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Sql } from "../../state-machine.ts";
import type { Identity } from "../storage/storage.ts";
import { callObject } from "../transport/peer-calls.ts";

/**
 * A group that began with one voter can't do without this record. If that voter loses its storage, it is the majority of
 * an apparently new group. The record is an object of its own. It is called when the group is created, before a node
 * joins, and when a node that has joined starts.
 *
 * For any group, it names the former members that a deletion has to reach, and the nodes where a search for the leader goes on.
 */
export class MemberRecord {
  private readonly sql: Sql;

  constructor(sql: Sql) {
    this.sql = sql;
    sql.exec("CREATE TABLE IF NOT EXISTS raft_members (node_id TEXT PRIMARY KEY) WITHOUT ROWID");
    sql.exec("CREATE TABLE IF NOT EXISTS raft_member_epochs (epoch INTEGER PRIMARY KEY)");
  }

  /** The newest group of this name that has recorded nodes. */
  get epoch(): number {
    const statement = "SELECT ifnull(max(epoch), 0) AS epoch FROM raft_member_epochs";
    return this.sql.exec<{ epoch: number }>(statement).toArray()[0]?.epoch ?? 0;
  }

  /** Adds nodes of a group, and returns those that were recorded before. */
  add(ids: readonly NodeId[], epoch: number): readonly NodeId[] {
    const before = this.sql.exec<{ node_id: string }>("SELECT node_id FROM raft_members").toArray();
    if (epoch > 0) this.sql.exec("INSERT OR IGNORE INTO raft_member_epochs VALUES (?)", epoch);
    for (const id of ids) this.sql.exec("INSERT OR IGNORE INTO raft_members VALUES (?)", id);
    return before.map(({ node_id: id }) => id);
  }
}

/** Records nodes of a group, and returns those that were recorded before. Throws if the record does not respond. */
export async function recordMembers(
  env: Env,
  { group, groupId }: Pick<Identity, "group" | "groupId">,
  ids: readonly NodeId[],
): Promise<readonly NodeId[]> {
  const request = { headers: { [internalHeader.epoch]: String(epochOf(groupId)) }, body: JSON.stringify(ids) };
  const { node, path } = memberRecord;
  const response = await callObject(env.RAFT_NODE, { group, node }, path, recordTimeoutMs, request);
  const recorded = response.status === 200 ? parseJson(response.body) : null;
  if (!Array.isArray(recorded)) throw new Error(`the member record does not respond: HTTP ${response.status}`);
  // Only `MemberRecord` writes this response.
  return recorded as readonly NodeId[];
}

const recordTimeoutMs = 5000;
