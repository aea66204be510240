/** Names the client behind an IP address. */

/**
 * The part of an IP address that identifies one client, for the name of a rate limit. That is a whole IPv4 address, and
 * the first 64 bits of an IPv6 address, because a client chooses the other bits freely. A port is ignored. All missing or
 * invalid addresses share the name `unknown`.
 *
 * @example
 * ```ts
 * import { ipName } from "durable-raft/hono";
 *
 * console.log(ipName("2001:DB8:0:1::5")); // 2001:db8:0:1::/64
 * ```
 */
export function ipName(address: string | null | undefined): string {
  const text = (address ?? "").trim();
  const [, ipv4] = /^(\d{1,3}(?:\.\d{1,3}){3})(?::\d+)?$/.exec(text) ?? [];
  if (ipv4 !== undefined) return hostOf(ipv4) ?? "unknown";
  const [, ipv6] = /^\[?([\da-f:.]+)(?:%[\w.-]+)?(?:\](?::\d+)?)?$/i.exec(text) ?? [];
  const host = hostOf(`[${ipv6}]`)?.slice(1, -1);
  if (host === undefined) return "unknown";
  const [head = [], tail = []] = host.split("::").map((half) => half.split(":").filter(Boolean));
  const groups = [...head, ...Array.from({ length: 8 - head.length - tail.length }, () => "0"), ...tail];
  // Mapped addresses and those of NAT64 end in the address of an IPv4 client. All of them share one /64.
  if (["0:0:0:0:0:ffff", "64:ff9b:0:0:0:0"].includes(groups.slice(0, 6).join(":"))) {
    const words = groups.slice(6).map((group) => Number.parseInt(group, 16));
    return words.flatMap((word) => [word >> 8, word & 255]).join(".");
  }
  return `${groups.slice(0, 4).join(":")}::/64`;
}

/** The canonical spelling of an address. Undefined if it is invalid. */
function hostOf(address: string): string | undefined {
  return URL.canParse(`http://${address}`) ? new URL(`http://${address}`).hostname : undefined;
}
