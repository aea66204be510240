/**
 * The interface of Workers KV, with the consistency of this store.
 *
 * A Worker that was written for Workers KV can bind the entrypoint `KvNamespace` in place of its namespace, and keep
 * its code. The methods here receive the same arguments over RPC, and read and write the keys of one group.
 */

import { WorkerEntrypoint } from "cloudflare:workers";
import { decodeCursor, encodeCursor } from "../http/parameters.ts";
import { isPrivate, privateRoot } from "../model/private-keys.ts";
import { prefixEnd } from "../model/key-text.ts";
import { type ApiError, statusOfCode } from "../../group/base/errors.ts";
import type { SentWrites } from "../../group/client/sent-writes.ts";
import type { StoreClient } from "../service/store.ts";
import type { Env } from "../../support/settings/env.ts";
import type { Item } from "../model/model.ts";
import type { ListQuery } from "../model/query-model.ts";
import { deleteOperation, listQuery, oneKey, putOperation, single } from "../model/operations.ts";
import { expirationIn, expiringType } from "../model/expiring-type.ts";
import { entriesBytes, holdingAnswers, parsedBytes, reserveResult, withMemoryFor } from "./call-memory.ts";
import { bindingAdvice, RaftError, withPublicErrors } from "./failure.ts";
import {
  bulkType,
  complain,
  expirationOf,
  type GetOptions,
  given,
  limitOf,
  manyNames,
  metadataText,
  nameBytes,
  optionsIn,
  type PutOptions,
  refuseConditions,
  shortBytes,
  textIn,
  typeIn,
  valueBytes,
} from "./kv-rules.ts";
import { bulkValueAs, metadataIn, valueAs } from "./kv-values.ts";
import { type BindingProps, openStore } from "./session.ts";
import { plainAdvice } from "../../group/base/advice.ts";

const nothing = new Uint8Array(0);
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });
const afterPrivateKeys = encoder.encode(prefixEnd(privateRoot));

/** The `props` of such a binding. */
export interface KvNamespaceProps extends BindingProps {
  /** A prefix for all keys, which keeps this namespace apart from others. Default: none. */
  readonly prefix?: string;
}

/** As `KVNamespaceListOptions`. */
interface ListOptions {
  readonly prefix?: string | null;
  readonly limit?: unknown;
  readonly cursor?: string | null;
}

interface Single {
  readonly value: unknown;
  readonly metadata: unknown;
  readonly cacheStatus: null;
}

/**
 * Bind it in the other Worker's wrangler.toml in place of `[[kv_namespaces]]`, and give it the type `KVNamespace`. It accepts
 * the same input as Workers KV and throws the same errors, except that a value has at most 1 MiB. Each read is linearizable.
 */
