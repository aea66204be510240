/** Lets the user choose a group from a list. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoaded } from "./loading.ts";
import { Dialog, Field } from "./parts.tsx";
import { defaultGroup, groupsToOffer, mayOpen } from "./rights.ts";
import { go, linkTo } from "./route.ts";
import type { Session } from "./session.ts";

/** The value of the option that asks for a name. No group has it. */
const other = "";

export function GroupChoice({ session, view }: { readonly session: Session; readonly view: string }): VNode {
  const { group, rights } = session;
  const [typed, setTyped] = useState<string | null>(null);
  const listed = useLoaded(
    async () => (mayOpen(rights, "groups") ? (await session.admin.listGroups({ limit: 1000 })).groups : []),
    session.token,
  );
  const open = (name: string): void => go(linkTo(view, { group: name === defaultGroup ? "" : name }));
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
          {groupsToOffer(rights, group, listed.value ?? []).map((name) => (
            <option key={name} value={name}>
              {name}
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
