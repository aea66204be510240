/** Chooses the proxy of an address by the variables that curl and etcdctl read. */

import { BlockList, isIP } from "node:net";
import { isLoopback, warn } from "../../../client/base/arguments.ts";

type Environment = Readonly<Record<string, string | undefined>>;

export interface HttpProxy {
  readonly url: URL;
  /** For messages, so it has no password. */
  readonly name: string;
}

/** Undefined for a direct connection. */
export function proxyFor(target: URL, environment: Environment = process.env): HttpProxy | undefined {
  const found = firstSet(environment, target.protocol.replace(":", "_proxy"), "all_proxy");
  const exempt =
    firstSet(environment, "no_proxy")
      ?.value.toLowerCase()
      .split(/[\s,;]+/) ?? [];
  if (found === undefined || isLoopback(target.href) || exempt.some((rule) => matches(rule, target))) {
    return undefined;
  }
  const address = found.value.includes("://") ? found.value : `http://${found.value}`;
  if (/^https?:/i.test(address) && URL.canParse(address)) {
    const url = new URL(address);
    return { url, name: `proxy ${url.origin} (${found.name})` };
  }
  warn(`${found.name} is ignored, because it is not an address such as http://proxy:3128.`, "raftctl");
  return undefined;
}

function firstSet(environment: Environment, ...names: string[]): { name: string; value: string } | undefined {
  return names
    .flatMap((name) => [name, name.toUpperCase()])
    .map((name) => ({ name, value: environment[name]?.trim() ?? "" }))
    .find(({ value }) => value !== "");
}

/** A rule is `*`, a subnet, or a host with its subdomains and an optional port. */
function matches(rule: string, target: URL): boolean {
  const host = hostOf(target);
  const [, network = rule, bits] = /^(.+)\/(\d+)$/.exec(rule) ?? [];
  if (isIP(network) !== 0) {
    const [family, maxBits] = isIP(network) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
    const subnet = new BlockList();
    subnet.addSubnet(network, Math.min(Number(bits ?? maxBits), maxBits), family);
    return subnet.check(host, family);
  }
  const suffix = rule.replace(/^\*?\.?/, ".");
  return rule === "*" || ["", `:${portOf(target)}`].some((port) => `.${target.hostname}${port}`.endsWith(suffix));
}

/** Without the brackets of IPv6. */
export function hostOf({ hostname }: URL): string {
  return hostname.replaceAll(/[[\]]/g, "");
}

export function portOf({ port, protocol }: URL): number {
  return port === "" ? (protocol === "https:" ? 443 : 80) : Number(port);
}
