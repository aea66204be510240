/** Recognizes requests that a browser sends for a page of another origin. */

import { accessSettingsOf } from "../../cluster/target.ts";
import type { Env } from "../../env.ts";

/**
 * Whether a page of another origin has caused the request, and `RAFT_ACCESS.origins` does not list that origin. A page can
 * change neither header. Images, scripts and links have `Sec-Fetch-Site` but no `Origin`, and Chromium's WebSockets have
 * `Origin` alone. `Sec-Fetch-Site` comes first, because it stays true behind a proxy that changes the host.
 */
export function isFromOtherOrigin({ headers, url }: Request, env: Env): boolean {
  const [site, origin] = [headers.get("sec-fetch-site"), headers.get("origin")];
  if (site === null ? origin === null || origin === new URL(url).origin : ownSites.has(site)) return false;
  return !isListedOrigin(origin, env);
}

export function isListedOrigin(origin: string | null, env: Env): boolean {
  return origin !== null && accessSettingsOf(env).origins.includes(origin);
}

/** `none` is an address that the user has entered. */
const ownSites: ReadonlySet<string> = new Set(["same-origin", "none"]);
