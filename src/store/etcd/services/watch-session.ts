/**
 * The watches of one stream, identified by their ids.
 *
 * A client of etcd opens one stream, and creates up to thousands of watches on it.
 *
 * The hard part is a progress request, which Kubernetes relies on. Its response promises that every watch of the stream
 * has sent all events up to one revision, but the watches advance independently. So the session runs a "round"
 * (`watch-progress.ts`): it picks a revision, "probes" the watches that are behind for events up to it, and delays
 * later events until all have reached it.
 */

import type { Position } from "../../../group/routing/transport/node-call.ts";
import { maxKeyBytes } from "../../model/limits.ts";
import type { WatchEvent } from "../../model/watch-model.ts";
import { compareBytes } from "../../../support/bytes/compare.ts";
import { ApiError, returning } from "../../../group/base/errors.ts";
import type { WatchOptions } from "../../service/watch/store-watch.ts";
import { type PooledWatch, WatchPool } from "../../service/watch/watch-pool.ts";
import type { SeenEvent, SeenMessage } from "../../service/watch/watch-cursor.ts";
import { memoryOfEvents } from "../../service/watch/event-memory.ts";
import { isolate, type Share } from "../../../support/memory/memory.ts";
import { type Call, header } from "../call.ts";
import type { Send } from "../method.ts";
import type { event, WatchCreateRequest, WatchRequestMessage, WatchResponse } from "../messages.ts";
import { toCount, keyValueOf } from "../operations.ts";
import type { Sent } from "../schema.ts";
import { WatchOutput } from "./watch-output.ts";
import { ProgressRound } from "./watch-progress.ts";
import { WatchSlots } from "./watch-slots.ts";

const maxWatches = 10_000;
/** The estimated memory of an open watch, without its keys. */
const watchBytes = 2048;
/** The watches of a stream take no share up to this size, so that a client with a few is never refused. */
const freeBytes = 16 * 1024;
/** How many requests a stream reads ahead of its responses. */
const maxOpenRequests = 1000;
/** The estimated memory of a request that awaits its response, without its keys. */
const requestBytes = 4096;
/** How many watches a round of progress asks about at a time. */
const maxProbes = 32;
/**
 * How often a node reports progress of a watch without events. This is cheap, and keeps the revision to resume from
 * recent.
 */
const progressMs = 10_000;
/**
 * The interval of progress reports for a watch with `progress_notify`. In etcd it is a flag, which kubeadm sets to this
 * value.
 */
const notifyMs = 5000;
const maxProgressRequests = 1000;
const invalidId = -1n;
const permissionDenied = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
const firstKey = new Uint8Array(1);
/**
 * The most memory for the buffered events of a revision whose last event has not arrived. Beyond it, they are sent as a
 * fragment.
 */
export const maxBufferedBytes = 16 * 1024 * 1024;

/** A valid `create_request`. */
interface Creation {
  /** The id that the client has chosen for the watch, or 0 if the server is to choose one. */
  readonly chosenId: bigint;
  /** The first revision to report, or 0 for the next change. */
  readonly start: number;
  /** The memory of the open watch. */
  readonly bytes: number;
  readonly options: WatchOptions;
  readonly takesFragments: boolean;
  readonly takesProgress: boolean;
}

interface Watcher extends Omit<Creation, "chosenId" | "options"> {
  readonly id: bigint;
  readonly watch: PooledWatch;
  /** All events up to this revision have been sent. */
  revision: number;
  /** The first events of a revision whose last ones are still to come. */
  buffered: SeenEvent[];
  readonly bufferShare: Share;
}

/**
 * The server's side of one stream of etcd's Watch service. Pass each request to `take`, and call `close` when the
 * stream ends. Each open watch has a loop of its own (`follow`), so requests, events and progress compete for one
 * output.
 *
 * - Watches open concurrently, but requests to create and cancel get their responses in the order of their arrival. A
 *   watch sends no event before its `created`, and nothing after its `canceled`.
 * - A client resumes all its watches from the revision of a progress response. So every watch must have sent its events
 *   up to that revision, and none beyond it. At most one round runs at a time. Until it ends, later events and new
 *   watches wait.
 * - Every response passes through `output`, which lets no other message come between the fragments of a revision.
 * - After `close` the session has no watches. A watch that was still opening is closed as soon as it is open.
 */