export class KvNamespace extends WorkerEntrypoint<Env, KvNamespaceProps> {
  get(name: string | readonly string[], options?: GetOptions): Promise<unknown> {
    return call("GET", async () => {
      if (isMany(name)) return await this.#getMany(name, options, bulkValueAs);
      return (await this.#getOne(name, options)).value;
    });
  }

  getWithMetadata(name: string | readonly string[], options?: GetOptions): Promise<unknown> {
    return call("GET", async () => {
      if (!isMany(name)) return await this.#getOne(name, options);
      return await this.#getMany(name, options, (item, type) => {
        return { value: bulkValueAs(item, type), metadata: metadataIn(item) };
      });
    });
  }

  put(name: string, value: unknown, options: PutOptions | null = {}): Promise<void> {
    return call("PUT", async (writes) => {
      const key = this.#keyOf(nameBytes("PUT", textIn(given("put", 1, name))));
      given("put", 2, value);
      const [wanted, nowMs] = [optionsIn("put", options), Date.now()];
      refuseConditions(wanted);
      const expiration = expirationOf(wanted, nowMs);
      const metadata = metadataText(wanted);
      const contentType = expiringType(expiration);
      const ttlMs = expiration === undefined ? 0 : expiration * 1000 - nowMs;
      await holdingAnswers(this.#store(writes), [name, value, options], (store) =>
        withMemoryFor(value, store, async (memory) => {
          const bytes = await valueBytes(value, memory);
          await store.txn(single(putOperation({ key, metadata, contentType, ttlMs, value: bytes })));
        }),
      );
    });
  }

  delete(name: string): Promise<void> {
    return call("DELETE", async (writes) => {
      const key = this.#keyOf(nameBytes("DELETE", textIn(given("delete", 1, name))));
      await holdingAnswers(this.#store(writes), [name], (store) => store.txn(single(deleteOperation(oneKey(key)))));
    });
  }

  list(options: ListOptions | null = {}): Promise<unknown> {
    const list = async (store: StoreClient): Promise<unknown> => {
      const { prefix, limit, cursor } = optionsIn("list", options);
      const query = listQuery({
        prefix: this.#keyOf(shortBytes("GET", textIn(prefix ?? ""))),
        after: cursorOf(cursor),
        limit: limitOf(limit),
        keysOnly: true,
      });
      const { items, next } = await listUserKeys(store, query);
      await reserveResult(store, entriesBytes(items));
      const keys = items.map((item) => this.#listed(item));
      return next === null
        ? { keys, list_complete: true, cacheStatus: null }
        : { keys, list_complete: false, cursor: encodeCursor(next), cacheStatus: null };
    };
    return call("GET", () => holdingAnswers(this.#store(), [options], list));
  }

  // These use `#`, because RPC can call a method that is only declared `private`.
  async #getOne(name: string, options: GetOptions): Promise<Single> {
    const key = this.#keyOf(nameBytes("GET", textIn(given("get", 1, name))));
    const type = typeIn(options);
    const [found] = await this.#read([key], options, (item) => ({
      value: valueAs(item, type),
      metadata: metadataIn(item),
    }));
    return { value: null, metadata: null, ...found, cacheStatus: null };
  }

  async #getMany(
    names: readonly string[],
    options: GetOptions,
    show: (item: Item, type: "text" | "json") => unknown,
  ): Promise<Map<string, unknown>> {
    const wanted = [...new Set(manyNames(names))];
    const type = bulkType(typeIn(options));
    const keys = wanted.map((name) => this.#keyOf(shortBytes("GET_BULK", name)));
    const found = await this.#read(keys, options, (item) => show(item, type));
    return new Map(wanted.map((name, at) => [name, found[at] ?? null]));
  }

  #read<Shown>(
    keys: readonly Uint8Array[],
    options: GetOptions,
    show: (item: Item) => Shown,
  ): Promise<(Shown | null)[]> {
    return holdingAnswers(this.#store(), [keys, options], async (store) => {
      const { items } = await withMemoryFor(keys, store, () =>
        store.query("many", { kind: "getMany", keys, withValues: true }),
      );
      const parsed = typeIn(options) === "json" ? items.map((item) => parsedBytes(item?.value ?? nothing)) : [];
      await reserveResult(
        store,
        parsed.reduce((sum, bytes) => sum + bytes, entriesBytes(items)),
      );
      return items.map((item) => item && show(item));
    });
  }

  #store(writes?: SentWrites): StoreClient {
    return openStore(this.env, this.ctx, writes, ["prefix"]);
  }

  #keyOf(name: Uint8Array): Uint8Array {
    const prefix = encoder.encode(this.ctx.props.prefix ?? "");
    const key = new Uint8Array(prefix.length + name.length);
    key.set(prefix);
    key.set(name, prefix.length);
    return key;
  }

  #listed(item: Item): { readonly name: string; readonly expiration?: number; readonly metadata?: unknown } {
    const name = decoder.decode(item.key.subarray(this.#keyOf(nothing).length));
    const [expiration, metadata] = [expirationIn(item), metadataIn(item)];
    return { name, ...(expiration !== undefined && { expiration }), ...(metadata !== null && { metadata }) };
  }
}

/** Workers KV has no idempotency keys. */
const kvAdvice = { ...bindingAdvice, retry: plainAdvice.retry };

/** Throws errors in the words of Workers KV, with `code` and `ambiguous` of this store. */
function call<Value>(method: string, work: (writes: SentWrites) => Promise<Value>): Promise<Value> {
  return withPublicErrors(work, (error: ApiError) => {
    return new RaftError(error, `KV ${method} failed: ${statusOfCode(error.code)} ${error.messageIn(kvAdvice)}`);
  });
}

/**
 * Lists a page without the store's private keys below `_raft/`, unless the prefix asks for them, because a namespace of
 * Workers KV has only the user's keys. The private keys could fill a whole page, and programs often read only the first
 * page. So a second query fills the page with the keys that follow them.
 */
async function listUserKeys(
  store: StoreClient,
  query: ListQuery,
): Promise<{ readonly items: readonly Item[]; readonly next: Uint8Array | null }> {
  const page = await store.query("list", query);
  const items = isPrivate(query.prefix) ? page.items : page.items.filter(({ key }) => !isPrivate(key));
  if (page.next === null || items.length === page.items.length) return { items, next: page.next };
  const rest = await store.query("list", {
    ...query,
    start: afterPrivateKeys,
    after: page.next,
    limit: query.limit - items.length,
  });
  return { items: [...items, ...rest.items], next: rest.next };
}

function isMany(name: string | readonly string[]): name is readonly string[] {
  return Array.isArray(name);
}

function cursorOf(cursor: string | null | undefined): Uint8Array | null {
  if (cursor === undefined || cursor === null || cursor === "") return null;
  const key = decodeCursor(textIn(cursor));
  if (key !== undefined) return key;
  throw complain("GET", 400, "Invalid cursor.");
}
