/** Reads the certificates with which raftctl connects. */

import { readFileSync } from "node:fs";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import { CliError, exitCode, messageOf } from "../exit.ts";

interface TlsFlags {
  readonly cacert?: string;
  readonly cert?: string;
  readonly certKey?: string;
}

/** Undefined without any of the flags. */
export function readTls({ cacert, cert, certKey = cert }: TlsFlags): SecureContextOptions | undefined {
  if ((cacert ?? certKey) === undefined) return undefined;
  const [ca, own, key] = [cacert, cert, certKey].map((path) => (path === undefined ? undefined : readPem(path)));
  try {
    createSecureContext({ cert: own, key });
  } catch (error) {
    throw new CliError(
      `--cert and --cert-key must name a certificate and its key: ${messageOf(error)}`,
      exitCode.usage,
    );
  }
  return { ca, cert: own, key };
}

export function readPem(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw new CliError(`${path} cannot be read: ${messageOf(error)}`, exitCode.usage);
  }
}
