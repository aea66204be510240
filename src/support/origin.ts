/** Recognizes the requests of a page of another origin, to which a browser adds the user's credentials. */

/**
 * The values of `Sec-Fetch-Site` that rule out a page of another origin. `none` means that the user has entered the
 * address.
 */
const ownSites: ReadonlySet<string> = new Set(["same-origin", "none"]);

/**
 * Whether a page of another origin has caused the request, and `RAFT_ACCESS.origins` does not list that origin. A page can
 * change neither header. Images, scripts and links have `Sec-Fetch-Site` but no `Origin`, and Chromium's WebSockets have
 * `Origin` alone. `Sec-Fetch-Site` comes first, because it stays true behind a proxy that changes the host.
 *
 * @param listed returns `RAFT_ACCESS.origins`
 */
export function isFromOtherOrigin({ headers, url }: Request, listed: () => readonly string[]): boolean {
  const [site, origin] = [headers.get("sec-fetch-site"), headers.get("origin")];
  if (site === null ? origin === null || origin === new URL(url).origin : ownSites.has(site)) return false;
  return origin === null || !listed().includes(origin);
}
