/**
 * `node scripts/conformance-api.ts [URL]`: compares the API with recorded responses of etcd's JSON gateway.
 *
 * With `--record` it starts a real etcd instead, and records its responses anew. With `--next` its own cluster writes the
 * stored forms of the next release.
 */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { record, type Recorded, replay } from "../test/runtime/conformance/api-replay.ts";
import { apiRequests } from "../test/runtime/conformance/api-requests.ts";
import type { Variables } from "../test/runtime/conformance/expectation.ts";
import { hint, isInstalled, startEtcd } from "../test/store/etcd/compare/etcd-server.ts";
import { projectPath } from "../test/harness/deployment.ts";
import { startLocalCluster } from "../test/harness/local-cluster.ts";
import { useNextFormats } from "../test/harness/next-formats.ts";
import { formatTally } from "./lib/tally.ts";

/** The first line has etcd's version, and each further line one response. */
const file = join(projectPath, "test/runtime/conformance/etcd-responses.ndjson");
const options = { record: { type: "boolean" }, next: { type: "boolean" } } as const;
const { values, positionals } = parseArgs({ options, allowPositionals: true });

if (values.next === true) useNextFormats();
if (values.record === true) {
  await recordAll();
} else {
  const [url] = positionals;
  const failed = await (url === undefined ? replayLocally() : replayAll(new URL(url)));
  console.log(formatTally({ passed: apiRequests.length - failed, failed }));
  process.exit(failed === 0 ? 0 : 1);
}

async function recordAll(): Promise<void> {
  if (!isInstalled) throw new Error(hint);
  const etcd = await startEtcd();
  try {
    const variables: Variables = new Map();
    const lines: unknown[] = [await (await fetch(`${etcd.url}/version`)).json()];
    for (const request of apiRequests) lines.push(await record(new URL(etcd.url), request, variables));
    writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(""));
    console.log(`recorded ${apiRequests.length} responses`);
  } finally {
    etcd.stop();
  }
}

/** Starts a cluster only for this comparison. */
async function replayLocally(): Promise<number> {
  const statePath = mkdtempSync(join(tmpdir(), "durable-raft-conformance-"));
  const cluster = await startLocalCluster({ statePath });
  try {
    await cluster.untilReady(30_000);
    return await replayAll(cluster.url);
  } finally {
    await cluster.stop();
    rmSync(statePath, { recursive: true });
  }
}

/** Returns how many responses differ. */
async function replayAll(base: URL): Promise<number> {
  const [, ...lines] = readFileSync(file, "utf8").trim().split("\n");
  const responses = lines.map((line) => JSON.parse(line) as Recorded);
  const variables: Variables = new Map();
  let differing = 0;
  for (const request of apiRequests) {
    const recorded = responses.find(({ name }) => name === request.name);
    const found = recorded === undefined ? "not recorded yet" : await replay(base, request, recorded, variables);
    if (found !== undefined) differing += 1;
    console.log(found === undefined ? `as recorded  ${request.name}` : `differs      ${request.name}: ${found}`);
  }
  return differing;
}