export class WatchSession {
  private readonly call: Call;
  private readonly pool: WatchPool;
  private readonly output: WatchOutput;
  private readonly watchers = new Map<bigint, Watcher>();
  private readonly share = isolate.memory().share("watches");
  private watcherBytes = 0;
  /** The memory of the requests without a response. */
  private readonly ahead = isolate.memory().share("backlogs");
  private aheadBytes = 0;
  /** Open watches whose `created` has not been sent. */
  private readonly unannounced = new Set<PooledWatch>();
  private readonly slots = new WatchSlots();
  /** The responses to the latest requests, in their order. */
  private readonly answers: Promise<void>[] = [];
  /** The newest revision and position that any watch has reported, for the headers of responses. */
  private newest: HeaderState | undefined;
  /** The newest revision of the messages that are sent, or wait only for the output. */
  private sentRevision = 0;
  /** How many progress requests are open. */
  private progressRequests = 0;
  /** Resolves when the open progress requests have been answered or given up. */
  private progressAnswered = Promise.resolve();
  private round: ProgressRound<Watcher> | null = null;
  /** A watch that has left a progress request open, because the history that would show its progress is compacted. */
  private unproven: Watcher | null = null;
  private nextId = 0n;
  private readonly ended = new AbortController();
  private readonly fail: (error: unknown) => void;

  /** `fail` is called when a watch cannot continue. */
  constructor(call: Call, send: Send<WatchResponse>, fail: (error: unknown) => void) {
    this.call = call;
    this.pool = new WatchPool(call.store, this.ended.signal);
    this.output = new WatchOutput(send);
    this.fail = fail;
  }

  private get closed(): boolean {
    return this.ended.signal.aborted;
  }

  /** Resolves when all requests so far have been handled. */
  get answered(): Promise<void> {
    return this.answers.at(-1) ?? Promise.resolve();
  }

  /** Resolves when the session can take another request. Watches open at the same time, and are announced in order. */
  async take(request: WatchRequestMessage): Promise<void> {
    if (this.closed) return;
    const { key = [], range_end: end = [] } = request.create_request ?? {};
    const bytes = requestBytes + 2 * (key.length + end.length);
    const answer = this.answered.then(this.begin(request));
    this.countAhead(bytes);
    answer.then(this.forgetAnswer.bind(this, bytes), this.fail);
    this.answers.push(answer);
    while (this.answers.length > 0 && !this.mayReadAhead) await this.answers[0];
  }

  private forgetAnswer(bytes: number): void {
    void this.answers.shift();
    this.countAhead(-bytes);
  }

  private get mayReadAhead(): boolean {
    const bytes = this.aheadBytes + requestBytes;
    return this.answers.length < maxOpenRequests && (bytes <= freeBytes || this.ahead.fits(bytes));
  }

  private countAhead(bytes: number): void {
    this.aheadBytes += bytes;
    if (!this.closed) this.ahead.holdBeyond(freeBytes, this.aheadBytes);
  }

  close(): void {
    this.ended.abort();
    for (const { watch } of this.watchers.values()) watch.close();
    for (const watch of this.unannounced) watch.close();
    this.watchers.clear();
    this.share.release();
    this.ahead.release();
    this.round?.end(false);
    this.output.close();
  }

  /** Returns the part of the work that must wait for earlier requests. */
  private begin(request: WatchRequestMessage): () => Promise<void> | void {
    if (request.create_request !== null) return this.beginCreation(request.create_request);
    if (request.cancel_request !== null) return this.cancel.bind(this, request.cancel_request.watch_id);
    return request.progress_request === null ? () => undefined : this.requestProgress.bind(this);
  }

  private beginCreation(request: WatchCreateRequest): () => Promise<void> {
    const refusal = refusalOf(request);
    if (refusal !== undefined) return this.refuse.bind(this, refusal);
    const creation = creationOf(request);
    // An earlier request may still cancel a watch, and so resolve the conflict. So this one is decided only after
    // those.
    if (this.conflictOf(creation) !== undefined) return this.create.bind(this, creation, undefined);
    const opening = this.open(creation);
    opening.catch(() => undefined);
    return this.create.bind(this, creation, opening);
  }

