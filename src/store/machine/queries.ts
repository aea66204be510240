/**
 * Answers queries.
 *
 * A long read must not keep its node from heartbeats and writes, so a query is a generator, and the node may do other
 * work between its steps.
 */

import { lazyList } from "../../support/bytes/lazy-list.ts";
import { maxResponseBytes } from "../model/limits.ts";
import type { Item, LeaseId, StoreRefusal, WithoutRevision } from "../model/model.ts";
import type { KeyAtRevision, ListQuery, Query, QueryAnswer, RankQuery } from "../model/query-model.ts";
import { hashSteps } from "./read/hash.ts";
import { itemFrameBytes, itemSteps } from "./mvcc/items.ts";
import { KeyHistory } from "./read/key-history.ts";
import { bytesFromLatin1, keyRange, type KeyText, latin1FromBytes } from "../model/key-text.ts";
import type { RestoreMarks } from "../model/restore-records.ts";
import { pageSteps, rangeOfList } from "./read/list.ts";
import { leaseSteps, timeSteps } from "./read/past-facts.ts";
import { RangeMemory, listSteps } from "./read/range.ts";
import { shownRangeSteps } from "./read/shown-range.ts";
import { readTxns } from "./txn/read-txn.ts";
import { usageOf } from "./space/quota.ts";
import { Reading } from "./read/reading.ts";
import { AnswerBudget } from "./sizes.ts";
import { defaultStepWork, Pace, type Steps } from "./steps.ts";
import type { Sessions } from "./idempotency/sessions.ts";
import type { StoreParts } from "./store-parts.ts";

type Answer = WithoutRevision<QueryAnswer>;

export class Queries {
  private readonly parts: StoreParts;
  private readonly sessions: Sessions;
  private readonly maxAnswerBytes: number;
  private readonly stepWork: number;
  private readonly marks: (() => RestoreMarks | undefined) | undefined;

  /**
   * @param stepWork the work that a query does between two pauses, in scanned keys (`Pace`)
   * @param marks returns the records of the restores into this group (`restore-records.ts`)
   */
  constructor(
    parts: StoreParts,
    sessions: Sessions,
    maxAnswerBytes: number,
    stepWork = defaultStepWork,
    marks?: () => RestoreMarks | undefined,
  ) {
    this.marks = marks;
    this.sessions = sessions;
    this.parts = parts;
    this.maxAnswerBytes = Math.min(maxAnswerBytes, maxResponseBytes);
    this.stepWork = stepWork;
  }

  /**
   * Answers from the state at the first step, even if commands are applied between the steps. Returns null if a
   * compaction has deleted that state. Yields about how many bytes of heap it retains.
   *
   * @param timeMs the cluster time as far as this node knows it
   */
  *steps(query: Query, timeMs = 0): Generator<number, QueryAnswer | null, void> {
    const { meta } = this.parts;
    const pace = new Pace(this.stepWork);
    const reading = new Reading(this.parts, pace, query.withUpdates, query.inClusterTime, this.marks);
    const budget = new AnswerBudget(this.maxAnswerBytes);
    const memory = new RangeMemory();
    const steps = this.find(query, reading, budget, memory, Math.max(meta.timeMs, timeMs));
    for (;;) {
      const step = steps.next();
      // A later part of the query may read an earlier revision.
      if (reading.isCompacted()) return null;
      if (step.done === true) {
        const answer = budget.isExceeded ? refused({ reason: "answer_too_large" }) : step.value;
        return { ...answer, revision: reading.revision };
      }
      // Queries without ranges retain few objects, and about the bytes that they have read.
      const readBytes = Math.min(this.maxAnswerBytes, Math.max(pace.readBytes, this.maxAnswerBytes - budget.remaining));
      yield Math.max(memory.bytes, readBytes);
      if (reading.isCompacted()) return null;
    }
  }

