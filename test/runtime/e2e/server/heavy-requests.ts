/** Requests that make a node read, write or delete very many keys. */

import { setTimeout as sleep } from "node:timers/promises";

export interface HeavyRequest {
  readonly name: string;
  /** Writes what the request needs. */
  readonly prepare?: () => Promise<void>;
  /** Returns what to print of the response. */
  readonly send: () => Promise<string>;
}

export interface HeavySizes {
  readonly leaseKeys: number;
  readonly returnedKeys: number;
  readonly lifetimeMs: number;
  readonly sessions: number;
  /** The lines of the batches with large lines. */
  readonly largeLines: number;
  readonly largeValues: number;
  readonly comparingTxns: number;
  readonly clients: number;
  readonly lockWaitMs: number;
  readonly watches: number;
}

const prefix = "data/";
const batchLines = 1000;
/** How long a watch may read the history. */
const watchMs = 20_000;
/** How often to look whether they are closed. */
const watchClosedMs = 500;
const maxOperations = 128;
/** So many reads of 150,000 keys are within the limit of a transaction with writes. */
const allowedReads = 6;

const all = { key: "AA==", range_end: "AA==" };
const value = "x".repeat(100);

/** Writes the missing keys, each of them twice, so that half of the history is replaced. */
export async function writeKeys(origin: string, keys: number): Promise<void> {
  const counted = await request(`${origin}/v3/kv/range`, {
    method: "POST",
    body: JSON.stringify({ ...all, count_only: true }),
  });
  const written = Number(/"count":"(\d+)"/.exec(counted)?.[1] ?? 0);
  for (let from = written - (written % batchLines); from < keys; from += batchLines) {
    for (const text of ["first", "second"]) {
      await writeLines(origin, Math.min(batchLines, keys - from), (number) => ({
        put: { key: keyOf(from + number), value: `${text} ${value}` },
      }));
    }
  }
}

/** Reads of `returnedKeys` keys that need more than a look at the index in its order. */
function unusualReads(keys: number, returnedKeys: number): Readonly<Record<string, object>> {
  const span = { start: prefix, end: keyOf(returnedKeys) };
  return {
    descending: { ...span, order: "descending" },
    sorted: { ...span, sort: "mod_revision" },
    "value-sorted": { ...span, sort: "value" },
    filtered: { ...span, min_mod_revision: 2 },
    past: { ...span, revision: keys },
  };
}

/** Reads the keys of a lease, and ends it. */
function leaseRequests(origin: string, keys: number): HeavyRequest[] {
  const url = `${origin}/v1/leases/${keys}`;
  const prepare = async (): Promise<void> => {
    const granted = await request(`${origin}/v1/leases?id=${keys}&ttl=1h`, { method: "POST" });
    if (!granted.startsWith("201")) return;
    await writeLines(origin, keys, (number) => ({ put: { key: `lease/${number}`, value, lease: `${keys}` } }));
  };
  return [
    { name: `read of a lease with ${keys} keys`, prepare, send: async () => await request(`${url}?keys=true`) },
    { name: `end of a lease with ${keys} keys`, prepare, send: async () => await request(url, { method: "DELETE" }) },
  ];
}

/** Lines of JSON for keys whose values have so many bytes. */
function linesOf(
  count: number,
  valueBytes: number,
  lineOf: (entry: { readonly key: string; readonly value: string }) => object = (entry) => entry,
): string {
  const entryOf = (number: number): { readonly key: string; readonly value: string } => ({
    key: `of ${valueBytes} bytes/${number}`,
    value: "y".repeat(valueBytes),
  });
  return Array.from({ length: count }, (_, number) => JSON.stringify(lineOf(entryOf(number)))).join("\n");
}

async function sendPuts(origin: string, txns: number): Promise<string> {
  const line = (number: number): string =>
    `{"txn":${txn(Array.from({ length: maxOperations - 1 }, (_, at) => ({ put: { key: `small/${number}/${at}`, value: "1" } })))}}`;
  const body = Array.from({ length: txns }, (_, number) => line(number)).join("\n");
  return await request(`${origin}/v1/batch?timeout=60s`, { method: "POST", body });
}