  private async create(creation: Creation, opening: Promise<PooledWatch> | undefined): Promise<void> {
    const conflict = this.conflictOf(creation);
    if (conflict !== undefined) {
      void opening?.then((watch) => this.discard(watch)).catch(() => undefined);
      return await this.refuse(conflict);
    }
    const id = this.idFor(creation);
    let watch: PooledWatch;
    try {
      watch = await (opening ?? this.open(creation));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.code === "forbidden") return this.refuse(permissionDenied);
      if (error.code !== "compacted") throw error;
      return this.beginCompacted(id, Number(error.facts["compact_revision"]));
    }
    // The progress that is being found does not cover this watch.
    while (this.round !== null) await this.round.outcome;
    if (this.closed) return;
    const { start, bytes, takesFragments, takesProgress } = creation;
    const revision = start === 0 ? watch.revision : Math.min(start - 1, watch.revision);
    const bufferShare = isolate.memory().share("backlogs");
    const watcher: Watcher = {
      start,
      bytes,
      takesFragments,
      takesProgress,
      id,
      watch,
      revision,
      buffered: [],
      bufferShare,
    };
    this.unannounced.delete(watch);
    this.watchers.set(id, watcher);
    this.count(bytes);
    this.see(watch.revision, watch.position);
    await this.sendResponse(watcher, watch.revision, { created: true });
    void this.follow(watcher).catch(this.fail);
  }

  private async open({ options }: Creation): Promise<PooledWatch> {
    const watch = await this.pool.open(options);
    if (this.closed) watch.close();
    else this.unannounced.add(watch);
    return watch;
  }

  private discard(watch: PooledWatch): void {
    this.unannounced.delete(watch);
    watch.close();
  }

  private conflictOf({ chosenId: id, bytes }: Creation): string | undefined {
    if (this.watchers.has(id) && id !== 0n) return "mvcc: duplicate watch ID provided on the WatchStream";
    if (this.watchers.size >= maxWatches) return "etcdserver: too many watches on one stream";
    const total = this.watcherBytes + bytes;
    return total <= freeBytes || this.share.fits(total) ? undefined : "etcdserver: no memory for more watches";
  }

  private count(bytes: number): void {
    this.watcherBytes += bytes;
    this.share.holdBeyond(freeBytes, this.watcherBytes);
  }

  private idFor({ chosenId }: Creation): bigint {
    if (chosenId !== 0n) return chosenId;
    while (this.watchers.has(this.nextId)) this.nextId += 1n;
    this.nextId += 1n;
    return this.nextId - 1n;
  }

  private async refuse(reason: string): Promise<void> {
    const refused = { watch_id: invalidId, created: true, canceled: true, cancel_reason: reason };
    await this.send({ header: header(this.call, await this.headerState()), ...refused });
  }

  /** The start revision was compacted. As in etcd, the watch is created and then canceled. */
  private async beginCompacted(id: bigint, compactRevision: number): Promise<void> {
    const { revision, position } = await this.readStatus();
    await this.send({ header: header(this.call, { revision, position }), watch_id: id, created: true });
    const canceled = { watch_id: id, canceled: true, compact_revision: compactRevision };
    await this.send({ header: header(this.call, { position }), ...canceled });
  }

  /** An unknown id is ignored, as in etcd. A revision that has begun in fragments is completed first. */
  private async cancel(id: bigint): Promise<void> {
    // Without its last watch, the stream would ignore the progress requests that came before.
    // But if it waited ahead of further requests, these would pile up faster than the rounds end.
    if (this.watchers.size === 1 && this.answers.length === 1) await this.progressAnswered;
    const watcher = this.watchers.get(id);
    if (watcher === undefined) return;
    const canceled = { header: header(this.call, await this.headerState()), watch_id: id, canceled: true };
    await this.output.send(this, () => (this.remove(watcher) ? canceled : undefined));
  }

  /** A stream without watches ignores the request, as in etcd. */
  private requestProgress(): void {
    if (this.watchers.size === 0) return;
    // A client that does not read must not make them pile up.
    if (this.progressRequests === maxProgressRequests) return;
    this.progressRequests += 1;
    if (this.progressRequests === 1) this.progressAnswered = this.answerProgress().catch(this.fail);
  }

  /** Requests that arrive during a round share the next one. */
  private async answerProgress(): Promise<void> {
    while (this.progressRequests > 0 && !this.closed) {
      const requests = this.progressRequests;
      // While the group has no leader, the watches wait for one and the request stays unanswered.
      const headerState = await this.readStatus().catch(returning());
      if (!(headerState instanceof ApiError)) await this.runRound(headerState, requests);
      this.progressRequests -= requests;
    }
  }

  private async runRound({ revision: present, position }: HeaderState, requests: number): Promise<void> {
    const revision = Math.max(present, this.sentRevision);
    const watchers = [...this.watchers.values()];
    // A client would resume such a watch before its start.
    if (watchers.length === 0 || watchers.some(({ start }) => start > revision)) return;
    const round = (this.round = new ProgressRound(revision, Number(position.index), watchers));
    this.probeAll(round);
    const isReached = await round.outcome;
    this.round = null;
    if (!isReached) return;
    this.sentRevision = revision;
    const progress = { header: header(this.call, { position, revision }), watch_id: invalidId };
    await this.output.send(this, () => (this.closed ? undefined : progress), requests);
  }

  /** A node reports progress only every few seconds, so the round asks for each watch that is behind. */
  private probeAll(round: ProgressRound<Watcher>): void {
    const watchers = round.watchesBehind();
    const probeNext = async (): Promise<void> => {
      for (const watcher of watchers) await this.probe(round, watcher);
    };
    for (let calls = 0; calls < maxProbes; calls += 1) void probeNext();
  }

  private async probe(round: ProgressRound<Watcher>, watcher: Watcher): Promise<void> {
    const first = Math.max(watcher.start, watcher.revision + 1);
    try {
      const last = await watcher.watch.lastEventUpTo([first, round.revision], round);
      // Otherwise the next round would read the same history again.
      if (watcher.revision >= last) watcher.revision = Math.max(watcher.revision, round.revision);
      round.expect(watcher, last);
    } catch (error) {
      if (!this.has(watcher)) return;
      if (error instanceof ApiError && error.code === "compacted") this.unproven = watcher;
      round.end(false);
    }
  }

  private async follow(watcher: Watcher): Promise<void> {
    try {
      while (this.has(watcher)) await this.passNext(watcher).finally(() => this.slots.end(watcher));
    } finally {
      watcher.bufferShare.release();
    }
  }

  /** A function of its own, because a loop that waits would keep its last message in memory. */
  private async passNext(watcher: Watcher): Promise<void> {
    // A watch in the middle of its fragments takes no slot, because the watches that have the slots may be waiting for
    // its last fragment.
    const message = await watcher.watch.next(
      this.output.isOpenFor(watcher) ? undefined : () => this.slots.take(watcher),
    );
    // The watch was canceled or the client has disconnected.
    if (!this.has(watcher)) return;
    if (message === undefined) return await this.end(watcher, "etcdserver: the watch was ended by the server");
    this.see(message.revision, watcher.watch.position);
    if (message.type === "canceled") await this.takeCanceled(watcher, message);
    else if (message.type === "events") await this.passEvents(watcher, message.revision, message.events);
    else await this.passProgress(watcher, message.revision);
    if (this.unproven !== watcher) return;
    this.unproven = null;
    this.requestProgress();
  }

  private async passProgress(watcher: Watcher, revision: number): Promise<void> {
    this.advance(watcher, revision);
    const { maxSilenceMs = Number.POSITIVE_INFINITY } = this.call;
    const isAwaited = watcher.takesProgress && watcher.revision >= watcher.start;
    if (!isAwaited && Date.now() - this.output.sentAtMs < maxSilenceMs) return;
    if (this.round !== null || this.output.isOpenFor(watcher)) return;
    // The other watches need not break the silence, too.
    this.output.sentAtMs = Date.now();
    await this.sendResponse(watcher, watcher.revision, {});
  }

  /** Events after the revision of a round wait for its end. */
  private async passEvents(watcher: Watcher, revision: number, events: readonly SeenEvent[]): Promise<void> {
    let rest = events;
    for (let { round } = this; round !== null; { round } = this) {
      const { revision: limit } = round;
      const due = rest.filter(({ item }) => item.modRevision <= limit);
      rest = rest.slice(due.length);
      if (due.length > 0) await this.sendEvents(watcher, Math.min(revision, limit), due);
      if (rest.length === 0) return;
      this.advance(watcher, limit);
      await round.outcome;
    }
    await this.sendEvents(watcher, revision, rest);
  }

  /**
   * The events of a revision are sent together, unless the client accepts fragments. A revision that is too large for
   * this memory comes in fragments even so; clients of etcd know them.
   */
  private async sendEvents(watcher: Watcher, revision: number, fresh: readonly SeenEvent[]): Promise<void> {
    const whole = fresh.findLastIndex(({ id }) => !id.includes(".")) + 1;
    const rest = fresh.slice(whole);
    const { bufferShare } = watcher;
    if (whole > 0) {
      const events = [...watcher.buffered, ...fresh.slice(0, whole)];
      watcher.buffered = [];
      // This message also ends a series of fragments, so that other watches can send between two large revisions.
      await this.sendResponse(watcher, revision, { events: events.map(eventOf) });
      bufferShare.release();
      this.advance(watcher, events.at(-1)?.item.modRevision ?? 0);
    }
    if (rest.length === 0) return;
    for (const event of rest) watcher.buffered.push(event);
    const bytes = bufferShare.bytes + memoryOfEvents(rest);
    const isTooLarge = bytes > maxBufferedBytes || !bufferShare.fits(bytes);
    if (bufferShare.bytes === 0) bufferShare.keep();
    bufferShare.hold(bytes);
    if (!watcher.takesFragments && !isTooLarge && !this.output.isOpenFor(watcher)) return;
    const events = watcher.buffered.map(eventOf);
    watcher.buffered = [];
    await this.sendResponse(watcher, revision, { fragment: true, events });
    bufferShare.release();
  }

  private advance(watcher: Watcher, revision: number): void {
    watcher.revision = Math.max(watcher.revision, revision);
    this.round?.check(watcher);
  }

  private async takeCanceled(watcher: Watcher, message: Extract<SeenMessage, { type: "canceled" }>): Promise<void> {
    if (message.reason === "compacted") {
      return await this.sendResponse(watcher, 0, { canceled: true, compact_revision: message.compactRevision });
    }
    const advice = `watch again from revision ${message.resumeRevision} to miss nothing`;
    await this.end(watcher, `etcdserver: watch canceled, the server ended it; ${advice}`);
  }

  private end(watcher: Watcher, reason: string): Promise<void> {
    return this.sendResponse(watcher, watcher.revision, { canceled: true, cancel_reason: reason });
  }

  /** Sends a response of a watch, unless the watch ends while that waits for the output. */
  private sendResponse(watcher: Watcher, revision: number, more: WatchResponse): Promise<void> {
    if (more.canceled !== true) this.sentRevision = Math.max(this.sentRevision, revision);
    const { position } = watcher.watch;
    return this.output.send(watcher, () => {
      if (!(more.canceled === true ? this.remove(watcher) : this.has(watcher))) return undefined;
      return { header: header(this.call, { position, revision }), watch_id: watcher.id, ...more };
    });
  }

  private send(response: WatchResponse): Promise<void> {
    return this.output.send(this, () => (this.closed ? undefined : response));
  }

  private has(watcher: Watcher): boolean {
    return this.watchers.get(watcher.id) === watcher;
  }

  /** Returns false if the watch has already ended. */
  private remove(watcher: Watcher): boolean {
    if (!this.has(watcher)) return false;
    this.watchers.delete(watcher.id);
    this.count(-watcher.bytes);
    this.round?.drop(watcher);
    watcher.watch.close();
    return true;
  }

  private see(revision: number, position: Position): void {
    if (this.newest === undefined || revision >= this.newest.revision) this.newest = { revision, position };
  }

  private async headerState(): Promise<HeaderState> {
    return this.newest ?? (await this.readStatus());
  }

  private async readStatus(): Promise<HeaderState> {
    const { revision, position } = await this.call.store.query("status", { kind: "status" });
    this.see(revision, position);
    return { revision, position };
  }
}

