/** Confirms a change of members, and shows its effect on fault tolerance. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { GroupState } from "../../client/index.ts";
import { plural } from "../format.ts";
import { Dialog, Field } from "../parts.tsx";
import type { Session } from "../session.ts";
import { toleranceOf } from "./status.ts";

export type MemberAction =
  | { readonly kind: "add" }
  | { readonly kind: "transfer" | "remove" | "promote" | "demote"; readonly id: string };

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
  const [id, setId] = useState(() => freeName(state));
  const [region, setRegion] = useState("");
  const perform = async (): Promise<void> => {
    const { admin } = session;
    const placement = region === "" ? {} : { location_hint: region };
    if (action.kind === "add") await admin.addMember({ id, promote: true, ...placement });
    else if (action.kind === "transfer") await admin.transferLeadership(action.id);
    else await admin[`${action.kind}Member`](action.id);
    done();
  };
  const word = { add: "Add", transfer: "Transfer", remove: "Remove", promote: "Promote", demote: "Demote" }[
    action.kind
  ];
  return (
    <Dialog
      title={titleOf(action)}
      action={word}
      kind={action.kind === "remove" ? "danger" : "main"}
      perform={perform}
      close={close}
    >
      {action.kind === "add" && (
        <>
          <Field label="Name" value={id} onInput={setId} required hint="This creates its Durable Object." />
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
    </Dialog>
  );
}

function titleOf(action: MemberAction): string {
  switch (action.kind) {
    case "add":
      return "Add a node";
    case "transfer":
      return `Make ${action.id} the leader?`;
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
  const isVoter = action.kind !== "add" && voters.some(({ id }) => id === action.id);
  const change = action.kind === "add" || action.kind === "promote" ? 1 : isVoter ? -1 : 0;
  if (change === 0) return "It is a learner, so the group tolerates as many failures as before.";
  const [before, after] = [toleranceOf(voters.length), toleranceOf(voters.length + change)];
  const begins = action.kind === "add" ? "It first receives all data, and then votes. " : "";
  const count = plural(voters.length + change, "voter");
  if (before === after) return `${begins}With ${count} the group tolerates ${failures(after)}, as before.`;
  return `${begins}With ${count} the group tolerates ${failures(after)}. It currently tolerates ${failures(before)}.`;
}

function failures(count: number): string {
  return count === 0 ? "no failure" : plural(count, "failure");
}

function freeName({ nodes }: GroupState): string {
  for (let number = 1; ; number += 1) if (!nodes.some(({ id }) => id === `n${number}`)) return `n${number}`;
}
