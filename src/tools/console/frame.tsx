/** The page around the views: the group, the navigation, and signing in and out. */

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { shownName } from "./data/names.ts";
import { GroupChoice } from "./group-choice.tsx";
import { Field, Problem } from "./parts.tsx";
import { linkTo, type Route } from "./route.ts";
import { defaultGroup, describeRights, mayOpen } from "./rights.ts";
import { keepToken, Session } from "./session.ts";

const iconUrl = new URL("icon.svg", import.meta.url).href;

const views = [
  ["overview", "Overview"],
  ["cluster", "Cluster"],
  ["data", "Data"],
  ["coordination", "Locks"],
  ["backups", "Backups"],
  ["groups", "Groups"],
  ["objects", "Objects"],
  ["tokens", "Tokens"],
] as const;
const liveView = ["live", "Live"] as const;

interface FrameOptions {
  readonly session: Session;
  readonly route: Route;
  /** Whether the cluster runs on this machine and shows its messages. */
  readonly isLive: boolean;
  readonly hasStore: boolean;
  readonly hasClasses: boolean;
  readonly signOut: () => void;
  readonly children: ComponentChildren;
}

export function Frame({ session, route, isLive, hasStore, hasClasses, signOut, children }: FrameOptions): VNode | null {
  const group = session.group === defaultGroup ? "" : session.group;
  const { rights } = session;
  const exists = (view: string): boolean => (view === "objects" ? hasClasses || !hasStore : hasStore);
  const open = [...views, ...(isLive ? [liveView] : [])].filter(([view]) => exists(view) && mayOpen(rights, view));
  const key = route.parameters.get("key") ?? "";
  const page = open.find(([view]) => view === route.view)?.[1];
  const tabTitle = [shownName(key), page, group, "durable-raft"].filter(Boolean).join(" · ");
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
        <a class="brand" href={linkTo("overview", { group })}>
          <img src={iconUrl} alt="" width="24" height="24" />
          durable-raft
        </a>
        <nav aria-label="Views">
          {open.map(([view, title]) => (
            <a key={view} href={linkTo(view, { group })} aria-current={route.view === view ? "page" : undefined}>
              {title}
            </a>
          ))}
        </nav>
        {route.view !== "objects" && <GroupChoice session={session} view={route.view} />}
        {session.token !== "" && (
          <button type="button" class="button" onClick={signOut} title={describeRights(rights)}>
            Sign out{rights.name !== null && ` ${rights.name}`}
          </button>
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
