/** Lets the user choose a group from a list. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { shownName } from "./data/names.ts";
import { useLoaded } from "./loading.ts";
import { Dialog, Field } from "./parts.tsx";
import { groupsToOffer, mayOpen } from "./rights.ts";
import { go, linkToGroup } from "./route.ts";
import type { Session } from "./session.ts";

/** The value of the option that asks for a name. No group has it. */
const other = "";

interface Options {
  readonly session: Session;
  readonly hasStore: boolean;
  readonly view: string;
}

export function GroupChoice({ session, hasStore, view }: Options): VNode {
  const { group, rights } = session;
  const [typed, setTyped] = useState<string | null>(null);
  const listed = useLoaded(
    async () => (hasStore && mayOpen(rights, "groups") ? (await session.admin.listGroups({ limit: 1000 })).groups : []),
    session.token,
  );
  const open = (name: string): void => go(linkToGroup(view, name));
  const choose = (list: HTMLSelectElement): void => {
    const name = list.value;
    if (name !== other) return open(name);
    list.value = group;
    setTyped("");
  };
  return (
    <div class="group">
      <label>
        <span>Group</span>
        <select value={group} onFocus={listed.reload} onChange={(event) => choose(event.currentTarget)}>
          {(hasStore ? groupsToOffer(rights, group, listed.value ?? []) : [group]).map((name) => (
            <option key={name} value={name}>
              {shownName(name)}
            </option>
          ))}
          {rights.groups.some((name) => name.endsWith("*")) && <option value={other}>Another one…</option>}
        </select>
      </label>
      {typed !== null && (
        <Dialog
          title="Open a group"
          action="Open"
          perform={() => Promise.resolve(open(typed.trim()))}
          close={() => setTyped(null)}
        >
          <Field label="Name" value={typed} onInput={setTyped} required />
        </Dialog>
      )}
    </div>
  );
}
