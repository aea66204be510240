/** The watches of one stream, identified by their ids. */

import type { Position } from "../../cluster/routing/node-call.ts";
import { maxKeyBytes } from "../../kv/limits.ts";
import type { Item, WatchEvent } from "../../kv/model.ts";
import { compareBytes } from "../../bytes/compare.ts";
import { ApiError } from "../../cluster/errors.ts";
import { openWatch, type StoreWatch } from "../../cluster/watch/store-watch.ts";
import type { SeenEvent, SeenMessage } from "../../cluster/watch/watch-cursor.ts";
import { type Call, header } from "../call.ts";
import type { Send } from "../method.ts";
import type { event, WatchCreateRequest, WatchRequestMessage, WatchResponse } from "../messages.ts";
import { toCount, keyValueOf } from "../operations.ts";
import type { Sent } from "../schema.ts";
import { WatchTurns } from "./watch-turns.ts";

export const maxWatches = 1000;
/**
 * How often a node reports progress of a watch without events. This is cheap, and keeps the revision to resume from
 * recent.
 */
const progressMs = 10_000;
/** How often a client with `progress_notify` is notified when there are no events, as in etcd. */
const notifyMs = 600_000;
const invalidId = -1n;
const permissionDenied = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
const firstKey = new Uint8Array(1);
/** The maximum number of bytes of an incomplete revision that wait for its last event. */
export const maxHeldBytes = 16 * 1024 * 1024;

interface Watcher {
  readonly id: bigint;
  readonly watch: StoreWatch;
  readonly request: WatchCreateRequest;
  /** All events up to this revision have been sent. */
  revision: number;
  /** The first events of a revision whose last ones are still to come. */
  held: SeenEvent[];
  heldBytes: number;
  sentAtMs: number;
}

export class WatchSession {
  private readonly call: Call;
  private readonly send: Send<WatchResponse>;
  private readonly watchers = new Map<bigint, Watcher>();
  private readonly turns = new WatchTurns();
  /** The newest revision and position that any watch has reported. */
  private newest: { revision: number; position: Position } | undefined;
  private nextId = 0n;
  private closed = false;
  /** Time of the last message on this stream. */
  private sentAtMs = Date.now();
  private readonly fail: (error: unknown) => void;

  /** `fail` is called when a watch cannot continue. */
  constructor(call: Call, send: Send<WatchResponse>, fail: (error: unknown) => void) {
    this.call = call;
    this.send = (response) => {
      this.sentAtMs = Date.now();
      return send(response);
    };
    this.fail = fail;
  }

  /** Resolves when the response to the request has been sent. */
  async take(request: WatchRequestMessage): Promise<void> {
    if (request.create_request !== null) await this.create(request.create_request);
    else if (request.cancel_request !== null) await this.cancel(request.cancel_request.watch_id);
    else if (request.progress_request !== null) await this.sendProgress();
  }

  close(): void {
    this.closed = true;
    for (const { watch } of this.watchers.values()) void watch.close();
    this.watchers.clear();
  }

