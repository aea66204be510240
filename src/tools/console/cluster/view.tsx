/** The cluster view: leader, problems, latency and membership changes. */

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import type { GroupState, NodeState } from "../../../client/index.ts";
import { formatBytes, formatCount, formatDuration } from "../../../support/format.ts";
import { describeLeaderChange } from "../../shared/leader-change.ts";
import { Freshness, useIsOld } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Button, Problem, Waiting } from "../parts.tsx";
import { isAdmin } from "../rights.ts";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";
import { Charts } from "./charts.tsx";
import { Findings } from "./findings.tsx";
import { RegionMap } from "./map.tsx";
import { type MemberAction, MemberDialog } from "./members.tsx";
import { type Rates, ratesBetween, type Reading, readMetrics } from "./metrics.ts";
import { activityOf, down, isIdle, oldHeadingOf, progressOf, scarceShare } from "./status.ts";
import { pauseAfter, useMemberAction, whyIdle } from "./watching.ts";

const intervalMs = 2000;
const shownRates = 150;

interface Observed {
  readonly state: GroupState;
  readonly reading: Reading | null;
  readonly rates: readonly Rates[];
}

export function ClusterView({ session }: { readonly session: Session }): VNode | null {
  // The metrics cover all keys, so a token that is limited to prefixes may not read them.
  const hasMetrics = session.rights.prefixes.length === 0;
  const last = useRef<Observed | null>(null);
  const observed = useLoaded<Observed>(
    async () => {
      const state = await session.admin.status();
      const before = last.current;
      // The metrics of an idle group do not change, and a failure to read them must not hide the status.
      const text = isIdle(state) || !hasMetrics ? null : await session.admin.metrics().catch(() => null);
      const reading = text === null ? null : readMetrics(text, Date.now());
      const rate = before?.reading && reading ? ratesBetween(before.reading, reading) : null;
      const rates = [...(before?.rates ?? []), ...(rate === null ? [] : [rate])].slice(-shownRates);
      last.current = { state, reading, rates };
      return last.current;
    },
    session.group,
    (value) => pauseAfter(value?.state, intervalMs),
  );
  const isOld = useIsOld(observed);
  const { action, choose, close } = useMemberAction(observed);
  const { value, error, reload } = observed;
  if (value === undefined) return error === undefined ? <Waiting rows={6} /> : <Freshness of={observed} />;
  const { state, rates } = value;
  const replace = isAdmin(session.rights) ? (id: string): void => choose({ kind: "replace", id }) : null;
  const wake = (): Promise<unknown> => session.admin.ready().finally(reload);
  return (
    <>
      <Freshness of={observed} why={whyIdle} />
      <div class={`situation ${isOld ? "outdated" : ""}`}>
        <Summary
          group={session.group}
          state={state}
          oldHeading={isOld ? oldHeadingOf(observed) : null}
          replace={replace}
          wake={wake}
        />
        <RegionMap nodes={state.nodes} leader={state.leader} />
      </div>
      {!isIdle(state) && hasMetrics && <Charts rates={rates} />}
      <Nodes state={state} choose={isAdmin(session.rights) ? choose : null} />
      {action !== null && <MemberDialog session={session} state={state} action={action} done={reload} close={close} />}
    </>
  );
}

/**
 * Describes the last change of leader. The text includes the age of that change, which differs at each poll, so screen
 * readers must not announce it.
 */
function LeaderChange({ state: { leader_change: change } }: { readonly state: GroupState }): VNode | null {
  return change === undefined ? null : (
    <p class="muted" aria-live="off">
      {describeLeaderChange(change)}
    </p>
  );
}

interface SummaryOptions {
  readonly group: string;
  readonly state: GroupState;
  /** Null if the state is the present one. */
  readonly oldHeading: string | null;
  readonly replace: ((id: string) => void) | null;
  readonly wake: () => Promise<unknown>;
}

function Summary({ group, state, oldHeading, replace, wake }: SummaryOptions): VNode | null {
  const { health } = state;
  const isOld = oldHeading !== null;
  const isAsleep = isIdle(state) && health.available;
  const trouble = troubleOf(state);
  const seeking = state.nodes.filter(seeksVotes).map(({ id }) => id);
  return (
    <section class={isAsleep ? "asleep" : "summary"} aria-live="polite">
      <h1>{oldHeading ?? trouble ?? activityOf(state)}</h1>
      <Findings group={group} findings={health.findings} replace={replace} isOld={isOld} />
      {!isOld && !health.available && seeking.length > 0 && (
        <p>Nodes that respond to this page, but get too few votes from the others: {seeking.join(", ")}.</p>
      )}
      {!isOld && trouble !== null && health.available && <h2>{activityOf(state)}</h2>}
      {isAsleep ? (
        <p>
          An idle group has had no requests for a while, so its nodes have no timers and cost nothing but storage. The
          next request wakes it within two round trips. What you see here is what the nodes last knew.
        </p>
      ) : (
        <p class="muted">{progressOf(state)}</p>
      )}
      {!isOld && <LeaderChange state={state} />}
      {!isOld && !isAsleep && health.level === "ok" && <p class="notice good">{health.summary}</p>}
      {isAsleep && <WakeButton wake={wake} />}
    </section>
  );
}

