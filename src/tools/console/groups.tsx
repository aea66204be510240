/**
 * All groups of the deployment: open, create and delete them.
 *
 * The filter searches the names of all groups, so it loads the whole list.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { GroupPage, GroupState, GroupSummary } from "../../client/index.ts";
import { formatBytes, plural } from "../../support/format.ts";
import { tones } from "./cluster/status.ts";
import { Freshness } from "./freshness.tsx";
import { DeleteGroup, type Deletion, NewGroup, UnfinishedDeletion } from "./group-dialogs.tsx";
import { useGroupStates } from "./group-health.ts";
import { GroupLimits } from "./group-limits.tsx";
import { matchesFilter } from "./input.ts";
import { useLoaded } from "./loading.ts";
import { Button, Filter, Waiting } from "./parts.tsx";
import { RegisteredGroups } from "./registered-groups.tsx";
import { linkTo } from "./route.ts";
import { defaultGroup } from "./rights.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";

const pageGroups = 50;

export function GroupsView({ session }: { readonly session: Session }): VNode | null {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [dialog, setDialog] = useState<{ readonly deletes: string } | { readonly limits: string } | "new" | null>(null);
  const cursor = cursors.at(-1) ?? "";
  const page = useLoaded(() => session.admin.listGroups({ status: true, limit: pageGroups, cursor }), cursor);
  const [filter, setFilter] = useState("");
  const isFiltered = filter !== "";
  const all = useLoaded(async () => (isFiltered ? await readAllGroups(session) : []), String(isFiltered));
  const list = isFiltered ? all : page;
  // Only the groups of the current page have a state, because each state takes a call to a node.
  const withState = (found: GroupSummary): GroupSummary =>
    page.value?.groups.find(({ group }) => group === found.group) ?? found;
  const matches = all.value?.filter(({ group }) => matchesFilter(filter, group));
  const groups = isFiltered ? matches?.slice(0, pageGroups).map(withState) : page.value?.groups;
  const states = useGroupStates(session, page.value?.groups);
  const unavailable = [...states].flatMap(([group, state]) => (state?.health.available === false ? [group] : []));
  const reload = (): void => {
    page.reload();
    all.reload();
  };
  const [deletions, setDeletions] = useState<readonly Deletion[]>([]);
  const deleted = (deletion: Deletion): void => {
    setDeletions((before) => [
      ...before.filter(({ group }) => group !== deletion.group),
      ...(deletion.remaining.length > 0 ? [deletion] : []),
    ]);
    reload();
  };
  return (
    <section>
      <div class="heading">
        <h1>Groups</h1>
        <Button kind="main" onClick={() => setDialog("new")}>
          New group
        </Button>
      </div>
      <div aria-live="polite">
        {unavailable.toSorted().map((group) => (
          <p key={group} class="notice bad">
            <b>{group} is unavailable.</b> {states.get(group)?.health.summary}{" "}
            <a href={linkToGroup("cluster", group)}>See what to do</a>
          </p>
        ))}
      </div>
      {deletions.map((deletion) => (
        <UnfinishedDeletion key={deletion.group} session={session} deletion={deletion} done={deleted} />
      ))}
      <p class="muted">
        Each group has its own nodes, keys and leader. An unused group becomes idle, and costs only storage.
      </p>
      <Filter label="Filter by name" value={filter} onInput={setFilter} />
      <Freshness of={{ ...page, error: list.error ?? page.error, reload }} name="groups" />
      {groups === undefined && list.error === undefined && <Waiting />}
      {isFiltered && groups?.length === 0 && <p class="empty">No group matches.</p>}
      {groups !== undefined && groups.length > 0 && (
        <Table
          columns={["Group", "Health", "State", "Leader", "Size"]}
          numbers={["Size"]}
          rows={groups.map(({ group, state = "–", leader, bytes }) => ({
            key: group,
            cells: [
              <a href={linkToGroup("overview", group)}>{group}</a>,
              healthOf(states.get(group)),
              unavailable.includes(group) ? "unavailable" : state,
              unavailable.includes(group) ? "–" : (leader ?? "–"),
              bytes === undefined || bytes === null ? "–" : formatBytes(bytes),
            ],
            actions: (
              <>
                <Button onClick={() => setDialog({ limits: group })} of={`of ${group}`}>
                  Limits…
                </Button>
                {group !== defaultGroup && (
                  <Button kind="risky" onClick={() => setDialog({ deletes: group })} of={group}>
                    Delete…
                  </Button>
                )}
              </>
            ),
          }))}
        />
      )}
      {matches !== undefined && matches.length > pageGroups && (
        <p class="muted">
          The first {pageGroups} of {plural(matches.length, "match", "matches")}.
        </p>
      )}
      <div class="actions start">
        {!isFiltered && cursors.length > 0 && (
          <Button onClick={() => setCursors(cursors.slice(0, -1))}>Previous</Button>
        )}
        {!isFiltered && page.value !== undefined && page.value.cursor !== null && (
          <Button onClick={() => setCursors([...cursors, page.value?.cursor ?? ""])}>Next</Button>
        )}
      </div>
      <RegisteredGroups session={session} />
      {dialog === "new" && <NewGroup session={session} done={reload} close={() => setDialog(null)} />}
      {dialog !== null && dialog !== "new" && "limits" in dialog && (
        <GroupLimits session={session} group={dialog.limits} done={reload} close={() => setDialog(null)} />
      )}
      {dialog !== null && dialog !== "new" && "deletes" in dialog && (
        <DeleteGroup session={session} group={dialog.deletes} done={deleted} close={() => setDialog(null)} />
      )}
    </section>
  );
}

function linkToGroup(view: string, group: string): string {
  return linkTo(view, { group: group === defaultGroup ? "" : group });
}

/** Names the most urgent finding, such as "no majority". */
function healthOf(state: GroupState | null | undefined): VNode | string {
  if (state === null) return "unknown";
  if (state === undefined) return "–";
  const { level, summary, findings } = state.health;
  return (
    <span class={`health-${tones[level]}`} title={summary}>
      {findings[0]?.code.replaceAll("_", " ") ?? "healthy"}
    </span>
  );
}

async function readAllGroups({ admin }: Session): Promise<readonly GroupSummary[]> {
  const groups: GroupSummary[] = [];
  for (let cursor: string | null = ""; cursor !== null;) {
    const page: GroupPage = await admin.listGroups({ limit: 1000, cursor });
    groups.push(...page.groups);
    cursor = page.cursor;
  }
  return groups;
}
