/** Runs the control plane of Kubernetes on loopback, and calls its API. */

import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { createKeyPair, type KeyPair } from "../../test/tools/cli/grpc/certificates.ts";
import { Program } from "./program.ts";
import type { SecureProxy } from "./stage.ts";
import { eventually } from "./suite.ts";

/** The fields that the checks read, of an object or of a list. */
export interface KubeObject {
  readonly metadata: { readonly name: string; readonly resourceVersion: string; readonly continue?: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec?: { readonly holderIdentity?: string };
  readonly items: readonly KubeObject[];
}

export class ControlPlane {
  private readonly folder: string;
  private readonly proxy: SecureProxy;
  private readonly port: number;
  private readonly token = randomUUID();
  private readonly serving: KeyPair;
  private server: Program | undefined;

  constructor(folder: string, proxy: SecureProxy, port: number) {
    this.folder = folder;
    this.proxy = proxy;
    this.port = port;
    this.serving = createKeyPair(folder, "apiserver", proxy.authority);
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    writeFileSync(this.path("accounts.key"), privateKey.export({ type: "pkcs1", format: "pem" }));
    writeFileSync(this.path("tokens.csv"), `${this.token},admin,admin,system:masters\n`);
    const cluster = { server: `https://127.0.0.1:${port}`, "certificate-authority": proxy.authority.cert };
    const config = {
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "local", cluster }],
      users: [{ name: "admin", user: { token: this.token } }],
      contexts: [{ name: "local", context: { cluster: "local", user: "admin" } }],
      "current-context": "local",
    };
    writeFileSync(this.path("kubeconfig"), JSON.stringify(config));
  }

  /** Ends the API server if it runs, starts it, and waits until it is ready. */
  async restartServer(): Promise<void> {
    await this.server?.kill();
    const { url, authority, client } = this.proxy;
    const server = start("kube-apiserver", {
      "etcd-servers": url,
      "etcd-cafile": authority.cert,
      "etcd-certfile": client.cert,
      "etcd-keyfile": client.key,
      "etcd-compaction-interval": "20s",
      "event-ttl": "5s",
      "bind-address": "127.0.0.1",
      "advertise-address": "127.0.0.1",
      "endpoint-reconciler-type": "none",
      "secure-port": this.port,
      "tls-cert-file": this.serving.cert,
      "tls-private-key-file": this.serving.key,
      "token-auth-file": this.path("tokens.csv"),
      "service-account-issuer": "https://127.0.0.1",
      "service-account-key-file": this.path("accounts.key"),
      "service-account-signing-key-file": this.path("accounts.key"),
      "service-cluster-ip-range": "10.0.0.0/24",
    });
    this.server = server;
    const ready = eventually(
      () => Promise.all([this.text("/readyz"), this.text("/api/v1/namespaces/default")]),
      120_000,
    );
    await ready.catch((error: unknown) => assert.fail(`${server.log.slice(-1500)}\n${String(error)}`));
  }

  startControllers(): Program {
    return start("kube-controller-manager", {
      kubeconfig: this.path("kubeconfig"),
      "secure-port": 0,
      controllers: "deployment,replicaset,serviceaccount,namespace,garbagecollector",
      "flex-volume-plugin-dir": this.path("plugins"),
    });
  }

  /** @param words separated by spaces */
  kubectl(words: string): Program {
    return new Program("kubectl", [
      `--kubeconfig=${this.path("kubeconfig")}`,
      `--cache-dir=${this.path("cache")}`,
      ...words.split(" "),
    ]);
  }

  /** Throws an error that begins with the status, unless the request succeeds. */
  async text(path: string, method = "GET", body?: object): Promise<string> {
    const headers = { authorization: `Bearer ${this.token}`, "content-type": "application/json" };
    const ca = readFileSync(this.proxy.authority.cert);
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = { host: "127.0.0.1", port: this.port, path, method, headers, ca, agent: false };
      request(options, resolve).on("error", reject).end(JSON.stringify(body));
    });
    const content = await text(response);
    if ((response.statusCode ?? 0) >= 300) throw new Error(`${response.statusCode} ${content.slice(0, 1200)}`);
    return content;
  }

  async json(path: string, method = "GET", body?: object): Promise<KubeObject> {
    return JSON.parse(await this.text(path, method, body)) as KubeObject;
  }

  private path(name: string): string {
    return join(this.folder, name);
  }
}

function start(command: string, flags: Readonly<Record<string, string | number>>): Program {
  return new Program(
    command,
    Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
  );
}
