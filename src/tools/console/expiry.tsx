/** Notices that a sign-in has expired, and renews it without leaving the view, so that an unsaved edit stays. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { RaftError } from "../../client/index.ts";
import { type Loaded, useLoaded } from "./loading.ts";
import { Button, Dialog, Field } from "./parts.tsx";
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
  const last = useRef({ token, value: loaded.value });
  const isSignedOut = token === "" && last.current.token !== "";
  if (loaded.value !== undefined || isSignedOut) last.current = { token, value: loaded.value };
  return { ...loaded, value: last.current.value };
}

interface Options {
  /** Empty if a proxy such as Cloudflare Access signs the requests. */
  readonly token: string;
  readonly signIn: (token: string) => void;
  readonly retry: () => void;
}

export function Expired({ token, signIn, retry }: Options): VNode {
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
  return (
    <>
      <p class="notice bad" role="alert">
        <b>Your sign-in has expired.</b> What you see may be out of date.{" "}
        {token === "" ? (
          <>
            <a href={location.href} target="_blank" rel="noreferrer">
              Sign in again in a new tab
            </a>
            , and then <Button onClick={retry}>Continue here</Button>
          </>
        ) : (
          <Button onClick={() => setTyped("")}>Sign in again…</Button>
        )}
      </p>
      {typed !== null && (
        <Dialog title="Sign in again" action="Sign in" perform={perform} close={() => setTyped(null)}>
          <Field label="Token" isSecret value={typed} onInput={setTyped} required />
        </Dialog>
      )}
    </>
  );
}