  private *find(
    query: Query,
    reading: Reading,
    budget: AnswerBudget,
    memory: RangeMemory,
    nowMs: number,
  ): Steps<Answer> {
    switch (query.kind) {
      case "range": {
        const refusal = reading.refuse(query.revision, keyRange(query));
        if (refusal !== null) return refused(refusal);
        const source = memory.countIn(reading.sourceAt(query.revision));
        return { status: "range", range: yield* shownRangeSteps(source, query, budget) };
      }
      case "rank":
        return yield* this.rank(query, reading, budget);
      case "list":
        return yield* this.list(query, reading, budget, memory);
      case "getMany":
        return { status: "many", items: yield* this.many(query.keys, query.withValues, reading, budget) };
      case "reads":
        return { status: "reads", results: yield* readTxns(reading, query, this.maxAnswerBytes, memory) };
      case "history":
        return {
          status: "history",
          ...(yield* new KeyHistory(this.parts.rows, this.parts).page(query, reading, budget)),
        };
      case "usage":
        return { status: "usage", ...usageOf(this.parts.usages, query.prefixes) };
      case "leases":
        return { status: "leases", ids: this.parts.leases.ids() };
      case "lease":
        return this.lease(query.id, query.withKeys, budget, nowMs);
      case "leaseOwner":
        return { status: "leaseOwner", owner: this.parts.leases.ownerOf(query.id) };
      case "leaseGrant": {
        const isGranted = this.parts.leases.find(query.id)?.ownKey === null;
        return { status: "leaseGrant", grantRevision: isGranted ? this.parts.leases.grantRevisionOf(query.id) : null };
      }
      case "renewals": {
        const { meta, leases } = this.parts;
        return { status: "renewals", appliedMs: meta.timeMs, ...leases.renewedSince(query.sinceMs, query.after) };
      }
      case "sessions":
        return { status: "sessions", sessions: this.sessions.list(query.owner, nowMs) };
      case "leaseKeys": {
        const lease = this.parts.leases.find(query.id);
        const found = lease !== undefined && this.parts.leases.hasKeyInAny(lease, query.ranges);
        return { status: "leaseKeys", found };
      }
      case "pastLeases":
      case "leasesThen":
        return yield* this.pastLeases(query.keys, reading, query.kind === "leasesThen");
      case "times": {
        if (query.limit === 0) return { status: "times", nowMs, times: [] };
        const refusal = reading.refuse(query.first);
        if (refusal !== null) return refused(refusal);
        const { pace } = reading.sourceAt(query.first);
        const times = yield* timeSteps(this.parts, [query.first, reading.revision], query.limit, pace);
        return { status: "times", nowMs, times };
      }
      case "status": {
        const { compactRevision, keys, leases, sizeBytes } = this.parts.meta;
        return { status: "status", compactRevision, keys, leases, sizeBytes };
      }
      case "hash": {
        const refusal = reading.refuse(query.revision);
        if (refusal !== null) return refused(refusal);
        const { history, past, pace } = reading.sourceAt(query.revision);
        const hash = yield* hashSteps(history, past, pace);
        return { status: "hash", hash, compactRevision: reading.compactRevision };
      }
    }
  }

  private *pastLeases(keys: readonly KeyAtRevision[], reading: Reading, isThen: boolean): Steps<Answer> {
    const refusal = keys.map(({ revision }) => reading.refuse(revision)).find((one) => one !== null);
    if (refusal !== undefined) return refused(refusal);
    const { pace } = reading.sourceAt(Math.min(reading.revision, ...keys.map(({ revision }) => revision)));
    return { status: "pastLeases", leases: yield* leaseSteps(this.parts, keys, pace, isThen) };
  }

  /**
   * Finds the rank of a waiter with one statement, and not in steps. Each client that waits for a lock sends this
   * query, and would need many steps.
   */
  private *rank(query: RankQuery, reading: Reading, budget: AnswerBudget): Steps<Answer> {
    const { newest, earlier } = this.parts.present.rank(keyRange(query), query.createRevision);
    const items = yield* itemSteps(reading.sourceAt(0), newest, false, budget);
    return { status: "range", range: { kind: "range", items, count: earlier, more: false } };
  }

  private *list(query: ListQuery, reading: Reading, budget: AnswerBudget, memory: RangeMemory): Steps<Answer> {
    // A later page can be empty at a revision of this group, so the whole list decides.
    const refusal = reading.refuse(query.revision, rangeOfList({ ...query, after: null }));
    if (refusal !== null) return refused(refusal);
    const source = reading.sourceAt(query.revision);
    const { states, commonPrefixes, next } = yield* pageSteps(source, query);
    const { items } = yield* listSteps(memory.countIn(source), states, !query.keysOnly, budget);
    return { status: "list", items, commonPrefixes, next };
  }

  private *many(
    keys: readonly Uint8Array[],
    withValues: boolean,
    reading: Reading,
    budget: AnswerBudget,
  ): Steps<(Item | null)[]> {
    const states = keys.map((key) => this.parts.index.get(latin1FromBytes(key)));
    const found = states.filter((state) => state !== undefined);
    const items = (yield* itemSteps(reading.sourceAt(0), found, withValues, budget)).values();
    return states.map((state) => (state === undefined ? null : (items.next().value ?? null)));
  }

  private lease(id: LeaseId, withKeys: boolean, budget: AnswerBudget, nowMs: number): Answer {
    const lease = this.parts.leases.find(id);
    if (lease === undefined) return { status: "lease", lease: null, keys: [] };
    const keys: KeyText[] = [];
    for (const key of withKeys ? this.parts.leases.keysOf(lease) : []) {
      keys.push(key);
      if (!budget.take(key.length + itemFrameBytes)) break;
    }
    const remainingMs = Math.max(0, lease.expiresAtMs - nowMs);
    return {
      status: "lease",
      lease: { id, grantedTtlMs: lease.ttlMs, remainingMs },
      keys: lazyList(keys, bytesFromLatin1),
    };
  }
}

function refused(refusal: StoreRefusal): Answer {
  return { status: "refused", refusal };
}
