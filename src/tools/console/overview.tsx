/**
 * The first page: a group's nodes, health, keys and last backup, code to connect with, and its cost.
 *
 * An open console must not keep an idle group awake. So the page stops polling the status of an idle group, and counts
 * the keys only once.
 */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Cost, GroupState } from "../../client/index.ts";
import { Findings } from "./cluster/findings.tsx";
import { MemberDialog } from "./cluster/members.tsx";
import { activityOf, oldHeadingOf, progressOf } from "./cluster/status.ts";
import { pauseAfter, useMemberAction, whyIdle } from "./cluster/watching.ts";
import { Freshness, useIsOld } from "./freshness.tsx";
import { formatBytes } from "../../support/format.ts";
import { allowsForecast, costColumns, costNote, costRows, noForecast, spentColumns } from "../shared/cost-table.ts";
import { LabLink } from "./lab-link.tsx";
import { Scene } from "./live/scene.tsx";
import { type Loaded, useLoaded } from "./loading.ts";
import { Button, Problem } from "./parts.tsx";
import { isAdmin, isBound, mayOpen, mayWrite } from "./rights.ts";
import { linkToGroup } from "./route.ts";
import { type Session, storeUrl } from "./session.ts";
import { snippetsFor } from "./snippets.ts";
import { Table } from "./table.tsx";
import { Tiles } from "./tiles.tsx";

const intervalMs = 5000;
const electionMs = 1500;

/**
 * Returns the status of the group, and asks a second time if it has no leader. The page's count of the keys wakes an
 * idle group, and the election that follows must not look like an outage.
 */
async function settledStatus({ admin }: Session): Promise<GroupState> {
  const state = await admin.status();
  if (state.health.findings[0]?.code !== "no_leader") return state;
  await new Promise((resolve) => setTimeout(resolve, electionMs));
  return await admin.status();
}

export function Overview({ session, isLive }: { readonly session: Session; readonly isLive: boolean }): VNode {
  const status = useLoaded(
    () => settledStatus(session),
    session.group,
    (state) => pauseAfter(state, intervalMs),
  );
  const isOld = useIsOld(status);
  const { action, choose, close } = useMemberAction(status);
  const [refreshes, setRefreshes] = useState(0);
  const refresh = (): void => {
    setRefreshes(refreshes + 1);
    status.reload();
  };
  const state = status.value;
  const replace = isAdmin(session.rights) ? (id: string): void => choose({ kind: "replace", id }) : null;
  const isOfStore = !isBound(session.group);
  const hasTour = isLive && isOfStore && mayOpen(session.rights, "live");
  return (
    <>
      <div class="heading">
        <h1>Overview</h1>
        <div>
          <Freshness of={{ ...status, reload: refresh }} why={whyIdle} />
        </div>
      </div>
      <div aria-live="polite">
        <Findings group={session.group} findings={state?.health.findings} replace={replace} isOld={isOld} />
      </div>
      <Group session={session} status={status} isOld={isOld} hasTour={hasTour} />
      <Tiles key={refreshes} session={session} status={status} isOld={isOld} />
      {isOfStore && <Connect session={session} />}
      {state?.cost && <CostTable cost={state.cost} nodes={state.nodes.length} isLive={isLive} />}
      {state !== undefined && action !== null && (
        <MemberDialog session={session} state={state} action={action} done={status.reload} close={close} />
      )}
    </>
  );
}

interface GroupOptions {
  readonly session: Session;
  readonly status: Loaded<GroupState>;
  readonly isOld: boolean;
  readonly hasTour: boolean;
}

/** Draws the status that the page has anyway, so it sends no request that could keep an idle group awake. */
function Group({ session, status, isOld, hasTour }: GroupOptions): VNode | null {
  const { value: state, error } = status;
  // An earlier status would show nodes as healthy that may not be.
  if (error !== undefined) return null;
  return (
    <section class={`group-card ${isOld ? "outdated" : ""}`} aria-label="Group">
      {state === undefined ? <div class="scene" /> : <Scene state={state} />}
      <div>
        <h2>{state === undefined ? "…" : isOld ? oldHeadingOf(status) : leadershipOf(state)}</h2>
        <p class="muted">{state && progressOf(state)}</p>
        {hasTour && (
          <>
            <p>This cluster runs on your machine, so you can stop its leader and see what clients notice.</p>
            <p>
              <a class="button main" href={linkToGroup("live", session.group, { tour: "1" })}>
                Take the tour of two minutes
              </a>
            </p>
          </>
        )}
        <LabLink />
      </div>
    </section>
  );
}

function leadershipOf(state: GroupState): string {
  const { leader, quiescent, health } = state;
  if (leader === null && !quiescent) return "This group has no leader";
  if (!health.available) return "This group is unavailable";
  return leader === null ? activityOf(state) : `${leader} leads this group`;
}

/** Null if the counts allow a forecast. */
function whyNoForecast(cost: Cost, isLive: boolean): string | null {
  if (isLive) return "A local cluster says little about the cost of a deployment.";
  return allowsForecast(cost) ? null : noForecast;
}

function CostTable({
  cost,
  nodes,
  isLive,
}: {
  readonly cost: Cost;
  readonly nodes: number;
  readonly isLive: boolean;
}): VNode {
  const reason = whyNoForecast(cost, isLive);
  const columns = reason === null ? costColumns : spentColumns;
  const rows = costRows(cost, formatBytes).map((cells) => ({
    key: cells[0] ?? "",
    cells: cells.slice(0, columns.length),
  }));
  return (
    <section id="cost">
      <h2>Cost</h2>
      <Table columns={columns} numbers={columns} rows={rows} />
      <p class="muted">
        {reason ?? costNote(cost)} {cost.nodes < nodes && `Only ${cost.nodes} of ${nodes} nodes are included.`}
      </p>
    </section>
  );
}

function Connect({ session: { group, token, rights } }: { readonly session: Session }): VNode {
  const [tool, setTool] = useState("curl");
  const [copied, setCopied] = useState<string | null>(null);
  const [problem, setProblem] = useState<unknown>();
  const needsToken = token !== "";
  const snippets = snippetsFor({
    url: storeUrl(),
    group,
    needsToken,
    prefix: rights.prefixes[0] ?? "",
    mayWrite: mayWrite(rights),
  });
  const code = snippets[tool] ?? "";
  const copy = async (): Promise<void> => {
    try {
      await navigator.clipboard.writeText(code);
      setCopied(code);
    } catch {
      setProblem("The browser does not let this page copy. Select the text instead.");
    }
  };
  return (
    <section class="connect">
      <h2>Connect</h2>
      <div class="heading">
        <div class="actions">
          {Object.keys(snippets).map((name) => (
            <button key={name} type="button" class="button" aria-pressed={name === tool} onClick={() => setTool(name)}>
              {name}
            </button>
          ))}
        </div>
        <Button onClick={copy}>{copied === code ? "Copied" : "Copy"}</Button>
      </div>
      <pre class="value" tabIndex={0} aria-label="Code">
        {code}
      </pre>
      <Problem error={problem} />
      {needsToken && tool !== "Worker" && (
        <p class="muted">
          Set the variable <code>RAFT_TOKEN</code> to a token first.
        </p>
      )}
    </section>
  );
}
