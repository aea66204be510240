/**
 * Decides which URLs effects may call.
 *
 * An effect's URL can come from the caller of the method that adds it. So it must be a public https address whose host
 * `RAFT_EFFECT_HOSTS` lists. That is checked when the method adds the effect, and again before each try.
 */

const loopback = new Set(["localhost", "127.0.0.1", "[::1]"]);
/** Names that only private networks and clouds know (RFC 6761, RFC 6762 and RFC 8375, and ICANN's `.internal`). */
const privateNames = /(?:^|\.)(?:internal|local|localhost|localdomain|lan|home|corp|intranet|private|arpa)$/;

/**
 * Returns why this URL may not be called, in a message that says what to do, or null.
 *
 * @param allowed host names, with a port if it is not 443. `*.example.com` stands for all names below `example.com`
 */
export function hostRefusal(address: string, allowed: readonly string[]): string | null {
  const url = URL.canParse(address) ? new URL(address) : null;
  if (url === null) return `${address} is not a URL. Write it in full, such as https://api.example.com/orders.`;
  const name = url.hostname.replace(/\.$/, "");
  const isLoopback = loopback.has(name);
  if (url.protocol !== "https:" && !(url.protocol === "http:" && isLoopback)) {
    return `Effects call https URLs only, not ${url.protocol}//${url.host}.`;
  }
  if (url.username !== "" || url.password !== "") return "Put the credentials into secretHeaders, not into the URL.";
  if (!isLoopback && isPrivate(name)) return `${name} is not a public host name, so effects can't call it.`;
  if (allowed.some((pattern) => matches(pattern, url, name))) return null;
  return `Effects may not call ${url.host}. To allow it, add it to RAFT_EFFECT_HOSTS in the [vars] of wrangler.toml.`;
}

/** Addresses count as private, because a public service has a name. */
function isPrivate(name: string): boolean {
  // `URL` has brought all spellings of an address into one form.
  const isAddress = name.startsWith("[") || /^[\d.]+$/.test(name);
  return isAddress || !name.includes(".") || privateNames.test(name);
}

function matches(pattern: string, url: URL, name: string): boolean {
  const [, host = "", port = ""] = /^(.*?)(?::(\d+))?$/.exec(pattern.toLowerCase()) ?? [];
  if (port !== url.port) return false;
  return host.startsWith("*.") ? name.endsWith(host.slice(1)) && name.length > host.length - 1 : name === host;
}
