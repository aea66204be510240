/**
 * Measures `raftctl restore`. `npm run bench -- restore [MB …]` prints its time and memory for files of these sizes, and
 * `npm run bench -- restore --keys [COUNT …]` the time of restores from the bucket for groups of these sizes.
 */

import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { exportFormat, ExportWriter } from "../../../src/store/backup/format/export-writer.ts";
import { encodeBase64 } from "../../../src/support/bytes/base64.ts";
import { encodeText } from "../../../src/support/bytes/records.ts";
import { connect } from "../../../src/client/index.ts";
import { serverSeconds } from "../processor-time.ts";
import { startLocalCluster } from "../../../test/harness/local-cluster.ts";

const printPeak = 'data:text/javascript,process.on("exit", () => console.log(process.resourceUsage().maxRSS))';

const { values, positionals } = parseArgs({ options: { keys: { type: "boolean" } }, allowPositionals: true });
const [measure, defaults] = values.keys === true ? [fromBucket, [20_000, 200_000]] : [fromFile, [20, 200]];
const sizes = positionals.length > 0 ? positionals.map(Number) : defaults;
if (!sizes.every((size) => size > 0)) throw new Error("Each size must be a positive number.");
const folder = mkdtempSync(join(tmpdir(), "durable-raft-restore-"));
const path = join(folder, "backup.ndjson");
const cluster = await startLocalCluster({ statePath: join(folder, "cluster") });
try {
  await cluster.untilReady(60_000);
  for (const size of sizes) await measure(size);
} finally {
  await cluster.stop();
  rmSync(folder, { recursive: true });
}

async function fromFile(megabytes: number): Promise<void> {
  const valueBytes = 10_000;
  await writeFile(path, backupOf((megabytes * 1e6) / valueBytes, valueBytes));
  const startMs = performance.now();
  const [result, kibibytes] = await raftctl(["restore", path, "--into", `of-${megabytes}`]);
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  console.log(`${megabytes} MB: ${seconds} s, ${Math.round(Number(kibibytes) / 1024)} MiB resident at most: ${result}`);
}

async function fromBucket(keys: number): Promise<void> {
  const group = `keys-${keys}`;
  const run = (line: string) => raftctl(`--group ${group} ${line}`.split(" "));
  const timed = async (name: string, line: string): Promise<void> => {
    const [startMs, before] = [performance.now(), serverSeconds()];
    const [result] = await run(line);
    const [cpu, wall] = [serverSeconds() - before, (performance.now() - startMs) / 1000];
    console.log(`${keys} keys, ${name}: ${cpu.toFixed(1)} s of workerd's CPU, ${wall.toFixed(1)} s in all: ${result}`);
  };
  await writeFile(path, backupOf(keys, 200));
  await raftctl(["restore", path, "--into", group]);
  const raft = connect({ url: String(cluster.url), group });
  const { revision } = await raft.put("tenant/plan", "pro");
  await timed("full backup", "backup");
  await timed("restore into a new group", `restore --into copy-${keys} --yes`);
  const rollBack = `restore --into ${group} --revision ${revision} --exact --yes`;
  await raft.put("tenant/plan", "free");
  await timed("rollback of a prefix with one key", `${rollBack} --only tenant/`);
  await run("del --prefix items/ --yes");
  await timed("rollback after deleting all keys", rollBack);
}

/** Returns the lines of its output. The last one is its peak memory in KiB. */
async function raftctl(words: readonly string[]): Promise<string[]> {
  const command = ["dist/raftctl.cjs", ...words, "--url", String(cluster.url), "--timeout", "60s"];
  const { stdout } = await promisify(execFile)(process.execPath, ["--import", printPeak, ...command]);
  return stdout.trim().split("\n");
}

function* backupOf(keys: number, valueBytes: number): Generator<Uint8Array, void> {
  const writer = new ExportWriter({
    format: exportFormat,
    group: "source",
    prefix: new Uint8Array(0),
    revision: 2,
    timeMs: 0,
  });
  for (let at = 0; at < keys; at += 1) {
    const key = encodeText(`items/${String(at).padStart(8, "0")}`);
    const value = encodeText(encodeBase64(randomBytes((valueBytes * 3) / 4)));
    writer.add(
      { createRevision: 2, modRevision: 2, version: 1 },
      { key, value, contentType: "", metadata: "", lifetime: null },
    );
    yield writer.take();
  }
  yield writer.endLine();
}
