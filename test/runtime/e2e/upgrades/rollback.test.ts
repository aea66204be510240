/** Upgrades a whole deployment from 0.3.0 by way of the previous release, and rolls it back, using every face each time. */

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { afterAll, expect, test } from "vitest";
import { WebSocket } from "ws";
import { connect } from "../../../../src/client/index.ts";
import { existingHistory } from "../../../../src/tools/config/defaults.ts";
import { writeApplication } from "../../../releases/bundle.ts";
import { previousRelease } from "../../../releases/nodes.ts";
import { projectPath } from "../../../harness/source-tree.ts";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { patience } from "../patience.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-rollback-"));
const variables = {
  API_TOKEN: "a-token-that-is-long-enough-for-any-release",
  RAFT_HISTORY: existingHistory,
  // So short that a new node needs a snapshot.
  RAFT_LOG: { keepEntries: 2, maxEntries: 8 },
};
const faces = ["batch", "binding", "etcd", "http", "leased", "namespace", "stream", "token"];

let cluster: LocalCluster;
/** The names of the deploys so far, and what the last one has left for the next. */
const names: string[] = [];
const left = { token: "", keys: "", rows: new Uint8Array() };

afterAll(() => rmSync(folder, { recursive: true }));

async function send(line: string, body?: string | Uint8Array, headers = {}): Promise<Response> {
  const [method = "", path = ""] = line.split(" ");
  const init = { method, body: body ?? null, headers: { ...cluster.headers, ...headers } };
  const response = await fetch(new URL(path, cluster.url), init);
  if (!response.ok) throw new Error(`${line}: ${response.status} ${await response.text()}`);
  return response;
}

const json = async (line: string, body?: object) =>
  await (await send(line, body && JSON.stringify(body))).json<Record<string, string>>();
const client = (group = "default") => connect({ url: cluster.url.origin, token: variables.API_TOKEN, group });

async function expectKeys(group: string): Promise<void> {
  const { entries } = await client(group).list();
  const keys = entries.map(({ key }) => key).filter((key) => faces.includes(key.split("/")[0]!));
  expect(keys).toEqual(faces.flatMap((face) => names.map((name) => `${face}/${name}`)));
}

async function readWhatWasLeft(name: string): Promise<void> {
  await expectKeys("default");
  for (const earlier of names) {
    expect(await client(`tenant-${earlier}`).getText("name")).toBe(earlier);
    expect(await client().lockHolder(earlier)).not.toBeNull();
    await send("POST /v1/kv/count/increment", "", { "idempotency-key": earlier });
    await send(`GET /v1/kv/http/${earlier}?node=learner-${earlier}`);
  }
  expect(await client().getText("count")).toBe(String(names.length));
  await send("GET /v1/kv/count", undefined, { authorization: `Bearer ${left.token}` });
  await json(`POST /v1/restore?into=restored-${name}`);
  await expectKeys(`restored-${name}`);
  await (await send(`POST /v1/groups/imported-${name}/import`, left.keys)).text();
  await expectKeys(`imported-${name}`);
  expect(await (await send(`POST /restore/${name}`, left.rows)).json()).toEqual([...names, name]);
}

async function writeEverywhere(name: string): Promise<void> {
  const put = (face: string) => ({ put: { key: `${face}/${name}`, value: name } });
  await send(`PUT /v1/kv/http/${name}`, name);
  await json("POST /v1/batch", put("batch"));
  await json("POST /v3/kv/put", { key: btoa(`etcd/${name}`), value: btoa(name) });
  await send(`PUT /v1/kv/leased/${name}?lease=${(await json("POST /v1/leases?ttl=1h"))["id"]}`, name);
  await send(`POST /v1/locks/${name}?ttl=1h`);
  await send("POST /v1/kv/count/increment", "", { "idempotency-key": name });
  await send(`PUT /v1/groups/tenant-${name}/kv/name`, name);
  for (const face of ["binding", "namespace"]) await send(`POST /${face}/${name}`);
  left.token = (await json("POST /v1/tokens", { name, role: "writer" }))["token"]!;
  await send(`PUT /v1/kv/token/${name}`, name, { authorization: `Bearer ${left.token}` });
  const socket = new WebSocket(`ws://${cluster.url.host}/v1/stream`, { headers: cluster.headers });
  await once(socket, "open");
  socket.send(JSON.stringify(put("stream")));
  await expect.poll(() => client().getText(`stream/${name}`), patience).toBe(name);
  socket.terminate();
  await json("POST /v1/cluster/members", { id: `learner-${name}`, role: "learner" });
  await send(`GET /v1/kv/http/${name}?node=learner-${name}`);
  expect(await json(`POST /replicated/${name}`)).toEqual(names);
  await json("POST /v1/backups");
  left.keys = await (await send("GET /v1/export")).text();
  left.rows = new Uint8Array(await (await send("GET /export")).arrayBuffer());
}

async function watchFromTheStart(): Promise<string[]> {
  const seen: string[] = [];
  for await (const message of await client().watch({ prefix: "http/", from: 1 })) {
    if (message.type === "changes") seen.push(...message.changes.map(({ entry }) => entry.key.slice("http/".length)));
    if (seen.length >= names.length) break;
  }
  return seen;
}

test.each([
  ["1-release", "05641c9"],
  ["2-previous", previousRelease],
  ["3-upgrade", undefined],
  ["4-rollback", previousRelease],
  ["5-upgrade", undefined],
])("the deploy %s has all that earlier ones wrote", async (name, commit) => {
  // A relative entry is bundled only once, however often it is deployed.
  const [statePath, entry] = [join(folder, "state"), relative(projectPath, writeApplication(commit, folder))];
  cluster = await startTestCluster({
    statePath,
    entry,
    variables,
    objects: { LEDGERS: "Ledger" },
  });
  try {
    if (names.length > 0) await readWhatWasLeft(name);
    names.push(name);
    await writeEverywhere(name);
    await expectKeys("default");
    expect(await watchFromTheStart()).toEqual(names);
  } finally {
    await cluster.stop();
  }
});
