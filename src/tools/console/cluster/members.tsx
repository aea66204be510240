/** Confirms a change of members, and shows its effect on fault tolerance. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { hasCode } from "../../../client/base/errors.ts";
import type { GroupState } from "../../../client/index.ts";
import { findSuccessor } from "../../shared/node-changes.ts";
import { repairWarning } from "../../shared/repair-warning.ts";
import { plural } from "../../../support/format.ts";
import { Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import type { Work } from "../work.ts";
import { nextNodeName, regionWarning, replaceNode, successorOf } from "./replacement.ts";
import { spareOf } from "./status.ts";

export type MemberAction =
  | { readonly kind: "add" }
  | { readonly kind: "transfer" | "replace" | "remove" | "promote" | "demote"; readonly id: string };

interface Options {
  readonly session: Session;
  readonly state: GroupState;
  readonly action: MemberAction;
  readonly done: () => void;
  readonly close: () => void;
}

const regionNames = [
  ...(["wnam", "enam", "sam", "weur", "eeur", "apac"] as const),
  ...(["apac-ne", "apac-se", "oc", "afr", "me"] as const),
];

export function MemberDialog({ session, state, action, done, close }: Options): VNode | null {
  const isNew = action.kind === "add" || action.kind === "replace";
  const old = action.kind === "replace" ? state.nodes.find((node) => node.id === action.id) : undefined;
  // The suggested name must not change when the new node joins.
  const [nodesAtStart] = useState(state.nodes);
  const [typedId, setTypedId] = useState<string>();
  const begun = old && findSuccessor(nodesAtStart, old.id);
  const [region, setRegion] = useState((begun ?? old)?.location_hint ?? "");
  const id =
    typedId ??
    (action.kind === "replace" ? successorOf({ old: action.id, region }).id : nextNodeName(nodesAtStart, region));
  const warning = old === undefined ? null : regionWarning(nodesAtStart, { old: old.id, region });
  const [ofRepair, setOfRepair] = useState<string | null>(null);
  useEffect(() => {
    if (action.kind !== "add" && action.kind !== "remove") return;
    void repairWarning(session.admin, "Replace").then(setOfRepair);
  }, []);
  /** Undefined until the group has refused to have two voters. */
  const [allowsTwo, setAllowsTwo] = useState<boolean>();
  const change = async ({ signal, report }: Work): Promise<unknown> => {
    const { admin } = session;
    const placement = region === "" ? {} : { location_hint: region };
    const options = { force: allowsTwo === true };
    if (action.kind === "add") return await admin.addMember({ id, promote: true, ...placement }, options);
    if (action.kind === "transfer") return await admin.transferLeadership(action.id);
    if (action.kind !== "replace") return await admin[`${action.kind}Member`](action.id, options);
    return await replaceNode(admin, { old: action.id, name: typedId, region }, signal, report);
  };
  const perform = async (work: Work): Promise<void> => {
    try {
      await change(work);
    } catch (error) {
      if (hasCode(error, "two_voters") && action.kind !== "replace") setAllowsTwo(false);
      throw error;
    } finally {
      // A stopped or failed change may have changed the members too.
      done();
    }
  };
  const word = action.kind.charAt(0).toUpperCase() + action.kind.slice(1);
  return (
    <Dialog
      title={titleOf(action)}
      action={word}
      kind={action.kind === "remove" ? "danger" : "main"}
      perform={perform}
      {...(action.kind === "replace" && {
        toFinish: `To finish, press Replace again, now or later, with the name ${id}. To give up, remove ${id} if it has joined.`,
      })}
      close={close}
    >
      {isNew && (
        <>
          <Field
            label={action.kind === "add" ? "Name" : "Name of the new node"}
            value={id}
            onInput={setTypedId}
            required
            hint="This creates its Durable Object."
          />
          <label class="field">
            <span>Region</span>
            <select value={region} onChange={(event) => setRegion(event.currentTarget.value)}>
              <option value="">near the leader</option>
              {regionNames.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
        </>
      )}
      <p>{costOf(state, action)}</p>
      {warning !== null && <p class="notice">{warning}</p>}
      {ofRepair !== null && <p class="notice">{ofRepair}</p>}
      {allowsTwo !== undefined && (
        <label class="check">
          <input type="checkbox" checked={allowsTwo} onChange={(event) => setAllowsTwo(event.currentTarget.checked)} />{" "}
          Allow two voters, and skip the checks that they respond and have caught up
        </label>
      )}
    </Dialog>
  );
}

function titleOf(action: MemberAction): string {
  switch (action.kind) {
    case "add":
      return "Add a node";
    case "transfer":
      return `Make ${action.id} the leader?`;
    case "replace":
      return `Replace ${action.id}?`;
    case "remove":
      return `Remove ${action.id}?`;
    case "promote":
      return `Make ${action.id} a voter?`;
    case "demote":
      return `Make ${action.id} a learner?`;
  }
}

function costOf({ nodes }: GroupState, action: MemberAction): string {
  const voters = nodes.filter(({ member }) => member === "voter");
  if (action.kind === "transfer") return "Writes wait for one election, usually less than a round trip to the voters.";
  if (action.kind === "replace") {
    return `The new node first receives all data, and then takes over from ${action.id} in one step. Keep this page open until then.`;
  }
  const isVoter = action.kind !== "add" && voters.some(({ id }) => id === action.id);
  const change = action.kind === "add" || action.kind === "promote" ? 1 : isVoter ? -1 : 0;
  if (change === 0) return "It is a learner, so the group tolerates as many failures as before.";
  // A new node is assumed to work.
  const joining = action.kind === "add" ? [{ reachable: true }] : nodes.filter(({ id }) => id === action.id);
  const next = change > 0 ? [...voters, ...joining] : voters.filter((node) => !joining.includes(node));
  const [before, after] = [spareOf(voters), spareOf(next)];
  const begins = action.kind === "add" ? "It first receives all data, and then votes. " : "";
  const out = next.filter((node) => spareOf([node]) < 0).length;
  const count = plural(next.length, "voter") + (out === 0 ? "" : `, ${out} of them down,`);
  const ending = before === after ? ", as before" : `. It currently ${tolerance(before)}`;
  return `${begins}With ${count} the group ${tolerance(after)}${ending}.`;
}

function tolerance(spare: number): string {
  if (spare < 0) return "has no majority and can't write";
  return `tolerates ${spare === 0 ? "no failure" : plural(spare, "failure")}`;
}
