/** Notices that a sign-in has ended, and renews it without leaving the view, so that an unsaved edit stays. */

import type { ComponentChildren, VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { type Loaded, useLoaded } from "./loading.ts";
import { Button, Dialog, Field, SignInAgain } from "./parts.tsx";
import { defaultGroup } from "./rights.ts";
import { type Entrance, isTokenKept, keepToken, Session } from "./session.ts";

/** The server accepts a token for a few seconds after its expiry, and the browser's clock may be ahead. */
const minPauseMs = 3000;
/** A timer with a longer delay fires at once. */
const maxPauseMs = 2 ** 31 - 1;

/** Checks the token, and again when it expires. The value stays while a new token replaces an expired one. */
export function useEntrance(token: string): Loaded<Entrance> {
  const loaded = useLoaded(
    () => new Session(token, defaultGroup).enter(),
    token,
    (entrance) => {
      const time = entrance?.expiresAt ?? null;
      return time === null ? null : Math.min(Math.max(Date.parse(time) - Date.now(), minPauseMs), maxPauseMs);
    },
  );
  const last = useRef(loaded.value);
  last.current = loaded.value ?? last.current;
  return { ...loaded, value: last.current };
}

interface Options {
  readonly token: string;
  readonly entry: Loaded<Entrance>;
  readonly signIn: (token: string) => void;
  /** Gets the notice to show if the sign-in has ended. */
  readonly children: (notice: VNode | null) => ComponentChildren;
}

/** Also lets each refusal on the page offer a new sign-in, because nothing announces that a token is revoked. */
export function Renewal({ token, entry, signIn, children }: Options): VNode {
  const retry = entry.reload;
  // A proxy such as Cloudflare Access signs the requests of a visit without a token.
  const [hasProxy] = useState(token === "");
  const [typed, setTyped] = useState<string | null>(null);
  const perform = async (): Promise<void> => {
    const next = typed?.trim() ?? "";
    await new Session(next, defaultGroup).enter().catch((error: unknown) => {
      const isRefused = error instanceof RaftError && error.code === "unauthorized";
      throw isRefused ? new Error("This token is invalid or has expired. Enter another one.") : error;
    });
    keepToken(next, isTokenKept());
    if (next === token) retry();
    else signIn(next);
  };
  const ask = (): void => setTyped("");
  const notice =
    entry.error !== undefined && entry.value !== undefined ? (
      <p class="notice bad" role="alert">
        <b>{token === "" && !hasProxy ? "You have signed out in another tab." : "Your sign-in has expired."}</b> What
        you see may be out of date.{" "}
        {hasProxy ? (
          <>
            <a href={location.href} target="_blank" rel="noreferrer">
              Sign in again in a new tab
            </a>
            , and then <Button onClick={retry}>Continue here</Button>
          </>
        ) : (
          <Button onClick={ask}>Sign in again…</Button>
        )}
      </p>
    ) : null;
  return (
    <SignInAgain.Provider value={hasProxy ? null : ask}>
      {children(notice)}
      {typed !== null && (
        <Dialog title="Sign in again" action="Sign in" perform={perform} close={() => setTyped(null)}>
          <Field label="Token" isSecret value={typed} onInput={setTyped} required />
        </Dialog>
      )}
    </SignInAgain.Provider>
  );
}
