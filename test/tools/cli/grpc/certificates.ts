/** Creates certificates for tests with the command `openssl`. */

import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";

export const hasOpenssl = spawnSync("openssl", ["version"]).status === 0;

/** Paths of files in PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** Without an authority, the certificate is one. With it, the certificate is valid for 127.0.0.1, localhost and store.test. */
export function createKeyPair(folder: string, name: string, authority?: KeyPair): KeyPair {
  const [cert, key] = [join(folder, `${name}.crt`), join(folder, `${name}.key`)];
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1".split(" ");
  const leaf =
    "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,DNS:localhost,DNS:store.test".split(" ");
  const signing = authority === undefined ? [] : ["-CA", authority.cert, "-CAkey", authority.key, ...leaf];
  execFileSync("openssl", [...request, "-subj", `/CN=${name}`, "-keyout", key, "-out", cert, ...signing], {
    stdio: "pipe",
  });
  return { cert, key };
}
