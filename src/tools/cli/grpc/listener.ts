/** Decides where the proxy may listen, and with which certificates. */

import { X509Certificate } from "node:crypto";
import { BlockList, isIP } from "node:net";
import { createSecureContext } from "node:tls";
import { CliError, exitCode } from "../exit.ts";

/** All in PEM. */
export interface Certificates {
  readonly cert: Buffer;
  readonly key: Buffer;
  /** As in etcd, each client must then present a certificate that one of these authorities has signed. */
  readonly trustedCa?: Buffer | undefined;
}

export interface ListenAddress {
  /** An IP address, in brackets if it has version 6. */
  readonly host: string;
  readonly port: number;
}

const loopback = new BlockList();
loopback.addSubnet("127.0.0.0", 8);
loopback.addAddress("::1", "ipv6");

/**
 * Parses the address, and throws if other machines could connect to it without a client certificate. Every client that
 * connects has the rights of the proxy's token.
 */
export function checkListener(address: string, certificates: Certificates | undefined): ListenAddress {
  const [, bracketed, plain, port = ""] = /^(?:\[(.+)\]|([^:]+)):(\d{1,5})$/.exec(address) ?? [];
  const ip = bracketed ?? (plain === "localhost" ? "127.0.0.1" : (plain ?? ""));
  if (isIP(ip) !== (bracketed === undefined ? 4 : 6) || Number(port) > 65_535) {
    const message = `${JSON.stringify(address)} is not an IP address with a port, such as 127.0.0.1:2379.`;
    throw new CliError(message, exitCode.usage);
  }
  if (!loopback.check(ip, bracketed === undefined ? "ipv4" : "ipv6") && certificates?.trustedCa === undefined) {
    const hint = "Listen on 127.0.0.1, or add --cert-file, --key-file and --trusted-ca-file.";
    throw new CliError(`Other machines can reach ${address}, so clients need certificates.`, exitCode.usage, hint);
  }
  if (certificates !== undefined) checkCertificates(certificates);
  return { host: bracketed === undefined ? ip : `[${ip}]`, port: Number(port) };
}

function checkCertificates({ cert, key, trustedCa }: Certificates): void {
  check("The certificate and its key", () => [new X509Certificate(cert), createSecureContext({ cert, key })]);
  // Node ignores an authority that it cannot read.
  if (trustedCa !== undefined) check("The trusted authority", () => new X509Certificate(trustedCa.toString()));
}

function check(subject: string, parse: () => unknown): void {
  try {
    parse();
  } catch (error) {
    throw new CliError(`${subject} cannot be used: ${(error as Error).message}`, exitCode.usage);
  }
}
