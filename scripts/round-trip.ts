/**
 * `node scripts/round-trip.ts`: fills a group, exports it, backs it up, and restores both, while the nodes and the client are
 * killed again and again.
 *
 * Compares the copies with the source, and prints the time and the memory of each step. With `--state`, a run that was ended
 * continues.
 */

import { createReadStream, createWriteStream, mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { createGunzip } from "node:zlib";
import { PeakMemory, workerdIds } from "./bench/memory.ts";
import { startLocalCluster } from "../test/harness/local-cluster.ts";

const { values } = parseArgs({
  options: {
    keys: { type: "string", default: "1000000" },
    crashes: { type: "string", default: "5" },
    state: { type: "string" },
    steps: { type: "string", default: "fill,export,import,backup,restore" },
  },
});
const keys = Number(values.keys);
const statePath = values.state ?? mkdtempSync(join(tmpdir(), "durable-raft-round-trip-"));
const steps = values.steps.split(",");
mkdirSync(statePath, { recursive: true });
const file = join(statePath, "export.ndjson.gz");

const cluster = await startLocalCluster({ statePath: join(statePath, "cluster") });
await cluster.untilReady(60_000);
try {
  await step("fill", async () => await repeat("source/import", "fill", generated));
  const content = await contentOf("source");
  await step("export", exportToFile);
  await step("import", async () => await repeat("copy/import", "import", () => Readable.toWeb(createReadStream(file))));
  await compare("copy", content, "import");
  await step("backup", async () => await repeat("source/backups", "backup", null));
  await step("restore", async () => await repeat("source/restore?into=restored", "restore", null));
  await compare("restored", content, "restore");
} finally {
  await cluster.stop();
}

async function step(name: string, work: () => Promise<string>): Promise<void> {
  if (!steps.includes(name)) return;
  const memory = new PeakMemory();
  const startMs = performance.now();
  const result = await work();
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  console.log(`${name}: ${seconds} s, ${Math.round(memory.stop() / 1e6)} MB at most: ${result}`);
}

/** Sends a request until it succeeds, while crashes interrupt it. */
async function repeat(path: string, name: string, body: (() => unknown) | null): Promise<string> {
  const headers = { "idempotency-key": name };
  let [attempts, isOver] = [0, false];
  const crashing = crash(() => isOver);
  for (;;) {
    attempts += 1;
    const client = new AbortController();
    // The client is cut off, too.
    const cut = attempts <= 2 ? setTimeout(() => client.abort(), 3000 * attempts) : undefined;
    const init = {
      method: "POST",
      headers,
      signal: client.signal,
      ...(body !== null && { body: body(), duplex: "half" }),
    };
    const answer = await fetch(addressOf(path), init as RequestInit).then(
      async (response) => ({ isDone: response.ok, text: (await response.text()).trim() }),
      (error: unknown) => ({ isDone: false, text: String(error) }),
    );
    clearTimeout(cut);
    if (answer.isDone) {
      isOver = true;
      return `${answer.text} after ${attempts} attempts and ${await crashing} crashes`;
    }
    await sleep(500);
  }
}

/** Kills the process of all nodes some times. Miniflare starts the next one. */
async function crash(isOver: () => boolean): Promise<number> {
  for (let count = 0; ; count += 1) {
    const waits = 20 + 20 * count;
    for (let waited = 0; waited < waits && !isOver(); waited += 1) await sleep(250);
    if (isOver() || count === Number(values.crashes)) return count;
    killNodes();
  }
}

function killNodes(): void {
  for (const id of workerdIds()) process.kill(id, "SIGKILL");
}

async function exportToFile(): Promise<string> {
  for (let attempts = 1; ; attempts += 1) {
    const response = await fetch(addressOf("source/export"), { headers: { "accept-encoding": "identity" } });
    const compressed = response.body?.pipeThrough(new CompressionStream("gzip"));
    if (compressed === undefined) throw new Error("the export is empty");
    const killing = attempts === 1 ? sleep(1000).then(() => killNodes()) : null;
    const isWhole = await pipeline(Readable.fromWeb(compressed as never), createWriteStream(file)).then(
      () => true,
      () => false,
    );
    await killing;
    if (isWhole) return `${(await lastLine()).trim()} after ${attempts} attempts`;
    await cluster.untilReady(60_000);
  }
}

async function lastLine(): Promise<string> {
  let last = "";
  for await (const chunk of createReadStream(file).pipe(createGunzip())) last = (last + String(chunk)).slice(-300);
  return last.trimEnd().split("\n").at(-1) ?? "";
}

async function compare(group: string, content: string, stepBefore: string): Promise<void> {
  if (!steps.includes(stepBefore)) return;
  const copied = await contentOf(group);
  // A key that was written twice has the version 2.
  const response = await fetch(addressOf(`${group}/export`));
  const text = response.body?.pipeThrough(new TextDecoderStream());
  let [repeated, rest] = [0, ""];
  for await (const chunk of text ?? []) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    repeated += lines.filter((line) => line.startsWith('{"key"') && !line.includes('"version":1')).length;
  }
  console.log(
    `${group}: ${copied === content ? "the same content" : `OTHER CONTENT ${copied}`}, ${repeated} keys written twice`,
  );
  if (copied !== content || repeated > 0) process.exitCode = 1;
}

async function contentOf(group: string): Promise<string> {
  for (;;) {
    const text = await fetch(addressOf(`${group}/export?summary=true`)).then(
      async (response) => await response.text(),
      () => "",
    );
    const content = /"end":\{.*"content":"(\w+)"/.exec(text)?.[1];
    if (content !== undefined) return content;
    await sleep(500);
  }
}

function generated(): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    pull(controller) {
      if (at >= keys) return controller.close();
      const lines: string[] = [];
      for (const end = Math.min(keys, at + 1000); at < end; at += 1) {
        const value = `the value of user ${at} ${"x".repeat(at % 80)}`;
        lines.push(`{"key":"users/${String(at).padStart(8, "0")}","value":"${value}","content_type":"text/plain"}\n`);
      }
      controller.enqueue(new TextEncoder().encode(lines.join("")));
    },
  });
}

function addressOf(path: string): URL {
  return new URL(`/v1/groups/${path}`, cluster.url);
}
