/** The page around the views: the group, the navigation, and signing in and out. */

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { shownName } from "./data/names.ts";
import { GroupChoice } from "./group-choice.tsx";
import type { Tab } from "./group-page.tsx";
import { Field, Problem } from "./parts.tsx";
import { linkTo, linkToGroup, type Route } from "./route.ts";
import { defaultGroup, describeRights } from "./rights.ts";
import { keepToken, Session } from "./session.ts";

const iconUrl = new URL("icon.svg", import.meta.url).href;

export const deploymentViews: readonly Tab[] = [
  ["groups", "Groups"],
  ["tokens", "Tokens"],
];

interface FrameOptions {
  readonly session: Session;
  readonly route: Route;
  readonly hasStore: boolean;
  /** The views of the deployment. */
  readonly views: readonly Tab[];
  /** The views of the group. Null without a group. */
  readonly tabs: readonly Tab[] | null;
  readonly signOut: () => void;
  readonly children: ComponentChildren;
}

export function Frame({ session, route, hasStore, views, tabs, signOut, children }: FrameOptions): VNode | null {
  const { rights, group } = session;
  const key = route.parameters.get("key") ?? "";
  const page = [...views, ...(tabs ?? [])].find(([view]) => view === route.view)?.[1];
  const tabTitle = [shownName(key), page, group !== defaultGroup && shownName(group), "durable-raft"]
    .filter(Boolean)
    .join(" · ");
  const links = (all: readonly Tab[]): VNode[] =>
    all.map(([view, title]) => (
      <a key={view} href={linkToGroup(view, group)} aria-current={route.view === view ? "page" : undefined}>
        {title}
      </a>
    ));
  useEffect(() => {
    document.title = tabTitle;
    return () => void (document.title = "durable-raft");
  }, [tabTitle]);
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => skip(event)}>
        Skip to the content
      </a>
      <header>
        <div class="bar">
          <a class="brand" href={linkTo("overview")}>
            <img src={iconUrl} alt="" width="24" height="24" />
            <span>durable-raft</span>
          </a>
          {views.length > 0 && <nav aria-label="Deployment">{links(views)}</nav>}
          {session.token !== "" && (
            <button type="button" class="button" onClick={signOut} title={describeRights(rights)}>
              Sign out{rights.name !== null && ` ${rights.name}`}
            </button>
          )}
        </div>
        {tabs !== null && (
          <div class="bar tabs">
            <GroupChoice
              session={session}
              hasStore={hasStore}
              view={tabs.some(([view]) => view === route.view) ? route.view : "overview"}
            />
            <nav aria-label="Views">{links(tabs)}</nav>
          </div>
        )}
      </header>
      <main id="main" tabIndex={-1}>
        {children}
      </main>
    </>
  );
}

/**
 * Moves the focus to the content. Following the link to `#main` would replace the fragment of the address, which
 * selects the view.
 */
function skip(event: Event): void {
  event.preventDefault();
  document.querySelector<HTMLElement>("#main")?.focus();
}

interface SignInOptions {
  /** The error with which the last token was refused. Undefined if no token has been tried yet. */
  readonly error: unknown;
  readonly signIn: (token: string) => void;
}

export function SignIn({ error, signIn }: SignInOptions): VNode | null {
  const [token, setToken] = useState("");
  const [isKept, setKept] = useState(false);
  const [problem, setProblem] = useState<unknown>(error);
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    try {
      await new Session(token.trim(), defaultGroup).enter();
      keepToken(token.trim(), isKept);
      signIn(token.trim());
    } catch (error_) {
      setProblem(error_);
      setBusy(false);
    }
  };
  return (
    <main class="sign-in">
      <img src={iconUrl} alt="" width="48" height="48" />
      <h1>durable-raft</h1>
      <form onSubmit={(event) => void submit(event)}>
        <Field
          label="Token"
          isSecret
          value={token}
          onInput={setToken}
          required
          hint="The deployment's API_TOKEN, or a token that an admin has created for you."
        />
        <label class="check">
          <input type="checkbox" checked={isKept} onChange={(event) => setKept(event.currentTarget.checked)} /> Keep it
          in this browser
        </label>
        <Problem error={refusalOf(problem) ?? problem} />
        <button class="button main" disabled={isBusy}>
          Sign in
        </button>
      </form>
    </main>
  );
}

function refusalOf(problem: unknown): string | undefined {
  const code = problem instanceof RaftError ? problem.code : undefined;
  if (code === "unauthorized") return "No such token. It may have expired or been revoked.";
  if (code === "forbidden") {
    return "Your sign-in gives you no rights here. Enter a token, or ask an admin for a rule in RAFT_JWT.";
  }
  return undefined;
}
