/** Explains a failed connection by the settings of the network. */

import { proxyFor } from "./proxy.ts";

/** Undefined unless a certificate or a proxy may be the cause. */
export function networkFailure(url: string, error: unknown): string | undefined {
  if (error instanceof Error && error.cause instanceof Error) return networkFailure(url, error.cause);
  const { code = "", message = "" } = Object(error) as Partial<NodeJS.ErrnoException>;
  if (/SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY)|CERT_UNTRUSTED/.test(code)) {
    return `The certificate of ${url} is not trusted (${message}). Name its authority with NODE_EXTRA_CA_CERTS or --cacert.`;
  }
  if (/ALERT_(?:BAD_CERTIFICATE|CERTIFICATE_REQUIRED|UNKNOWN_CA)/.test(code)) {
    return `${url} requires a client certificate that it trusts. Name one with --cert and --cert-key.`;
  }
  const proxy = proxyFor(new URL(url));
  if (proxy === undefined) return undefined;
  const reason = (message === "" ? code : message).replace(/\.$/, "");
  return `Cannot reach ${url} through the ${proxy.name}: ${reason}. NO_PROXY lists the hosts that need no proxy.`;
}
