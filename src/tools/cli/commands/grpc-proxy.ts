/** `grpc-proxy`: serves etcd's gRPC API on this machine, in front of the store. */

import { once } from "node:events";
import type { Command } from "commander";
import { refuseExposure } from "../../../client/base/plain-text.ts";
import { contextOf, untilInterrupted } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import type { Certificates } from "../grpc/listener.ts";
import { readPem, readTls } from "../network/certificates.ts";
import { serviceTokenHeaders } from "../service-token.ts";

interface ProxyFlags {
  readonly listen: string;
  readonly advertiseClientUrl?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly trustedCaFile?: string;
}

/**
 * The same problem is printed at most once in this time. While the store is unreachable, each call fails for the same
 * reason.
 */
const repeatAfterMs = 10_000;

export function addGrpcProxyCommand(program: Command): void {
  const command = program
    .command("grpc-proxy")
    .description("serve etcd's gRPC API for etcdctl, Kubernetes and other clients")
    .option("--listen <address>", "IP address and port; any but loopback needs all three files", "127.0.0.1:2379")
    .option("--cert-file <file>", "certificate of the proxy, for TLS")
    .option("--key-file <file>", "key of that certificate")
    .option("--trusted-ca-file <file>", "accept only clients with a certificate from this authority")
    .option("--advertise-client-url <urls>", "addresses in the list of members, separated by commas")
    .action((flags: ProxyFlags) => serve(flags, command));
}

async function serve(flags: ProxyFlags, command: Command): Promise<void> {
  const { connection, output } = contextOf(command);
  const { url, group, token } = connection.settings;
  // The proxy forwards the credentials of its clients, even if it has none itself.
  refuseExposure(url);
  const certificates = readCertificates(flags);
  const interrupted = untilInterrupted();
  // Other commands should not wait for the gRPC library to load.
  const { startGrpcProxy } = await import("../grpc/proxy.ts");
  const proxy = await startGrpcProxy({
    url,
    group,
    token,
    headers: serviceTokenHeaders(),
    tls: readTls(command.optsWithGlobals()),
    listen: flags.listen,
    certificates,
    clientUrls: flags.advertiseClientUrl?.split(",").map(checkClientUrl),
    onProblem: withoutRepetitions((message) => output.note(message, "yellow")),
  });
  if (output.isJson) await output.json({ listen: proxy.url, url, group: connection.group });
  else await output.line(`Serving ${connection.name} on ${proxy.url}`);
  if (token !== undefined) output.note("Clients without credentials have the rights of the proxy's token.");
  if (!interrupted.aborted) await once(interrupted, "abort");
  await proxy.stop();
}

function readCertificates({ certFile, keyFile, trustedCaFile }: ProxyFlags): Certificates | undefined {
  if ((certFile ?? keyFile ?? trustedCaFile) === undefined) return undefined;
  if (certFile === undefined || keyFile === undefined) {
    throw new CliError("TLS needs both --cert-file and --key-file.", exitCode.usage);
  }
  return {
    cert: readPem(certFile),
    key: readPem(keyFile),
    trustedCa: trustedCaFile === undefined ? undefined : readPem(trustedCaFile),
  };
}

function checkClientUrl(url: string): string {
  if (/^https?:\/\/[^/\s]+$/.test(url) && URL.canParse(url)) return url;
  throw new CliError(`${JSON.stringify(url)} is not an address such as https://10.0.0.1:2379.`, exitCode.usage);
}

function withoutRepetitions(print: (message: string) => void): (message: string) => void {
  let last = { message: "", atMs: 0 };
  return (message) => {
    if (message === last.message && performance.now() - last.atMs < repeatAfterMs) return;
    last = { message, atMs: performance.now() };
    print(message);
  };
}