/** @param baseline the address of a Worker that only answers */
export function heavyRequests(origin: string, baseline: string, keys: number, sizes: HeavySizes): HeavyRequest[] {
  const { leaseKeys, returnedKeys, lifetimeMs, sessions, largeLines, largeValues } = sizes;
  const { comparingTxns, clients, lockWaitMs, watches } = sizes;
  const post = (name: string, path: string, body: unknown): HeavyRequest => ({
    name,
    send: async () => await request(`${origin}${path}`, { method: "POST", body: textOf(body) }),
  });
  const put = { put: { key: "other", value: "1" } };
  const sorted = { get: { prefix, limit: 10, sort: "mod_revision", order: "descending" } };
  const big = "y".repeat(10_000);
  let [deletionRevision, deletedKeys] = [1, 0];
  return [
    post("count", "/v3/kv/range", { ...all, count_only: true }),
    post("count at an old revision", "/v3/kv/range", { ...all, count_only: true, revision: String(keys) }),
    post("keys at an old revision", "/v3/kv/range", { ...all, keys_only: true, revision: String(keys) }),
    {
      name: "page at an old revision",
      send: async () => await request(`${origin}/v1/kv?prefix=${prefix}&revision=${keys}&limit=1000`),
    },
    post(`read of ${returnedKeys} keys`, "/v1/txn", txn([{ get: { start: prefix, end: keyOf(returnedKeys) } }])),
    post(
      `write with a read of ${returnedKeys} keys`,
      "/v1/txn",
      txn([put, { get: { start: prefix, end: keyOf(returnedKeys) } }]),
    ),
    post("hash", "/v3/maintenance/hash", {}),
    post("hash of an old revision", "/v3/maintenance/hash", { revision: String(keys) }),
    post("range sorted by revision", "/v3/kv/range", { ...all, sort_target: "MOD", sort_order: "DESCEND", limit: 10 }),
    post("range sorted by value", "/v3/kv/range", { ...all, sort_target: "VALUE", sort_order: "DESCEND", limit: 10 }),
    post("transaction of 128 sorted reads", "/v1/txn?timeout=60s", txn(repeat(maxOperations, sorted))),
    post(
      "transaction of 128 puts",
      "/v1/txn",
      txn(Array.from({ length: maxOperations }, (_, number) => ({ put: { key: `big/${number}`, value: big } }))),
    ),
    post("write if all keys compare", "/v1/txn", txn([put], [{ prefix, target: "version", op: ">", to: 0 }])),
    post("write if all values compare", "/v1/txn", txn([put], [{ prefix, target: "value", op: ">", to: "a" }])),
    post("write with a sorted read", "/v1/txn", txn([put, sorted])),
    post(`write with ${allowedReads} sorted reads`, "/v1/txn", txn([put, ...repeat(allowedReads, sorted)])),
    post("write with 127 sorted reads", "/v1/txn", txn([put, ...repeat(maxOperations - 1, sorted)])),
    ...Object.entries(unusualReads(keys, returnedKeys)).map(([name, get]) =>
      post(`write with a ${name} read of ${returnedKeys} keys`, "/v1/txn", txn([put, { get }])),
    ),
    post(
      `write if all keys compare ${allowedReads} times`,
      "/v1/txn",
      txn([put], repeat(allowedReads, { prefix, target: "version", op: ">", to: 0 })),
    ),
    {
      name: `batch of ${largeLines.toLocaleString("en")} transactions of 127 puts`,
      send: async () => await sendPuts(origin, largeLines),
    },
    {
      name: `batch of ${comparingTxns} writes if all keys compare`,
      send: async () =>
        await request(`${origin}/v1/batch?timeout=60s`, {
          method: "POST",
          body: repeat(comparingTxns, `{"txn":${txn([put], [{ prefix, target: "version", op: ">", to: 0 }])}}`).join(
            "\n",
          ),
        }),
    },
    post(
      `batch of ${largeLines.toLocaleString("en")} puts of 8 kB`,
      "/v1/batch?timeout=60s",
      linesOf(largeLines, 8000, (entry) => ({ put: entry })),
    ),
    post(`import of ${returnedKeys} keys`, "/v1/import?timeout=60s", linesOf(returnedKeys, 100)),
    post(`import of ${largeValues} values of 1 MB`, "/v1/import?timeout=60s", linesOf(largeValues, 1_000_000)),
    { name: "export", send: async () => await request(`${origin}/v1/export`) },
    {
      name: "watch from revision 1",
      send: async () => await readEvents(`${origin}/v1/watch?prefix=${prefix}&from=1`, 2 * keys),
    },
    ...leaseRequests(origin, leaseKeys),
    ...leaseRequests(origin, keys),
    {
      name: `end of ${leaseKeys} lifetimes`,
      prepare: async () => {
        const expiresAt = new Date(Date.now() + lifetimeMs).toISOString();
        await writeLines(origin, leaseKeys, (number) => ({
          put: { key: `ttl/${number}`, value, expires_at: expiresAt },
        }));
      },
      send: async () => await sleep(lifetimeMs).then(() => ""),
    },
    {
      name: `end of ${sessions} sessions with ${largeLines.toLocaleString("en")} results of 7 kB`,
      prepare: async () => await fillSessions(origin, sizes),
      send: async () => await sleep((lifetimeMs * 9) / 8).then(() => ""),
    },
    { name: "compaction", send: async () => await compact(origin) },
    post(
      `deletion that returns ${returnedKeys} keys`,
      "/v1/txn",
      txn([{ delete: { start: prefix, end: keyOf(returnedKeys), previous: true } }]),
    ),
    post(
      `${maxOperations} deletions that return ${returnedKeys} keys`,
      "/v1/txn",
      txn(
        Array.from({ length: maxOperations }, (_, number) => {
          const bound = (at: number): string => keyOf(returnedKeys + Math.floor((at * returnedKeys) / maxOperations));
          return { delete: { start: bound(number), end: bound(number + 1), previous: true } };
        }),
      ),
    ),
    post(`etcd's deletion that returns ${returnedKeys} keys`, "/v3/kv/deleterange", {
      key: btoa(keyOf(2 * returnedKeys)),
      range_end: btoa(keyOf(3 * returnedKeys)),
      prev_kv: true,
    }),
    {
      name: `${clients} requests to a Worker that only answers`,
      send: async () => await sendAtOnce(clients, `${baseline}/v1/kv/any`, { method: "PUT", body: "1" }),
    },
    {
      name: `${clients} writes`,
      send: async () => await sendAtOnce(clients, `${origin}/v1/kv/any`, { method: "PUT", body: "1" }),
    },
    {
      name: `${clients} clients that wait for a lock`,
      prepare: async () => void (await request(`${origin}/v1/locks/busy?ttl=1h`, { method: "POST" })),
      send: async () => await sendAtOnce(clients, `${origin}/v1/locks/busy?wait=${lockWaitMs}ms`, { method: "POST" }),
    },
    {
      name: `${watches} watches that begin at once`,
      send: async () => await openWatches(origin, watches),
    },
    {
      name: "deletion of all keys",
      send: async () => {
        const text = await request(`${origin}/v1/kv?prefix=${prefix}`, { method: "DELETE" });
        deletionRevision = Number(/"revision":(\d+)/.exec(text)?.[1] ?? 1);
        deletedKeys = Number(/"deleted":(\d+)/.exec(text)?.[1] ?? 0);
        return text;
      },
    },
    {
      name: "watch of the deletion of all keys, values before",
      send: async () =>
        await readEvents(
          `${origin}/v1/watch?prefix=${prefix}&prev=true&events=delete&from=${deletionRevision}`,
          deletedKeys,
        ),
    },
    { name: "compaction after the deletion of all keys", send: async () => await compact(origin) },
  ];
}

