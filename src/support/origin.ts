/** Recognizes the requests of a page of another origin, to which a browser adds the user's credentials. */

/**
 * The values of `Sec-Fetch-Site` that rule out a page of another origin. `none` means that the user has entered the
 * address.
 */
const ownSites: ReadonlySet<string> = new Set(["same-origin", "none"]);
/** A port serves one scheme, and no page can be forged on the way to a loopback address. */
const localServer = /^(?:localhost|127\.0\.0\.1|\[::1\]):\d+$/;

/**
 * Whether a page of another origin has caused the request, and `RAFT_ACCESS.origins` does not list that origin. A page can
 * change neither header. Images, scripts and links have `Sec-Fetch-Site` but no `Origin`, and Chromium's WebSockets have
 * `Origin` alone. `Sec-Fetch-Site` comes first, because it stays true behind a proxy that changes the host.
 *
 * @param listed returns `RAFT_ACCESS.origins`
 */
export function isFromOtherOrigin({ headers, url }: Request, listed: () => readonly string[]): boolean {
  const [site, origin] = [headers.get("sec-fetch-site"), headers.get("origin")];
  if (site === null ? origin === null || isOwnOrigin(origin, headers, new URL(url)) : ownSites.has(site)) return false;
  return origin === null || !listed().includes(origin);
}

/**
 * A Worker may have rewritten the URL, or a proxy may have ended TLS. `Host` then still names the site, but its scheme is
 * unknown. The site is taken to be https, because an http page of the same host can be forged in transit.
 */
function isOwnOrigin(origin: string, headers: Headers, url: URL): boolean {
  const host = headers.get("host") ?? url.host;
  if (origin === `https://${host}`) return true;
  if (origin.startsWith("http:") && headers.get("x-forwarded-proto") === "https") return false;
  return origin === url.origin || (origin === `http://${host}` && localServer.test(host));
}
