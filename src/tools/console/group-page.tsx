/** The page of one group, with the tabs that fit its kind. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { hasCode } from "../../client/base/errors.ts";
import { ClusterView } from "./cluster/view.tsx";
import { CoordinationView } from "./coordination.tsx";
import { shownName } from "./data/names.ts";
import { DataView } from "./data/view.tsx";
import { type Loaded, useLoaded } from "./loading.ts";
import { ObjectBackups, objectOf } from "./objects/backups.tsx";
import { onDemand } from "./on-demand.tsx";
import { Overview } from "./overview.tsx";
import { Button, Problem, WorkProgress, Waiting } from "./parts.tsx";
import { defaultGroup, isAdmin, isBound, mayOpen, mayWrite } from "./rights.ts";
import { linkTo, linkToGroup, type Route } from "./route.ts";
import type { Session } from "./session.ts";
import { useWork } from "./work.ts";

const BackupsView = onDemand(async () => (await import("./backups.tsx")).BackupsView);
const LiveView = onDemand(async () => (await import("./live/view.tsx")).LiveView);
const TablesView = onDemand(async () => (await import("./objects/tables.tsx")).TablesView);
const WorkView = onDemand(async () => (await import("./objects/work.tsx")).WorkView);

/** What a name stands for. An `absent` group has only backups, such as those of an earlier deployment. */
export type Found = "store" | "object" | "machine" | "deleted" | "absent" | "missing";

export type Tab = readonly [view: string, title: string];

const allTabs: readonly (readonly [...Tab, fits: readonly Found[]])[] = [
  ["overview", "Overview", ["store", "object", "machine"]],
  ["cluster", "Cluster", ["store", "object", "machine"]],
  ["data", "Data", ["store"]],
  ["tables", "Tables", ["object", "machine"]],
  ["coordination", "Locks", ["store"]],
  ["work", "Pending work", ["object"]],
  ["backups", "Backups", ["store", "object", "machine", "deleted", "absent"]],
  ["live", "Live", ["store"]],
];

export function tabsOf(found: Found | undefined, isLive: boolean): readonly Tab[] {
  return allTabs.flatMap(([view, title, fits]) =>
    found !== undefined && fits.includes(found) && (isLive || view !== "live") ? [[view, title] as const] : [],
  );
}

/**
 * Looks the group up before any view reads it, because a read of keys would create it. Each change of the view looks
 * again, because the former one may have deleted or restored the group.
 */
export function useGroup(session: Session, view: string, isWanted: boolean): Loaded<Found | undefined> {
  const { group } = session;
  const loaded = useLoaded(async () => (isWanted ? await lookUp(session) : undefined), `${isWanted} ${group}`);
  const last = useRef({ group, view });
  useLayoutEffect(() => {
    if (last.current.group === group && last.current.view !== view) loaded.reload();
    last.current = { group, view };
  }, [group, view]);
  return isWanted && group === defaultGroup ? { ...loaded, value: "store" } : loaded;
}

async function lookUp({ admin, group }: Session): Promise<Found> {
  if (group === defaultGroup) return "store";
  // If no node responds, the kind of a bound group is unknown. An object has all the tabs of a state machine.
  const likely = isBound(group) ? "object" : "store";
  try {
    return (await admin.status()).kind ?? likely;
  } catch (error) {
    if (hasCode(error, "group_deleted")) return "deleted";
    // No view creates a bound group, and its backups matter most when its nodes are lost.
    if (likely === "object" && hasCode(error, "unavailable", "timeout")) return likely;
    if (!hasCode(error, "group_not_found")) throw error;
    const listing = isBound(group) ? admin.getObject(...objectOf(group)) : admin.listBackups();
    return (await listing.catch(() => null))?.backups[0] === undefined ? "missing" : "absent";
  }
}

interface Options {
  readonly session: Session;
  readonly route: Route;
  readonly found: Loaded<Found | undefined>;
  readonly isLive: boolean;
}

export function GroupPage({ session, route, found, isLive }: Options): VNode {
  const { value, error, reload } = found;
  const views = tabsOf(value, true).map(([view]) => view);
  const view = views.includes(route.view) ? route.view : views.find((one) => one === "overview");
  switch (view) {
    case "overview":
      return <Overview session={session} isLive={isLive} />;
    case "cluster":
      return <ClusterView session={session} />;
    case "data":
      return <DataView session={session} route={route} />;
    case "tables":
      return <TablesView session={session} route={route} />;
    case "coordination":
      return <CoordinationView session={session} />;
    case "work":
      return <WorkView session={session} />;
    case "backups":
      return isBound(session.group) ? (
        <ObjectBackups session={session} restored={reload} />
      ) : (
        <BackupsView session={session} />
      );
    case "live":
      return <LiveView session={session} hasTour={route.parameters.has("tour")} />;
    default:
      if (found.isLoading || (value === undefined && error === undefined)) return <Waiting hint="" />;
      return error === undefined ? (
        <NoGroup session={session} found={found} />
      ) : (
        <Problem error={error} retry={reload} />
      );
  }
}

function NoGroup({ session, found: { value, reload } }: Pick<Options, "session" | "found">): VNode {
  const { group, admin, rights } = session;
  const name = shownName(group);
  const work = useWork();
  if (value !== "missing") {
    return (
      <section>
        <h1>{value === "deleted" ? `${name} was deleted` : `${name} has only backups`}</h1>
        {mayOpen(rights, "backups") && (
          <p>
            To bring it back, restore one of <a href={linkToGroup("backups", group)}>its backups</a>.
          </p>
        )}
      </section>
    );
  }
  // Without an admin's rights, only its first use creates a group.
  const create = (): Promise<unknown> => (isAdmin(rights) ? admin.putGroup(group) : admin.ready()).then(reload);
  return (
    <section>
      <h1>There is no group {name}</h1>
      <p>
        Check its name
        {mayOpen(rights, "groups") && (
          <>
            , or find it in <a href={linkTo("groups")}>the list</a>
          </>
        )}
        .
      </p>
      {!isBound(group) && mayWrite(rights) && (
        <Button disabled={work.isBusy} onClick={() => work.run(create)}>
          Create {name}
        </Button>
      )}
      <WorkProgress work={work} />
    </section>
  );
}