function textOf(body: unknown): string {
  return typeof body === "string" ? body : JSON.stringify(body);
}

/** The text of a transaction. */
function txn(operations: readonly unknown[], compares: readonly unknown[] = []): string {
  return `{"if":${JSON.stringify(compares)},"then":${JSON.stringify(operations)}}`;
}

function repeat(times: number, operation: unknown): unknown[] {
  return Array.from({ length: times }, () => operation);
}

async function request(url: string, init: RequestInit = {}): Promise<string> {
  const response = await fetch(url, init);
  const text = await response.text();
  return `${response.status} ${text.length > 200 ? `${text.length} bytes` : text.trim()}`;
}

async function writeLines(
  origin: string,
  count: number,
  lineOf: (number: number) => unknown,
  headers: Readonly<Record<string, string>> = {},
): Promise<void> {
  for (let from = 0; from < count; from += batchLines) {
    const lines = Array.from({ length: Math.min(batchLines, count - from) }, (_, at) => lineOf(from + at));
    const body = lines.map(textOf).join("\n");
    const answer = await fetch(`${origin}/v1/batch?timeout=60s`, { method: "POST", body, headers });
    const text = await answer.text();
    if (!answer.ok || text.includes('"error"')) throw new Error(`a batch failed: ${text.slice(0, 500)}`);
  }
}

