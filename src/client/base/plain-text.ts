/** Keeps credentials from crossing the internet unencrypted. */

import { invalid, isLoopback, warn } from "./arguments.ts";

/**
 * Names without a dot, and those below a top-level domain that the public DNS does not have: the reserved ones (RFC 6761,
 * RFC 6762, RFC 8375 and ICANN's `.internal`), and those of routers, Kubernetes, Consul, Docker and Fly.io.
 */
const privateName =
  /^[^.]+$|\.(?:localhost|test|example|invalid|local|home\.arpa|internal|localdomain|lan|home|corp|intranet|private|svc|default|etcd|consul|docker|flycast)$/;
/** Only an internationalized top-level domain has a hyphen or a digit. Kubernetes has names such as `etcd-0.etcd-peers`. */
const serviceName = /\.(?!xn--)[a-z]+[\d-][^.]*$/;
/** RFC 1918, link-local addresses, and the shared ones of RFC 6598, which Tailscale uses. */
const privateIpv4 =
  /^(?:10|192\.168|172\.(?:1[6-9]|2\d|3[01])|169\.254|100\.(?:6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\.[\d.]+$/;
/** Unique local and link-local addresses. */
const privateIpv6 = /^\[(?:f[cd][\da-f]{2}|fe[89ab][\da-f]):/;

/** Whether requests to this address could be read on the internet. */
export function isExposed(address: string): boolean {
  // `URL` brings all spellings of a host into one form.
  const url = URL.parse(address);
  if (url?.protocol !== "http:" || isLoopback(address)) return false;
  const host = url.hostname.replace(/\.$/, "");
  const forms = host.startsWith("[") ? [privateIpv6] : [privateName, serviceName, privateIpv4];
  return !forms.some((form) => form.test(host));
}

export function refuseExposure(url: string): void {
  if (!isExposed(url)) return;
  const { host } = new URL(url);
  throw invalid(
    `Credentials for http://${host} would not be encrypted. Use https://${host}. In a private network, use a private ` +
      "address, or a name that ends in .internal, .local or .svc.",
  );
}

/** Call it with each address that gets a token or a password. Throws for a public host, and warns of a private one. */
export function guardCredentials(url: string, program?: string): void {
  refuseExposure(url);
  if (/^http:/i.test(url) && !isLoopback(url)) warn(`Credentials for ${url} are not encrypted. Use https://.`, program);
}
