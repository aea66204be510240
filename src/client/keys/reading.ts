/** Reads single keys and lists of keys. */

import type { Api } from "../transport/api.ts";
import { checkArguments, checked, readOptions } from "../base/arguments.ts";
import { percent, snapshot } from "../base/bytes.ts";
import { type CallOptions, jsonWith } from "../transport/http.ts";
import { entryOf, toApi } from "../base/json.ts";
import { type KeyId, keyOf } from "../base/key-id.ts";
import { transact, withoutPath } from "./writing.ts";
import type { Bytes, ClientEntry, GetOptions, ListOptions, ListResult, OperationResult } from "../base/types.ts";

/** A page, or all entries: `await` returns the first page, and `for await` yields the entries of all pages. */
export type Listing = Promise<ListResult<ClientEntry>> & AsyncIterable<ClientEntry>;

const iteratedPageEntries = 1000;

const pageOptions = ["limit", "cursor", "revision", "reverse", "delimiter", "keysOnly"];
const listOptions = ["prefix", "start", "end", ...pageOptions, ...readOptions];

export async function getMany(
  api: Api,
  keys: readonly Bytes[],
  options: GetOptions & CallOptions,
): Promise<(ClientEntry | null)[]> {
  const { signal, timeoutMs, revision, ...read } = checked(options, [...readOptions, "revision"]);
  checkArguments({ keys });
  for (const key of keys) checkArguments({ key });
  const isPlain = Object.values<unknown>(read).every((value) => value === undefined);
  if (keys.length > 0 && (revision !== undefined || (api.pipeline?.isStreaming === true && isPlain))) {
    const success = keys.map((key) => ({ get: { key, ...(revision !== undefined && { revision }) } }));
    const { results } = await transact(api, { success }, { signal, timeoutMs }).catch(withoutPath);
    return results.map((result) => (result.kind === "get" ? (result.entries[0] ?? null) : null));
  }
  const sent = keys.map((key) => (typeof key === "string" ? key : toApi({ key })));
  return await api.read({ method: "POST", path: "/get", body: JSON.stringify({ keys: sent }) }, options, (text) => {
    const { items } = jsonWith<PageJson>(text, "revision");
    if (items.length !== sent.length) throw new TypeError("unknown result");
    return items.map((item) => (item === null ? null : entryOf(item)));
  });
}

/** Keys at one revision. A missing key has null. */
export interface Reads {
  readonly revision: number;
  readonly entries: ReadonlyMap<KeyId, ClientEntry | null>;
}

/** Unlike `getMany`, it returns the store's revision too. */
export async function readKeys(
  api: Api,
  ids: readonly KeyId[],
  options: CallOptions,
  at: { readonly revision?: number } = {},
): Promise<Reads> {
  const success = ids.map((id) => ({ get: { key: keyOf(id), ...at } }));
  const { results, revision } = await transact(api, { success }, options).catch(withoutPath);
  return { revision, entries: entriesIn(results, ids) };
}

/** @param ids the keys that the first operations have read */
export function entriesIn(results: readonly OperationResult<ClientEntry>[], ids: readonly KeyId[]): Reads["entries"] {
  return new Map(ids.map((id, at) => [id, results[at]?.kind === "get" ? (results[at].entries[0] ?? null) : null]));
}

export function list(api: Api, options: ListOptions & CallOptions): Listing {
  const first = readPage(api, options);
  const given = snapshot(options);
  return Object.assign(first, { [Symbol.asyncIterator]: () => entriesFrom(api, first, given) });
}

interface PageJson {
  readonly items: readonly unknown[];
  readonly common_prefixes?: readonly { readonly prefix: string; readonly prefix_encoding?: string }[];
  readonly cursor: string | null;
  readonly revision: number;
}

async function readPage(api: Api, options: ListOptions & CallOptions): Promise<ListResult<ClientEntry>> {
  const { prefix, start, end, limit, cursor, revision, reverse, delimiter, keysOnly, ...read } = checked(
    options,
    listOptions,
  );
  const query = {
    ...spanQuery({ prefix, start, end, delimiter }),
    limit,
    cursor: encodeURIComponent(cursor ?? ""),
    revision,
    reverse,
    keys_only: keysOnly,
    metadata: true,
  };
  return await api.read({ method: "GET", path: "/kv", query }, read, pageOf);
}

function pageOf(text: string): ListResult<ClientEntry> {
  const page = jsonWith<PageJson>(text, "cursor", "revision");
  const prefixes = (page.common_prefixes ?? []).map((one) =>
    entryOf({ key: one.prefix, key_encoding: one.prefix_encoding }),
  );
  return {
    entries: page.items.map(entryOf),
    commonPrefixes: prefixes.map(({ key }) => key),
    commonPrefixBytes: prefixes.map(({ keyBytes }) => keyBytes),
    cursor: page.cursor,
    revision: page.revision,
  };
}

/** All pages show one state. The `revision` of a page is the latest one, even if it shows an earlier state. */
async function* entriesFrom(
  api: Api,
  first: Promise<ListResult<ClientEntry>>,
  options: ListOptions & CallOptions,
): AsyncGenerator<ClientEntry, void> {
  let page = await first;
  const revision = options.revision ?? page.revision;
  for (;;) {
    yield* page.entries;
    if (page.cursor === null) return;
    page = await readPage(api, { limit: iteratedPageEntries, ...options, revision, cursor: page.cursor });
  }
}

/** Percent-encodes the bounds of a span that are given. */
function spanQuery(bounds: Readonly<Record<string, Bytes | undefined>>): Record<string, string> {
  const given = Object.entries(bounds).flatMap(([name, value]) => {
    return value === undefined ? [] : [[name, percent(value)] as const];
  });
  return Object.fromEntries(given);
}
