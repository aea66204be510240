/**
 * Reads and writes a namespace of Workers KV through Cloudflare's REST API.
 *
 * The API allows only 1,200 requests in five minutes, so values are read in bulk where possible. But a bulk read
 * returns text: it damages binary values, and may drop a byte order mark at the start of a value. So a key is read
 * again by itself, as bytes, if its text shows damage, if an earlier run has seen such a mark in it, or if the
 * namespace is small.
 */

import type { Json } from "../../../client/index.ts";
import { fromBytes } from "../bytes.ts";
import { type CloudflareApi, envelopeOf, failureOf } from "./api.ts";
import { inHalves, type Item, itemOf, secondsLeft, type Side, type Write } from "./side.ts";
import type { SyncState } from "./state.ts";

interface Details {
  readonly metadata?: Json;
  readonly expiration?: number | null;
}

interface BulkValues {
  readonly values: Readonly<Record<string, (Details & { readonly value: unknown }) | null>>;
}

const maxNameBytes = 512;
/**
 * A refused bulk read is retried in two halves if it has at least this many keys. Splitting a smaller read could cost
 * more requests than it saves.
 */
const minHalvedKeys = 16;
/**
 * In a namespace with at most this many keys, each value is read by itself, as bytes. A trial run and the final one
 * together still stay within the rate limit.
 */
const maxExactKeys = 250;

export class NamespaceSide implements Side {
  readonly name = "Workers KV";
  readonly minTtlSeconds = 60;
  mayHaveDroppedMarks = false;
  private readonly api: CloudflareApi;
  private readonly state: SyncState;
  private readonly isOneByOne: boolean;
  private readonly listed = new Map<string, Details>();

  constructor(api: CloudflareApi, state: SyncState, isOneByOne: boolean) {
    this.api = api;
    this.state = state;
    this.isOneByOne = isOneByOne;
  }

  /**
   * Yields the names of all keys. A page whose keys were all deleted is empty, so the list ends only at a page without
   * a cursor.
   */
  async *list(): AsyncGenerator<string, void> {
    this.listed.clear();
    let cursor = "";
    do {
      const reply = await this.api.send(
        "GET",
        `/keys?limit=1000${cursor === "" ? "" : `&cursor=${encodeURIComponent(cursor)}`}`,
      );
      const { result, result_info: page } = envelopeOf<(Details & { name: string })[]>(reply);
      for (const key of result) {
        this.listed.set(key.name, key);
        yield key.name;
      }
      cursor = page?.cursor ?? page?.cursors?.after ?? "";
    } while (cursor !== "");
  }

  async read(names: readonly string[]): Promise<(Item | null)[]> {
    const keys = this.isOneByOne ? [] : names.filter(isValidName);
    const reply =
      keys.length === 0
        ? undefined
        : await this.api.send("POST", "/bulk/get", { keys, type: "text", withMetadata: true });
    // A bulk read has at most 25 MB, and does not support binary values.
    const isRefused = reply !== undefined && [400, 413, 415, 422].includes(reply.status);
    if (isRefused && names.length >= minHalvedKeys) return await inHalves(names, (half) => this.read(half));
    const values = new Map(reply && !isRefused ? Object.entries(envelopeOf<BulkValues>(reply).result.values) : []);
    const items: (Item | null)[] = [];
    for (const name of names) items.push(isValidName(name) ? await this.complete(name, values.get(name)) : null);
    return items;
  }

  fits(name: string): boolean {
    return isValidName(name);
  }

  async write(writes: readonly Write[]): Promise<readonly Write[]> {
    const puts = writes.flatMap(({ name, item }) => (item === null ? [] : [this.pairOf(name, item)]));
    const deletions = writes.flatMap(({ name, item }) => (item === null ? [name] : []));
    const failed = [
      ...(await this.bulk("PUT", "/bulk", puts)),
      ...(await this.bulk("POST", "/bulk/delete", deletions)),
    ];
    return writes.filter(({ name }) => !failed.includes(name));
  }

  /** Reads a key alone if the bulk read may have replaced its bytes or left it out. */
  private async complete(name: string, found: BulkValues["values"][string] | undefined): Promise<Item | null> {
    const listed = this.listed.get(name);
    const details = { ...listed, ...found };
    const expiration = expirationOf(details.expiration);
    const needsBytes = this.listed.size <= maxExactKeys || this.state.hasMark(name);
    if (!needsBytes && typeof found?.value === "string" && !found.value.includes("\uFFFD")) {
      this.mayHaveDroppedMarks = true;
      return itemOf(Buffer.from(found.value), details.metadata ?? null, expiration);
    }
    if (found === null && (listed === undefined || secondsLeft({ expiration }) <= 0)) return null;
    const reply = await this.api.send("GET", `/values/${encodeURIComponent(name)}`);
    if (reply.status === 404) return null;
    if (reply.status !== 200) throw failureOf(reply);
    const metadata =
      (listed ?? found)
        ? details.metadata
        : envelopeOf<Json>(await this.api.send("GET", `/metadata/${encodeURIComponent(name)}`)).result;
    return itemOf(reply.body, metadata ?? null, expirationOf(reply.headers.get("expiration")) ?? expiration);
  }

  private pairOf(key: string, item: Item): object {
    const { value, metadata, expiration } = item;
    // The API refuses a time that is less than a minute away when the request arrives.
    const isSoon = secondsLeft(item) < this.minTtlSeconds + 5;
    const expiry = isSoon ? { expiration_ttl: this.minTtlSeconds } : { expiration };
    return { key, value: fromBytes(value, "base64"), base64: true, metadata: metadata ?? undefined, ...expiry };
  }

  /** Returns the names that failed. */
  private async bulk(method: string, path: string, body: readonly unknown[]): Promise<readonly string[]> {
    if (body.length === 0) return [];
    const reply = await this.api.send(method, path, body);
    return envelopeOf<{ unsuccessful_keys?: string[] } | null>(reply).result?.unsuccessful_keys ?? [];
  }
}

function isValidName(name: string): boolean {
  return !["", ".", ".."].includes(name) && Buffer.byteLength(name) <= maxNameBytes;
}

function expirationOf(given: unknown): number | undefined {
  return Number(given) > 0 ? Math.floor(Number(given)) : undefined;
}
