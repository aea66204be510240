/** The signed-in user: a token, and the clients that send it. */

import { isExposed } from "../../client/base/plain-text.ts";
import { connect, RaftAdmin, type RaftClient, RaftError, type ReadOptions } from "../../client/index.ts";
import { allRights, type Rights } from "./rights.ts";

const storedToken = "durable-raft-token";
/** Changes with each sign-out in any tab. A tab keeps a copy with its token, which is valid while the two agree. */
const lastSignOut = "durable-raft-sign-out";

/**
 * Returns the URL of the API, which may be mounted below a path. The page is served either at that URL, or from the
 * folder of its script, one level below.
 */
export function storeUrl(): string {
  const isBesideScript = new URL(".", location.href).href === new URL(".", import.meta.url).href;
  const { origin, pathname } = isBesideScript ? new URL("..", import.meta.url) : location;
  return origin + pathname.replace(/\/$/, "");
}

export interface Entrance {
  readonly rights: Rights;
  readonly hasStore: boolean;
  /** When the token expires, in RFC 3339. */
  readonly expiresAt: string | null;
}

export class Session {
  readonly token: string;
  readonly group: string;
  readonly rights: Rights;
  readonly client: RaftClient;
  readonly admin: RaftAdmin;
  /** The options of the reads of keys. */
  readonly reads: Pick<ReadOptions, "consistency">;

  constructor(token: string, group: string, rights: Rights = allRights, reads: Session["reads"] = {}) {
    this.reads = reads;
    this.token = token;
    this.group = group;
    this.rights = rights;
    const signed = token === "" ? {} : { token };
    this.client = connect({ url: storeUrl(), ...signed, group });
    this.admin = new RaftAdmin(this.client);
  }

  /**
   * Checks the token, and returns its rights. A Worker without a store keeps no tokens, so only an admin can sign in
   * there.
   */
  async enter(): Promise<Entrance> {
    try {
      const caller = await this.admin.whoAmI();
      return {
        rights: caller,
        hasStore: caller.name !== null || (await this.hasStore()),
        expiresAt: caller.expires_at,
      };
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== "not_found") throw error;
      return { rights: allRights, hasStore: false, expiresAt: null };
    }
  }

  /** `RAFT_NODE` can have a state machine in place of the store. A registry that is down must not hold up the page. */
  private async hasStore(): Promise<boolean> {
    const page = await this.admin
      .listRegisteredGroups({ limit: 1, signal: AbortSignal.timeout(2000) })
      .catch(() => null);
    return page?.has_store !== false;
  }

  /**
   * Returns a session for an outage. It may only read, and its reads return what one node has stored, without a leader.
   */
  stale(): Session {
    return new Session(this.token, this.group, { ...this.rights, role: "reader" }, { consistency: "stale" });
  }
}

/** The token of this tab, or the one that the user asked to keep. */
export function readToken(): string {
  // The client refuses to send it from here, which the form for signing in explains.
  if (isExposed(storeUrl())) return "";
  if (sessionStorage.getItem(lastSignOut) !== localStorage.getItem(lastSignOut)) sessionStorage.removeItem(storedToken);
  return sessionStorage.getItem(storedToken) ?? localStorage.getItem(storedToken) ?? "";
}

export function keepToken(token: string, beyondTab: boolean): void {
  sessionStorage.setItem(storedToken, token);
  const mark = localStorage.getItem(lastSignOut);
  if (mark === null) sessionStorage.removeItem(lastSignOut);
  else sessionStorage.setItem(lastSignOut, mark);
  if (beyondTab) localStorage.setItem(storedToken, token);
}

export function isTokenKept(): boolean {
  return localStorage.getItem(storedToken) !== null;
}

/** Signs out all tabs, also those that show another site at the moment. */
export function clearToken(): void {
  sessionStorage.removeItem(storedToken);
  localStorage.removeItem(storedToken);
  localStorage.setItem(lastSignOut, String(Date.now()));
}

/** Reports a sign-out in another tab. Returns a function that ends the reports. */
export function onSignOut(report: () => void): () => void {
  let known = localStorage.getItem(lastSignOut);
  const check = (): void => {
    const before = known;
    known = localStorage.getItem(lastSignOut);
    if (known !== before && readToken() === "") report();
  };
  const ended = new AbortController();
  // A page that returns from the browser's cache has missed the events of the storage.
  for (const event of ["storage", "pageshow"]) addEventListener(event, check, { signal: ended.signal });
  return () => ended.abort();
}
