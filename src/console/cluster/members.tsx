/** Confirms a change of members, and shows its effect on fault tolerance. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { GroupState } from "../../client/index.ts";
import { findSuccessor } from "../../client/administration/node-changes.ts";
import { repairWarning } from "../../client/administration/repair-warning.ts";
import { plural } from "../../support/format.ts";
import { Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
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
  const [progress, setProgress] = useState<string | null>(null);
  const [closing] = useState(() => new AbortController());
  useEffect(() => () => closing.abort(), []);
  const perform = async (): Promise<void> => {
    const { admin } = session;
    const placement = region === "" ? {} : { location_hint: region };
    if (action.kind === "add") await admin.addMember({ id, promote: true, ...placement });
    else if (action.kind === "replace") {
      await replaceNode(admin, { old: action.id, name: typedId, region }, closing.signal, setProgress).finally(() =>
        setProgress(null),
      );
    } else if (action.kind === "transfer") await admin.transferLeadership(action.id);
    else await admin[`${action.kind}Member`](action.id);
    done();
  };
  const word = action.kind.charAt(0).toUpperCase() + action.kind.slice(1);
  return (
    <Dialog
      title={titleOf(action)}
      action={word}
      kind={action.kind === "remove" ? "danger" : "main"}
      perform={perform}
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
      {progress !== null && (
        <p class="notice good" role="status">
          {progress}
        </p>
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
    return `The new node first receives all data, and then takes over from ${action.id} in one step. Keep this page open until then. If you cancel, the new node stays a learner until you replace ${action.id} again. If you change the suggested name, enter the same one then.`;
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
