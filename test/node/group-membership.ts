/** A node's membership, stored in memory. */

import { GroupMembership, type GroupMembershipHost } from "../../src/node/membership/group-membership.ts";
import { MembershipStorage, type Retirement } from "../../src/node/membership/membership-storage.ts";
import type { StoredNode } from "../../src/node/storage/storage.ts";
import { NodeSql } from "../harness/node-sql.ts";

/** The reported ends of memberships. */
export const retirements: Retirement[] = [];

/** Returns the membership of a listed node, or with `joined` of one that waits until it is added. */
export function membershipOf(
  stored: StoredNode,
  more: Partial<GroupMembershipHost> = {},
  joined = false,
): GroupMembership {
  const storage = new MembershipStorage(new NodeSql());
  storage.create(joined, stored.configuration);
  return new GroupMembership(storage, stored, {
    view: () => ({ term: 0, leads: false, leader: null, appliedIndex: 0 }),
    onRetired: (retirement) => void retirements.push(retirement),
    onDeleted: () => {},
    invite: () => Promise.resolve(),
    listedHint: () => undefined,
    ...more,
  });
}