  private async create(request: WatchCreateRequest): Promise<void> {
    const refusal = this.refusalOf(request);
    if (refusal !== undefined) return this.refuse(refusal);
    const id = this.idFor(request);
    let watch: StoreWatch;
    try {
      watch = await this.open(request);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.code === "forbidden") return this.refuse(permissionDenied);
      if (error.code !== "compacted") throw error;
      return this.beginCompacted(id, Number(error.facts["compact_revision"]));
    }
    // The stream has ended meanwhile.
    if (this.closed) return watch.close();
    const start = toCount(request.start_revision);
    const revision = start === 0 ? watch.revision : Math.min(start - 1, watch.revision);
    const watcher: Watcher = { id, watch, request, revision, held: [], heldBytes: 0, sentAtMs: Date.now() };
    this.watchers.set(id, watcher);
    const { position } = watch;
    this.see(watch.revision, position);
    await this.send({ header: header(this.call, { position, revision: watch.revision }), watch_id: id, created: true });
    void this.follow(watcher).catch(this.fail);
  }

  private open({ key, range_end: end, start_revision: start, ...request }: WatchCreateRequest): Promise<StoreWatch> {
    const { cluster, target, signal } = this.call;
    return openWatch(cluster, target, {
      // As in etcd, an empty key means the first possible key.
      key: key.length === 0 ? firstKey : key,
      rangeEnd: end.length === 0 ? null : end,
      from: { revision: toCount(start), events: 0 },
      withPrevious: request.prev_kv,
      noPut: request.filters.includes("NOPUT"),
      noDelete: request.filters.includes("NODELETE"),
      progressMs,
      signal,
    });
  }

  private refusalOf({ key, range_end: end, watch_id: id }: WatchCreateRequest): string | undefined {
    if (this.watchers.has(id) && id !== 0n) return "mvcc: duplicate watch ID provided on the WatchStream";
    if (key.length > maxKeyBytes || end.length > maxKeyBytes + 1) return "etcdserver: request is too large";
    if (isEmptySpan(key, end)) return "mvcc: watcher range is empty";
    return this.watchers.size >= maxWatches ? "etcdserver: too many watches on one stream" : undefined;
  }

  private idFor({ watch_id: id }: WatchCreateRequest): bigint {
    if (id !== 0n) return id;
    while (this.watchers.has(this.nextId)) this.nextId += 1n;
    this.nextId += 1n;
    return this.nextId - 1n;
  }

  private async refuse(reason: string): Promise<void> {
    const { position, revision } = await this.standing();
    await this.send({
      header: header(this.call, { position, revision }),
      watch_id: invalidId,
      created: true,
      canceled: true,
      cancel_reason: reason,
    });
  }

  /** The start revision was compacted. As in etcd, the watch is created and then canceled. */
  private async beginCompacted(id: bigint, compactRevision: number): Promise<void> {
    const found = await this.call.store.query("status", { kind: "status" });
    this.see(found.revision, found.position);
    await this.send({ header: header(this.call, found), watch_id: id, created: true });
    await this.sendCompacted(id, found.position, compactRevision);
  }

  private async sendCompacted(id: bigint, position: Position, compactRevision: number): Promise<void> {
    const canceled = { watch_id: id, canceled: true, compact_revision: compactRevision };
    await this.send({ header: header(this.call, { position }), ...canceled });
  }

  /** An unknown id is ignored, as in etcd. */
  private async cancel(id: bigint): Promise<void> {
    const watcher = this.watchers.get(id);
    if (watcher === undefined) return;
    this.watchers.delete(id);
    await watcher.watch.close();
    const { position, revision } = await this.standing();
    await this.send({ header: header(this.call, { position, revision }), watch_id: id, canceled: true });
  }

  /** Sends the revision up to which all watches of the stream are complete. */
  private async sendProgress(): Promise<void> {
    const standing = await this.standing();
    const revisions = [...this.watchers.values()].map(({ revision }) => revision);
    const revision = Math.min(standing.revision, ...revisions);
    await this.send({ header: header(this.call, { ...standing, revision }), watch_id: invalidId });
  }

  private async follow(watcher: Watcher): Promise<void> {
    while (this.watchers.get(watcher.id) === watcher) {
      await this.passNext(watcher).finally(() => this.turns.end(watcher));
    }
  }

  /** A function of its own, because a loop that waits would keep its last message in memory. */
  private async passNext(watcher: Watcher): Promise<void> {
    const message = await watcher.watch.next(() => this.turns.take(watcher));
    // The watch was canceled or the client has disconnected.
    if (this.watchers.get(watcher.id) !== watcher) return;
    if (message === undefined) return await this.end(watcher, "etcdserver: the watch was ended by the server");
    this.see(message.revision, watcher.watch.position);
    await (message.type === "canceled" ? this.takeCanceled(watcher, message) : this.pass(watcher, message));
  }

  private async pass(watcher: Watcher, message: Exclude<SeenMessage, { type: "canceled" }>): Promise<void> {
    if (message.type === "events") await this.passEvents(watcher, message.revision, message.events);
    else watcher.revision = Math.max(watcher.revision, message.revision);
    const nowMs = Date.now();
    const isAwaited = watcher.request.progress_notify && nowMs - watcher.sentAtMs >= notifyMs;
    const { maxSilenceMs = Number.POSITIVE_INFINITY } = this.call;
    if (isAwaited || nowMs - this.sentAtMs >= maxSilenceMs) await this.sendResponse(watcher, watcher.revision, {});
  }

  /**
   * The events of a revision are sent together, unless the client accepts fragments. A revision that is too large for
   * this memory comes in fragments even so; clients of etcd know them.
   */
  private async passEvents(watcher: Watcher, revision: number, fresh: readonly SeenEvent[]): Promise<void> {
    const whole = fresh.findLastIndex(({ id }) => !id.includes(".")) + 1;
    const rest = fresh.slice(whole);
    const restBytes = sizeOf(rest) + (whole === 0 ? watcher.heldBytes : 0);
    const isInParts = watcher.request.fragment || restBytes > maxHeldBytes;
    const ready = isInParts ? fresh : fresh.slice(0, whole);
    const last = ready.at(-1);
    watcher.heldBytes = isInParts ? 0 : restBytes;
    if (last === undefined) {
      for (const event of rest) watcher.held.push(event);
      return;
    }
    const events = [...watcher.held, ...ready].map(eventOf);
    watcher.held = isInParts ? [] : rest;
    const fragment = isInParts && rest.length > 0;
    watcher.revision = Math.max(watcher.revision, fragment ? last.item.modRevision - 1 : last.item.modRevision);
    await this.sendResponse(watcher, revision, { fragment, events });
  }

  private async sendResponse(watcher: Watcher, revision: number, more: WatchResponse): Promise<void> {
    watcher.sentAtMs = Date.now();
    const { position } = watcher.watch;
    await this.send({ header: header(this.call, { position, revision }), watch_id: watcher.id, ...more });
  }

  private async takeCanceled(watcher: Watcher, message: Extract<SeenMessage, { type: "canceled" }>): Promise<void> {
    if (message.reason !== "compacted") {
      const why = message.reason === "slow" ? "the client reads too slowly" : "the server ended it";
      await this.end(
        watcher,
        `etcdserver: watch canceled, ${why}; watch again from revision ${message.resumeRevision} to miss nothing`,
      );
      return;
    }
    this.watchers.delete(watcher.id);
    await this.sendCompacted(watcher.id, watcher.watch.position, message.compactRevision);
  }

  private async end(watcher: Watcher, reason: string): Promise<void> {
    this.watchers.delete(watcher.id);
    await this.sendResponse(watcher, watcher.revision, { canceled: true, cancel_reason: reason });
  }

  private see(revision: number, position: Position): void {
    if (this.newest === undefined || revision >= this.newest.revision) this.newest = { revision, position };
  }

  private async standing(): Promise<{ readonly revision: number; readonly position: Position }> {
    return this.newest ?? (await this.call.store.query("status", { kind: "status" }));
  }
}

/** True for a range that cannot contain a key. One key and an open range are not empty. */
function isEmptySpan(key: Uint8Array, end: Uint8Array): boolean {
  return end.length > 0 && !(end.length === 1 && end[0] === 0) && compareBytes(end, key) <= 0;
}

function sizeOf(events: readonly SeenEvent[]): number {
  return events.reduce(
    (sum, { item, previous }) => sum + bytesOf(item) + (previous === null ? 0 : bytesOf(previous)),
    0,
  );
}

function bytesOf({ key, valueBytes }: Item): number {
  return key.length + valueBytes;
}

function eventOf({ type, item, previous }: WatchEvent): Sent<typeof event> {
  const before = previous === null ? {} : { prev_kv: keyValueOf(previous) };
  if (type === "put") return { kv: keyValueOf(item), ...before };
  return { type: "DELETE", kv: { key: item.key, mod_revision: item.modRevision }, ...before };
}
