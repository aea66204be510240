/** All groups of the deployment, of every kind: find and open them, and create and delete those of the store. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { GroupState } from "../../../client/index.ts";
import { formatBytes, formatTime, plural } from "../../../support/format.ts";
import { Findings } from "../cluster/findings.tsx";
import { isIdle, tones } from "../cluster/status.ts";
import { matchesName, shownName } from "../data/names.ts";
import { Freshness, useIsOld } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { stateWords } from "../objects/backups.tsx";
import { Paged, usePager } from "../pager.tsx";
import { Button, Filter, Problem, Waiting } from "../parts.tsx";
import { defaultGroup } from "../rights.ts";
import { linkToGroup } from "../route.ts";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";
import { DeleteGroup, type BegunDeletion, NewGroup, UnfinishedDeletion } from "./dialogs.tsx";
import { readSurvey, type Trouble, troubleOf, useGroupStates } from "./health.ts";
import { GroupLimits } from "./limits.tsx";
import { type Listed, readListing } from "./listing.ts";

const pageGroups = 50;
const maxNotices = 3;
const kindWords = { object: "object", machine: "state machine" };

type OpenDialog = { readonly kind: "new" } | { readonly kind: "limits" | "delete"; readonly group: string };

export function GroupsView({ session, hasStore }: { readonly session: Session; readonly hasStore: boolean }): VNode {
  const pages = usePager<number>();
  const [filter, setFilter] = useState("");
  const [isOnlyUnwell, setOnlyUnwell] = useState(false);
  const [isWhole, setWhole] = useState(false);
  const listing = useLoaded(() => readListing(session.admin, hasStore, isWhole), "");
  const { groups: all = [], isCut = false, gaps = [] } = listing.value ?? {};
  // A deployment can have very many groups, so only a search or a further page reads them all.
  if (isCut && !isWhole && (filter !== "" || isOnlyUnwell || pages.after !== undefined)) {
    setWhole(true);
    listing.reload();
  }
  const survey = useLoaded(() => readSurvey(session.admin), "");
  const isOld = useIsOld(survey);
  const reload = (): void => {
    listing.reload();
    survey.reload();
  };
  const matches = all.filter((one) => isNamed(one, filter) && (!isOnlyUnwell || Boolean(troubleOf(one, survey.value))));
  const from = (pages.after ?? 0) < matches.length ? (pages.after ?? 0) : 0;
  const shown = matches.slice(from, from + pageGroups);
  const asked = shown.flatMap((one) => (one.binding === null && one.state === "present" ? [one.name] : []));
  const states = useGroupStates(session, asked, listing.readAt);
  const troubleIn = (one: Listed): Trouble | null | undefined => troubleOf(one, survey.value, states.get(one.id));
  const unwell = all.filter(troubleIn);
  const unavailable = unwell.filter((one) => troubleIn(one)?.available === false).slice(0, maxNotices);
  const [dialog, setDialog] = useState<OpenDialog | null>(null);
  const [deletions, setDeletions] = useState<readonly BegunDeletion[]>([]);
  const deleted = (deletion: BegunDeletion): void => {
    setDeletions((before) => [
      ...before.filter(({ group }) => group !== deletion.group),
      ...(deletion.remaining.length > 0 ? [deletion] : []),
    ]);
    reload();
  };
  const close = (): void => setDialog(null);
  const rowOf = (one: Listed): Parameters<typeof Table>[0]["rows"][number] => {
    const { id, name, binding, state } = one;
    const status = states.get(id);
    const kind = binding === null ? undefined : survey.value?.kinds.get(binding);
    const bytes = status?.nodes.find(({ store }) => store !== undefined)?.store?.bytes;
    const backup = one.lastBackup ?? status?.backup?.time ?? null;
    const cells = [
      <a href={linkToGroup(state === "present" ? "overview" : "backups", name)}>{shownName(name)}</a>,
      state !== "present" ? null : status === null ? "unknown" : <HealthLink name={name} trouble={troubleIn(one)} />,
      state === "present" ? stateOf(status, troubleIn(one)) : stateWords[state],
      binding === null ? "store" : kind === undefined ? null : kindWords[kind],
      bytes === undefined ? null : formatBytes(bytes),
      backup === null ? null : formatTime(backup),
    ];
    return { key: id, cells, ...(asked.includes(id) && { actions: <Changes group={id} open={setDialog} /> }) };
  };
  return (
    <section class="list groups">
      <div class="heading">
        <h1>Groups</h1>
        {hasStore && (
          <Button kind="main" onClick={() => setDialog({ kind: "new" })}>
            New group
          </Button>
        )}
      </div>
      <div aria-live="polite">
        {unavailable.map((one) => (
          <p key={one.id} class="notice bad">
            <b>{shownName(one.name)} is unavailable.</b> {troubleIn(one)?.text}{" "}
            <a href={linkToGroup("cluster", one.name)}>See what to do</a>
          </p>
        ))}
        <Findings group={null} findings={survey.value?.findings} replace={null} isOld={isOld} />
      </div>
      {gaps.map((gap) => (
        <Problem key={gap} error={gap} />
      ))}
      {deletions.map((deletion) => (
        <UnfinishedDeletion key={deletion.group} session={session} deletion={deletion} done={deleted} />
      ))}
      <p class="muted">
        Each group has its own nodes, data and leader. An unused group becomes idle, and costs only storage.
      </p>
      <div class="finder">
        <Filter
          label="Filter by name"
          value={filter}
          onInput={(text) => {
            setFilter(text);
            pages.reset();
          }}
        />
        <label class="check">
          <input
            type="checkbox"
            checked={isOnlyUnwell}
            onChange={(event) => {
              setOnlyUnwell(event.currentTarget.checked);
              pages.reset();
            }}
          />{" "}
          Only those that need attention{unwell.length > 0 && ` (${unwell.length})`}
        </label>
      </div>
      <Freshness of={{ ...listing, error: listing.error ?? survey.error, reload }} name="groups" />
      <Paged pages={pages} next={from + pageGroups < matches.length ? from + pageGroups : null}>
        {shown.length > 0 ? (
          <>
            <Table
              columns={["Group", "Health", "State", "Kind", "Size", "Last backup"]}
              numbers={["Size"]}
              rows={shown.map(rowOf)}
            />
            {matches.length > pageGroups && (
              <p class="muted" role="status">
                {from + 1} to {from + shown.length} of {isCut && "more than "}
                {plural(matches.length, "group")}
              </p>
            )}
          </>
        ) : listing.isLoading || (isOnlyUnwell && survey.isLoading) ? (
          <Waiting hint="" />
        ) : (
          gaps.length === 0 && (
            <p class="empty">{all.length === 0 ? "A group appears here after its first call." : "No group matches."}</p>
          )
        )}
      </Paged>
      {dialog?.kind === "new" && <NewGroup session={session} done={reload} close={close} />}
      {dialog?.kind === "limits" && <GroupLimits session={session} group={dialog.group} done={reload} close={close} />}
      {dialog?.kind === "delete" && <DeleteGroup session={session} group={dialog.group} done={deleted} close={close} />}
    </section>
  );
}

/** Logs and alerts name some objects by their hash, so that finds them too. */
function isNamed({ id, name }: Listed, typed: string): boolean {
  return typed === "" || matchesName(typed, name) || (typed.includes("sha256.") && id.includes(typed));
}

function stateOf(status: GroupState | null | undefined, trouble: Trouble | null | undefined): string | null {
  if (trouble?.available === false) return "unavailable";
  return status ? (isIdle(status) ? "idle" : "active") : null;
}

/** Names the most urgent finding, such as "no majority", and leads to its remedy. */
function HealthLink({ name, trouble }: { readonly name: string; readonly trouble: Trouble | null | undefined }): VNode {
  if (trouble === undefined) return <>…</>;
  if (trouble === null) return <span class="health-good">healthy</span>;
  const { code, level, text } = trouble;
  const view = code === "work_failing" ? "work" : code.startsWith("backup_") ? "backups" : "cluster";
  return (
    <a class={`health-${tones[level]}`} href={linkToGroup(view, name)} title={text}>
      {code.replaceAll("_", " ")}
    </a>
  );
}

function Changes({ group, open }: { readonly group: string; readonly open: (dialog: OpenDialog) => void }): VNode {
  return (
    <>
      <Button onClick={() => open({ kind: "limits", group })} of={`of ${group}`}>
        Limits…
      </Button>
      {group !== defaultGroup && (
        <Button kind="risky" onClick={() => open({ kind: "delete", group })} of={group}>
          Delete…
        </Button>
      )}
    </>
  );
}
