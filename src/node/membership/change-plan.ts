/** Plans a requested membership change, and refuses invalid or risky ones. */

import { isIdentifier } from "../../support/settings/env.ts";
import {
  type ChangeRequest,
  maxLearners,
  maxVoters,
  overrideEnding,
  type RequestedChange,
} from "../protocol/membership.ts";
import { changeConfiguration, leaveJoint } from "../../raft/configuration-change.ts";
import { type Configuration, isJoint, isMember } from "../../raft/configuration.ts";
import type { MemberChange, NodeId } from "../../raft/entry.ts";
import { majority } from "../../raft/quorum.ts";
import { refusal, type Refused } from "../base/refusals.ts";

/** The group as the leader sees it. */
export interface GroupView {
  readonly self: NodeId;
  readonly configuration: Configuration;
  /** Whether the leader has heard from the node recently. */
  inContact(id: NodeId): boolean;
  /** Whether the node has nearly all of the log. */
  caughtUp(id: NodeId): boolean;
}

export interface Newcomer {
  readonly id: NodeId;
  readonly locationHint?: string;
}

export interface ChangePlan {
  readonly changes: readonly MemberChange[];
  /** Nodes that must be created before the change. */
  readonly newcomers: readonly Newcomer[];
  /** The voters after the change. */
  readonly voters: readonly NodeId[];
}

/** Returns the plan, or a refusal with its reason. The refusal says if `force` overrides it. */
export function planChange({ changes, force }: ChangeRequest, view: GroupView): ChangePlan | Refused {
  const validationError =
    requestError(changes) ?? changes.map((change) => changeError(change, force, view)).find(Boolean);
  if (validationError !== undefined) return validationError;
  const memberChanges = changes.map(memberChangeOf);
  const before = view.configuration;
  const outcome = changeConfiguration(before, { changes: memberChanges, transition: "auto" });
  if (!outcome.changed) {
    return outcome.reason === "no_voters"
      ? refusal("no_voters", "The change would leave the group without voters.")
      : refusal("joint_change", "An earlier change of several members is still in progress. Try again.");
  }
  // If the change begins a joint configuration, the checks below apply to the final configuration that follows it.
  const left = isJoint(outcome.configuration) ? changeConfiguration(outcome.configuration, leaveJoint) : outcome;
  const after = left.changed ? left.configuration : outcome.configuration;
  const newcomers = changes.flatMap((change) => {
    if (change.action !== "add") return [];
    const { id, locationHint } = change;
    return [locationHint === undefined ? { id } : { id, locationHint }];
  });
  const unwise = sizeError(after) ?? (force ? undefined : availabilityError(before, after, newcomers, view));
  return unwise ?? { changes: memberChanges, newcomers, voters: after.voters };
}

/** Checks a request without regard to the group. */
function requestError(changes: readonly RequestedChange[]): Refused | undefined {
  if (changes.length === 0) return refusal("invalid_change", "The request changes nothing.");
  const ids = changes.map(({ id }) => id);
  if (!ids.every(isIdentifier)) {
    return refusal(
      "invalid_change",
      'A node id is 1 to 64 of letters, digits, "_", "." and "-", and starts with a letter or digit.',
    );
  }
  if (new Set(ids).size === ids.length) return undefined;
  return refusal(
    "invalid_change",
    "The request names a node twice. To replace a node's storage, remove the node first.",
  );
}

/** Checks one change against the group's configuration. */
function changeError(change: RequestedChange, force: boolean, view: GroupView): Refused | undefined {
  const { configuration } = view;
  const { id, action } = change;
  const belongs = isMember(configuration, id);
  if (action === "add") {
    return belongs ? refusal("member_exists", `${id} is already a member. Promote or demote it.`) : undefined;
  }
  if (!belongs) return refusal("unknown_node", `${id} is not a member of this group.`);
  const votes = configuration.voters.includes(id);
  if (action === "promote" && votes) return refusal("role_unchanged", `${id} is already a voter.`);
  if (action === "demote" && !votes) return refusal("role_unchanged", `${id} is already a learner.`);
  if (action !== "promote" || force || view.caughtUp(id)) return undefined;
  return refusal("not_caught_up", `${id} is too far behind in the log.${overrideEnding("not_caught_up")}`);
}

function memberChangeOf(change: RequestedChange): MemberChange {
  const { id } = change;
  if (change.action !== "add") return { type: changeTypes[change.action], id };
  return { type: change.promote ? "addPromotable" : change.role === "voter" ? "addVoter" : "addLearner", id };
}

const changeTypes = { remove: "remove", promote: "addVoter", demote: "addLearner" } as const;

function sizeError({ voters, learners, promoting }: Configuration): Refused | undefined {
  if (voters.length + promoting.length > maxVoters) {
    return refusal("too_many_members", `A group can have at most ${maxVoters} voters.`);
  }
  if (learners.length <= maxLearners) return undefined;
  return refusal("too_many_members", `A group can have at most ${maxLearners} learners.`);
}

function availabilityError(
  before: Configuration,
  after: Configuration,
  newcomers: readonly Newcomer[],
  view: GroupView,
): Refused | undefined {
  if (becomesPair(before, after)) {
    return refusal(
      "two_voters",
      "Two voters tolerate no failure: the group stops when either one fails, so a single voter is safer. " +
        `To replace a node, add and remove in one change.${overrideEnding("two_voters")}`,
    );
  }
  const answers = (id: NodeId): boolean =>
    id === view.self || view.inContact(id) || newcomers.some((newcomer) => newcomer.id === id);
  const needed = majority(after.voters.length);
  const silent = after.voters.filter((id) => !answers(id));
  if (after.voters.length - silent.length >= needed) return undefined;
  const need = `The group would need ${needed} of the voters ${after.voters.join(", ")}`;
  const cause = `${need}, and the leader has no contact with ${silent.join(", ")}.`;
  return refusal("quorum_at_risk", cause + overrideEnding("quorum_at_risk"));
}

/** Whether the group gets two voters, now or when its promotable learners are promoted. */
function becomesPair(before: Configuration, after: Configuration): boolean {
  const grown = ({ voters, promoting }: Configuration): number => voters.length + promoting.length;
  if (after.voters.length === 2 && before.voters.join() !== after.voters.join()) return true;
  return grown(after) === 2 && grown(before) !== 2;
}