/** Its error ends with the idle state. After that, the findings say what is wrong. */
function WakeButton({ wake }: Pick<SummaryOptions, "wake">): VNode {
  const [{ isBusy = false, error }, setOutcome] = useState<{ isBusy?: boolean; error?: unknown }>({});
  const press = async (): Promise<void> => {
    setOutcome({ isBusy: true });
    setOutcome(
      await wake().then(
        () => ({}),
        (error_: unknown) => ({ error: error_ }),
      ),
    );
  };
  return (
    <>
      <Button kind="main" disabled={isBusy} onClick={press}>
        {isBusy ? "Waking…" : "Wake it"}
      </Button>
      <Problem error={error} />
    </>
  );
}

function seeksVotes({ role }: NodeState): boolean {
  return role === "candidate" || role === "preCandidate";
}

/** Returns the heading of a group that has a problem, and null for a healthy group. */
function troubleOf({ health }: GroupState): string | null {
  if (health.level === "ok") return null;
  return health.available ? "This group needs attention" : "This group is unavailable";
}

function Nodes({
  state,
  choose,
}: {
  readonly state: GroupState;
  /** Null if the user may not change the members. */
  readonly choose: ((action: MemberAction) => void) | null;
}): VNode | null {
  return (
    <section class="node-table">
      <div class="heading">
        <h2>Nodes</h2>
        {choose !== null && <Button onClick={() => choose({ kind: "add" })}>Add a node</Button>}
      </div>
      <Table
        columns={["Node", "Role", "Region", "Version", "Entries behind", "Round trip", "Storage"]}
        numbers={["Entries behind", "Round trip"]}
        rows={state.nodes.map((node) => ({
          key: node.id,
          kind: node.reachable ? "" : "silent",
          cells: cellsOf(node, state),
          ...(choose !== null && { actions: <Changes node={node} state={state} choose={choose} /> }),
        }))}
      />
    </section>
  );
}

function cellsOf(node: NodeState, state: GroupState): ComponentChildren[] {
  const { id, member, location_hint: region, reachable, lag, store, round_trip_ms: roundTripMs } = node;
  const isLeader = id === state.leader;
  const voter = seeksVotes(node) ? "candidate" : isIdle(state) ? "voter" : "follower";
  const role = isLeader ? "leader" : member === "learner" ? "learner" : voter;
  return [
    id,
    <span class={`badge ${isLeader && reachable ? "leader" : ""}`}>
      {reachable ? (node.standing === "fenced" ? "storage lost" : role) : down}
    </span>,
    <span class="whole">{region ?? "–"}</span>,
    <span class="whole">{node.version ?? "–"}</span>,
    lag === undefined ? "–" : formatCount(lag),
    // The leader reports 0 until it has enough samples.
    typeof roundTripMs === "number" && roundTripMs > 0 ? formatDuration(roundTripMs) : "–",
    store === undefined ? (
      "–"
    ) : (
      <span class="room">
        <meter min={0} max={store.limit} high={store.limit * scarceShare} value={store.bytes} aria-label="used" />
        {formatBytes(store.bytes)} of {formatBytes(store.limit)}
      </span>
    ),
  ];
}

interface ChangesOptions {
  readonly node: NodeState;
  readonly state: Pick<GroupState, "leader">;
  readonly choose: (action: MemberAction) => void;
}

function Changes({ node: { id, member, reachable }, state, choose }: ChangesOptions): VNode | null {
  return (
    <>
      {member === "voter" && id !== state.leader && reachable && (
        <Button onClick={() => choose({ kind: "transfer", id })} of={id}>
          Make leader
        </Button>
      )}
      <Button onClick={() => choose({ kind: member === "voter" ? "demote" : "promote", id })} of={id}>
        {member === "voter" ? "Demote" : "Promote"}
      </Button>
      <Button onClick={() => choose({ kind: "replace", id })} of={id}>
        Replace
      </Button>
      <Button kind="risky" onClick={() => choose({ kind: "remove", id })} of={id}>
        Remove
      </Button>
    </>
  );
}
