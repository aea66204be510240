/** A local cluster with a token, and proxies in front of it. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createKeyPair, type KeyPair } from "../../test/tools/cli/grpc/certificates.ts";
import { readClusterStatus } from "../../src/tools/local/cluster-status.ts";
import { type LocalCluster, startLocalCluster } from "../../test/harness/local-cluster.ts";
import { Program } from "./program.ts";
import { eventually } from "./suite.ts";

export interface RunningProxy {
  readonly url: string;
  /** Stops it by this signal, and starts it again at the same address. */
  restart(signal: NodeJS.Signals): Promise<void>;
}

export interface SecureProxy extends RunningProxy {
  readonly authority: KeyPair;
  readonly client: KeyPair;
}

export class Stage {
  readonly cluster: LocalCluster;
  /** Deleted when this process ends. */
  readonly folder: string;
  private readonly raftctlPath: string;
  private readonly token: string;

  private constructor(cluster: LocalCluster, folder: string, raftctlPath: string, token: string) {
    this.cluster = cluster;
    this.folder = folder;
    this.raftctlPath = raftctlPath;
    this.token = token;
  }

  static async start(raftctlPath: string, isNetwork: boolean): Promise<Stage> {
    const folder = mkdtempSync(join(tmpdir(), "durable-raft-grpc-"));
    const token = randomUUID();
    const cluster = await startLocalCluster({
      entry: isNetwork ? "scripts/grpc-conformance/network-worker.ts" : "test/runtime/workers/live-worker.ts",
      objects: { DURABLE_RAFT_PLAIN_OBJECT: "PlainObject" },
      variables: { API_TOKEN: token, ...(isNetwork && { RAFT_PROFILE: "world" }) },
      statePath: join(folder, "state"),
    });
    process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
    await cluster.untilReady(60_000);
    return new Stage(cluster, folder, raftctlPath, token);
  }

  raftctl(words: readonly string[], hasToken = true): Program {
    const variables = {
      RAFT_URL: this.cluster.url.origin,
      XDG_CONFIG_HOME: this.folder,
      ...(hasToken && { RAFT_TOKEN: this.token }),
    };
    return new Program(process.execPath, [this.raftctlPath, ...words], variables);
  }

  /** Moves a tenant into the group while it is in use. */
  async restoreFromOtherGroup(): Promise<void> {
    const file = join(this.folder, "moved.ndjson");
    const lines = ["put own 1", "group put other", "--group other put moved/a 1"].map((line) => line.split(" "));
    const moving = [
      ["--group", "other", "backup", file, "--prefix", "moved/"],
      ["restore", file, "--into", "default"],
    ];
    for (const words of [...lines, ...moving, ["del", "moved/a"]]) await this.raftctl(words).finish();
    assert.match(await this.raftctl(["del", "own", "--json"]).finish(), /"revision":\s*\d{16}\b/);
  }

  async startProxy(words: readonly string[] = [], hasToken = true): Promise<RunningProxy> {
    const serving = / on (https?:\/\/(\S+))\n/;
    let program = this.raftctl(["grpc-proxy", "--listen", "127.0.0.1:0", ...words], hasToken);
    const [, url = "", address = ""] = await program.prints(serving);
    const restart = async (signal: NodeJS.Signals): Promise<void> => {
      assert.equal(await program.kill(signal), signal === "SIGKILL" ? null : 0);
      program = this.raftctl(["grpc-proxy", "--listen", address, ...words], hasToken);
      await program.prints(serving);
    };
    return { url, restart };
  }

  /** A proxy that accepts only clients with a certificate. */
  async startSecureProxy(): Promise<SecureProxy> {
    const authority = createKeyPair(this.folder, "authority");
    const { cert, key } = createKeyPair(this.folder, "proxy", authority);
    const proxy = await this.startProxy(["--cert-file", cert, "--key-file", key, "--trusted-ca-file", authority.cert]);
    return { ...proxy, authority, client: createKeyPair(this.folder, "client", authority) };
  }

  leader(): Promise<string> {
    const { url, headers } = this.cluster;
    return eventually(async () => (await readClusterStatus(url, headers)).leader ?? assert.fail("no node leads"));
  }

  /** Runs `action` while these nodes are stopped. */
  async without(nodes: readonly string[], action: () => Promise<unknown>): Promise<void> {
    for (const node of nodes) await this.setFault(node, "stopped");
    try {
      await action();
    } finally {
      for (const node of nodes) await this.setFault(node, null);
      await this.cluster.untilReady(60_000);
    }
  }

  private async setFault(node: string, fault: "stopped" | null): Promise<void> {
    const { url, headers } = this.cluster;
    const init = { method: "POST", headers, body: JSON.stringify({ fault }) };
    const response = await fetch(new URL(`/_durable-raft/nodes/default/${node}`, url), init);
    assert.ok(response.ok, await response.text());
  }
}