async function compact(origin: string): Promise<string> {
  const response = await fetch(`${origin}/v1/kv/probe`);
  await response.arrayBuffer();
  const revision = /\d+/.exec(response.headers.get("etag") ?? "")?.[0] ?? "";
  return await request(`${origin}/v1/compact`, { method: "POST", body: `{"revision":${revision}}` });
}

async function fillSessions(origin: string, { sessions, lifetimeMs, largeLines }: HeavySizes): Promise<void> {
  await request(`${origin}/v1/kv/large`, { method: "PUT", body: "z".repeat(7000) });
  const line = `{"txn":${txn([{ increment: { key: "counter" } }, { get: { key: "large" } }])}}`;
  for (let number = 0; number < sessions; number += 1) {
    const opened = await fetch(`${origin}/v1/sessions`, {
      method: "POST",
      body: JSON.stringify({ ttl: `${lifetimeMs}ms` }),
    });
    const { id } = await opened.json<{ id: string }>();
    await writeLines(origin, largeLines, () => line, { "idempotency-session": id, "idempotency-key": "batch" });
  }
}

/** Sends the request of each client at once. Returns how many got which status. */
async function sendAtOnce(clients: number, url: string, init: RequestInit): Promise<string> {
  return tally(await Promise.all(Array.from({ length: clients }, async () => (await request(url, init)).slice(0, 3))));
}

/** Opens and closes all of them. Waits until the nodes have noticed, which must not hold up the next request. */
async function openWatches(origin: string, watches: number): Promise<string> {
  const stop = new AbortController();
  const opened = Array.from({ length: watches }, async (_, number) => {
    const { status } = await fetch(`${origin}/v1/watch?prefix=watched/${number}/`, { signal: stop.signal });
    return `${status}`;
  });
  const statuses = await Promise.all(opened);
  stop.abort();
  const isServed = /^durable_raft_subscribers\{.*\} [1-9]/m;
  while (isServed.test(await (await fetch(`${origin}/v1/metrics`)).text())) await sleep(watchClosedMs);
  return tally(statuses);
}

function tally(statuses: readonly string[]): string {
  const found = [...new Set(statuses)].map((status) => [status, statuses.filter((one) => one === status).length]);
  return JSON.stringify(Object.fromEntries(found));
}

/** Reads a watch until it has reported so many events, or for some time. */
async function readEvents(url: string, events: number): Promise<string> {
  const startMs = performance.now();
  const stop = new AbortController();
  const response = await fetch(url, { signal: stop.signal });
  if (!response.ok) return `${response.status} ${await response.text()}`;
  const decoder = new TextDecoder("latin1");
  let [found, rest] = [0, ""];
  for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
    const parts = `${rest}${decoder.decode(chunk)}`.split(/\nevent: (?:put|delete)\n/);
    found += parts.length - 1;
    rest = parts.at(-1)?.slice(-20) ?? "";
    if (found >= events || performance.now() - startMs > watchMs) break;
  }
  stop.abort();
  return `${found} events`;
}

function keyOf(number: number): string {
  return `${prefix}${String(number).padStart(7, "0")}`;
}