interface HeaderState {
  readonly revision: number;
  readonly position: Position;
}

function refusalOf({ key, range_end: end }: WatchCreateRequest): string | undefined {
  if (key.length > maxKeyBytes || end.length > maxKeyBytes + 1) return "etcdserver: request is too large";
  return isEmptySpan(key, end) ? "mvcc: watcher range is empty" : undefined;
}

function creationOf({ key, range_end: end, filters, ...request }: WatchCreateRequest): Creation {
  const start = toCount(request.start_revision);
  const options = {
    // As in etcd, an empty key means the first possible key.
    key: key.length === 0 ? firstKey : key,
    rangeEnd: end.length === 0 ? null : end,
    from: { revision: start, events: 0 },
    withPrevious: request.prev_kv,
    noPut: filters.includes("NOPUT"),
    noDelete: filters.includes("NODELETE"),
    progressMs: request.progress_notify ? notifyMs : progressMs,
  };
  const takes = { takesFragments: request.fragment, takesProgress: request.progress_notify };
  // Keys are kept as bytes and as text.
  const bytes = watchBytes + 2 * (key.length + end.length);
  return { chosenId: request.watch_id, start, bytes, options, ...takes };
}

/** True for a range that cannot contain a key. One key and an open range are not empty. */
function isEmptySpan(key: Uint8Array, end: Uint8Array): boolean {
  return end.length > 0 && !(end.length === 1 && end[0] === 0) && compareBytes(end, key) <= 0;
}

function eventOf({ type, item, previous }: WatchEvent): Sent<typeof event> {
  const before = previous === null ? {} : { prev_kv: keyValueOf(previous) };
  if (type === "put") return { kv: keyValueOf(item), ...before };
  return { type: "DELETE", kv: { key: item.key, mod_revision: item.modRevision }, ...before };
}
