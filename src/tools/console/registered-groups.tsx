/** The replicated objects and state machines, a page at a time and without waking any. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { tones } from "./cluster/status.ts";
import { Freshness } from "./freshness.tsx";
import { useLoaded } from "./loading.ts";
import { Button } from "./parts.tsx";
import { linkTo } from "./route.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";

const pageGroups = 50;

export function RegisteredGroups({ session }: { readonly session: Session }): VNode | null {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [failing, setFailing] = useState(false);
  const after = cursors.at(-1);
  const page = useLoaded(
    () => session.admin.listRegisteredGroups({ limit: pageGroups, after, failing }),
    `${failing} ${after}`,
  );
  const { groups = [], next = null, missing = [] } = page.value ?? {};
  if (groups.length + missing.length === 0 && page.error === undefined && !failing && after === undefined) return null;
  const toggle = (): void => {
    setCursors([]);
    setFailing(!failing);
  };
  return (
    <>
      <div class="heading">
        <h2>Objects and state machines</h2>
        <Button onClick={toggle}>{failing ? "Show all" : "Show only failing"}</Button>
      </div>
      <Freshness of={page} name="objects and state machines" />
      {missing.length > 0 && <p class="notice">The groups of {missing.join(", ")} can't be listed now.</p>}
      {groups.length === 0 ? (
        failing && page.value && <p class="empty">None is failing.</p>
      ) : (
        <Table
          columns={["Name", "Health"]}
          rows={groups.map(({ group, level, code }) => ({
            key: group,
            cells: [
              <a href={linkTo("cluster", { group })}>{group}</a>,
              <span class={`health-${tones[level]}`}>{code?.replaceAll("_", " ") ?? "healthy"}</span>,
            ],
          }))}
        />
      )}
      <div class="actions start">
        {after !== undefined && <Button onClick={() => setCursors(cursors.slice(0, -1))}>Previous</Button>}
        {next !== null && <Button onClick={() => setCursors([...cursors, next])}>Next</Button>}
      </div>
    </>
  );
}
