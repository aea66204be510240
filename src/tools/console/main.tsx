/** The console: a page for the data and the nodes of a deployment, over the public API alone. */

import "uplot/dist/uPlot.min.css";
import "./style.css";
import { render, type VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { Renewal, useEntrance } from "./expiry.tsx";
import { keepFocus } from "./focus.ts";
import { deploymentViews, Frame, SignIn } from "./frame.tsx";
import { GroupPage, tabsOf, useGroup } from "./group-page.tsx";
import { GroupsView } from "./groups/view.tsx";
import { hasQuestions, mayLeave } from "./leaving.ts";
import { hasStage } from "./live/stage.ts";
import { useLoaded } from "./loading.ts";
import { onDemand } from "./on-demand.tsx";
import { type Route, useRoute } from "./route.ts";
import {
  allRights,
  coversGroup,
  defaultGroup,
  describeRights,
  firstGroup,
  isBound,
  mayOpen,
  type Rights,
} from "./rights.ts";
import { clearToken, onSignOut, readToken, Session } from "./session.ts";

const TokensView = onDemand(async () => (await import("./tokens.tsx")).TokensView);

/** A sign-out begins a new visit, which has nothing of what the former one has loaded. */
function Console(): VNode {
  const [visits, setVisits] = useState(0);
  return <Visit key={visits} end={() => setVisits((before) => before + 1)} />;
}

function Visit({ end }: { readonly end: () => void }): VNode | null {
  const route = useRoute();
  const [token, setToken] = useState(readToken);
  const entry = useEntrance(token);
  const { rights = allRights, hasStore = true } = entry.value ?? {};
  const group = route.parameters.get("group") ?? firstGroup(rights);
  const session = useMemo(() => new Session(token, group, rights), [token, group, rights]);
  // After a sign-out in another tab, an unsaved edit stays until the user signs in again.
  useLayoutEffect(() => onSignOut(() => (hasQuestions() ? setToken("") : end())), []);
  const signOut = (): void => {
    if (!mayLeave()) return;
    clearToken();
    end();
  };
  const { error } = entry;
  if (entry.value === undefined && error === undefined) return null;
  const isRefused =
    error instanceof RaftError && ["unauthorized", "forbidden", "no_token_configured"].includes(error.code);
  if (isRefused && entry.value === undefined) {
    return <SignIn error={token === "" && error.code === "unauthorized" ? undefined : error} signIn={setToken} />;
  }
  const hasGroup = hasStore || isBound(group);
  const shown = hasGroup ? route : { ...route, view: "groups" };
  return (
    <Renewal token={token} entry={entry} signIn={setToken}>
      {(notice) => <RoutedPage route={shown} {...{ session, hasStore, hasGroup, notice, signOut }} />}
    </Renewal>
  );
}

interface PageOptions {
  readonly session: Session;
  readonly route: Route;
  readonly hasStore: boolean;
  /** False in a Worker without a store, until the user has opened an object. */
  readonly hasGroup: boolean;
  readonly notice: VNode | null;
  readonly signOut: () => void;
}

function RoutedPage({ session, route, hasStore, hasGroup, notice, signOut }: PageOptions): VNode {
  const { rights, group } = session;
  const isLive = useLoaded(() => hasStage(session), session.token).value === true;
  const found = useGroup(session, route.view, hasGroup && coversGroup(rights, group));
  const views = deploymentViews.filter(([view]) => mayOpen(rights, view) && (hasStore || view === "groups"));
  const tabs = hasGroup ? tabsOf(found.value, isLive).filter(([view]) => mayOpen(rights, view)) : null;
  const content = (): VNode => {
    if (!mayOpen(rights, route.view) || !coversGroup(rights, group)) return <Refusal rights={rights} group={group} />;
    if (route.view === "groups") return <GroupsView session={session} hasStore={hasStore} />;
    if (route.view === "tokens") {
      return <TokensView session={isBound(group) ? new Session(session.token, defaultGroup, rights) : session} />;
    }
    return <GroupPage key={group} {...{ session, route, found, isLive }} />;
  };
  return (
    <Frame {...{ session, route, hasStore, views, tabs, signOut }}>
      {notice}
      {content()}
    </Frame>
  );
}

function Refusal({ rights, group }: { readonly rights: Rights; readonly group: string }): VNode {
  return (
    <section>
      <h1>{coversGroup(rights, group) ? "This page is for admins" : `Your token has no access to ${group}`}</h1>
      <p>{describeRights(rights)} An admin of the deployment can give you another one.</p>
    </section>
  );
}

const root = document.querySelector("#app");
if (root !== null) {
  keepFocus(root);
  render(<Console />, root);
}
