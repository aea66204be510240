/** The console: a page for the data and the nodes of a deployment, over the public API alone. */

import "uplot/dist/uPlot.min.css";
import "./style.css";
import { render, type VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { BackupsView } from "./backups.tsx";
import { ClusterView } from "./cluster/view.tsx";
import { CoordinationView } from "./coordination.tsx";
import { DataView } from "./data/view.tsx";
import { Expired, useEntrance } from "./expiry.tsx";
import { Frame, SignIn } from "./frame.tsx";
import { GroupsView } from "./groups.tsx";
import { hasStage } from "./live/stage.ts";
import { LiveView } from "./live/view.tsx";
import { useLoaded } from "./loading.ts";
import { TablesView } from "./objects/tables.tsx";
import { ObjectsView } from "./objects/view.tsx";
import { Overview } from "./overview.tsx";
import { type Route, useRoute } from "./route.ts";
import { allRights, coversGroup, describeRights, firstGroup, mayOpen, type Rights } from "./rights.ts";
import { clearToken, readToken, Session } from "./session.ts";
import { TokensView } from "./tokens.tsx";

function Console(): VNode | null {
  const asked = useRoute();
  const [token, setToken] = useState(readToken);
  const entry = useEntrance(token);
  const { rights = allRights, hasStore = true } = entry.value ?? {};
  const route = hasStore ? asked : { ...asked, view: "objects" };
  const group = route.parameters.get("group") ?? firstGroup(rights);
  const session = useMemo(() => new Session(token, group, rights), [token, group, rights]);
  const live = useLoaded(() => hasStage(session), token);
  const mayList = entry.value?.hasStore === true && mayOpen(rights, "objects");
  const classes = useLoaded(async () => (mayList ? (await session.admin.listClasses()).classes : []), String(mayList));
  const hasClasses = (classes.value ?? []).length > 0;
  const signOut = (): void => {
    clearToken();
    setToken("");
  };
  if (entry.value === undefined && entry.error === undefined) return null;
  const { error } = entry;
  const isRefused =
    error instanceof RaftError && ["unauthorized", "forbidden", "no_token_configured"].includes(error.code);
  if (isRefused && entry.value === undefined) {
    return <SignIn error={token === "" && error.code === "unauthorized" ? undefined : error} signIn={setToken} />;
  }
  return (
    <Frame
      session={session}
      route={route}
      isLive={live.value === true}
      hasStore={hasStore}
      hasClasses={hasClasses}
      signOut={signOut}
    >
      {error !== undefined && entry.value !== undefined && (
        <Expired token={token} signIn={setToken} retry={entry.reload} />
      )}
      {mayOpen(rights, route.view) && coversGroup(rights, group) ? (
        <View key={group} session={session} route={route} isLive={live.value === true} />
      ) : (
        <Refusal rights={rights} group={group} />
      )}
    </Frame>
  );
}

function Refusal({ rights, group }: { readonly rights: Rights; readonly group: string }): VNode | null {
  return (
    <section>
      <h1>{coversGroup(rights, group) ? "This page is for admins" : `Your token has no access to ${group}`}</h1>
      <p>{describeRights(rights)} An admin of the deployment can give you another one.</p>
    </section>
  );
}

interface ViewOptions {
  readonly session: Session;
  readonly route: Route;
  readonly isLive: boolean;
}

function View({ session, route, isLive }: ViewOptions): VNode | null {
  switch (route.view) {
    case "overview":
      return <Overview session={session} isLive={isLive} />;
    case "live":
      return <LiveView session={session} hasTour={route.parameters.has("tour")} />;
    case "data":
      return <DataView session={session} route={route} />;
    case "coordination":
      return <CoordinationView session={session} />;
    case "backups":
      return <BackupsView session={session} />;
    case "groups":
      return <GroupsView session={session} />;
    case "objects":
      return route.parameters.has("data") ? (
        <TablesView session={session} route={route} />
      ) : (
        <ObjectsView session={session} route={route} />
      );
    case "tokens":
      return <TokensView session={session} />;
    default:
      return <ClusterView session={session} />;
  }
}

const root = document.querySelector("#app");
if (root !== null) render(<Console />, root);
