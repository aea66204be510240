/** `npm run conformance:api [URL]`: compares the API with recorded responses of etcd's JSON gateway. */

import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type RecordedPair, replayPair } from "../test/conformance/api-replay.ts";
import type { Variables } from "../test/conformance/expectation.ts";
import { startLocalCluster } from "./lib/local-cluster.ts";
import { formatTally, skippedExitCode } from "./lib/tally.ts";

const file = "../shared/conformance/etcd-api-golden.json";

if (!existsSync(file)) {
  console.log(`no recorded responses at ${file}: nothing to compare`);
  process.exit(skippedExitCode);
}

// The file is a recording. A pair in another format fails in the replay.
const pairs = JSON.parse(readFileSync(file, "utf8")) as readonly RecordedPair[];
const given = process.argv[2];
const failed = await (given === undefined ? replayLocally() : replayAll(new URL(given)));
console.log(formatTally({ passed: pairs.length - failed, failed }));
process.exit(failed === 0 ? 0 : 1);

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

/** Returns how many responses differ. The pairs depend on each other, so they are replayed in order. */
async function replayAll(base: URL): Promise<number> {
  const variables: Variables = new Map();
  let differing = 0;
  for (const pair of pairs) {
    const found = await replayPair(base, pair, variables);
    if (found !== undefined) differing += 1;
    console.log(found === undefined ? `as recorded  ${pair.name}` : `differs      ${pair.name}: ${found}`);
  }
  return differing;
}
