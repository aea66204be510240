/**
 * Writes all keys at one revision as lines of JSON.
 *
 * The keys are read in pages from the group's history, all at the same revision, so writes can continue meanwhile. A
 * key with a lease is written with the time that it had left.
 */

import type { Position } from "../../../group/routing/transport/node-call.ts";
import { type Ask, type Found, foundIn } from "../../service/answers.ts";
import { maxPageItems } from "../../model/limits.ts";
import { type Item, noLease, type Revisions } from "../../model/model.ts";
import type { LeaseTerms, ListQuery } from "../../model/query-model.ts";
import { listQuery } from "../../model/operations.ts";
import { encodeQuery } from "../../model/query-codec.ts";
import type { ClusterClient } from "../../../group/client/cluster-client.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { leftMsAt, readLeases, readTimeMs } from "../../service/past-lifetimes.ts";
import type { StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import { pause } from "../../../support/time/time.ts";
import { type Entry, entryOf, type Lifetime } from "../format/entry.ts";
import { type ExportHeader, ExportWriter } from "../format/export-writer.ts";
import { errorJson } from "../../http/advice.ts";

export interface ExportRequest {
  readonly prefix: Uint8Array;
  /** The revision to export, or 0 for the current revision. */
  readonly revision: number;
  /**
   * The cluster time at which the remaining lifetimes of keys are measured. By default it is the time of the revision,
   * or the current time for the present revision.
   */
  readonly atMs?: number;
}

/** The lifetime that an item had at a cluster time, given its lease as `readLeases` returns it. */
export function lifetimeOf({ lease }: Item, terms: LeaseTerms | null, timeMs: number): Lifetime | null {
  if (lease === noLease) return null;
  if (terms === null) return { leftMs: null, lease };
  return { leftMs: leftMsAt(terms, timeMs), lease: terms.isOwn ? null : lease, terms };
}

const encoder = new TextEncoder();

interface EntryPage {
  readonly entries: readonly (readonly [Entry, Revisions])[];
  /** The last key, if more keys follow. */
  readonly next: Uint8Array | null;
}

/** Reads the keys of a group at one revision, page by page, from nodes that do not lead if there are any. */
export class RevisionReader {
  readonly revision: number;
  /** The position of the node that answered last. */
  position: Position;
  private readonly cluster: ClusterClient;
  private readonly target: Target;
  private readonly isPresent: boolean;
  /** Whether lifetimes are measured at the commit of the revision. */
  private readonly isAtCommit: boolean;
  private atMs: number | undefined;

  private constructor(cluster: ClusterClient, target: Target, { revision, atMs }: ExportRequest, first: Found<"list">) {
    this.cluster = cluster;
    this.target = target;
    this.revision = revision === 0 ? first.revision : revision;
    this.position = first.position;
    this.isPresent = this.revision === first.revision;
    this.isAtCommit = !this.isPresent && atMs === undefined;
    this.atMs = atMs;
  }

  /** Throws an `ApiError` if the revision can't be read. */
  static async open(cluster: ClusterClient, target: Target, request: ExportRequest): Promise<RevisionReader> {
    // Refuses a revision that is compacted or in the future before the response begins.
    const query = encodeQuery(pageOf(request.prefix, request.revision, null, 1));
    return new RevisionReader(cluster, target, request, foundIn("list", await cluster.query(target, query)));
  }

  /** Yields the keys that have `prefix` and come after `from`, each with its revisions and its remaining lifetime. */
  async *pages(prefix: Uint8Array, from: Uint8Array | null = null): AsyncGenerator<EntryPage, void> {
    for (let after = from, isFirst = true; isFirst || after !== null; isFirst = false) {
      const { items, next }: Found<"list"> = foundIn("list", await this.ask(pageOf(prefix, this.revision, after)));
      const leases = await readLeases(this.ask, items, this.revision, this.isAtCommit);
      if (leases.some(Boolean)) this.atMs ??= await readTimeMs(this.ask, this.isPresent ? 0 : this.revision);
      const atMs = this.atMs ?? 0;
      yield {
        entries: items.map((item, at) => [entryOf(item, lifetimeOf(item, leases[at] ?? null, atMs)), item]),
        next,
      };
      after = next;
    }
  }

  /** Asks the nodes that do not lead first, so that the leader has its time for writes. */
  readonly ask: Ask = async (query) => {
    const { node, leader, index } = this.position;
    const rank = (id: string): number => (id === leader ? 2 : id === node ? 0 : 1);
    const members = this.cluster.members(this.target).toSorted((one, other) => rank(one.id) - rank(other.id));
    const bounds = { minIndex: Number(index) };
    const asked = { query: encodeQuery(query), members, consistency: "stale", bounds } as const;
    const answer = await this.cluster.queryNodes(this.target, asked);
    // The index of the first answer is kept, because any node that has applied it has the revision.
    this.position = { ...answer.position, index };
    return answer;
  };
}

export function pageOf(
  prefix: Uint8Array,
  revision: number,
  after: Uint8Array | null,
  limit = maxPageItems,
): ListQuery {
  return listQuery({ prefix, after, limit, revision });
}

/**
 * Yields the items below a prefix, page by page. By default each page is read at the revision that is then the newest,
 * because a short history may compact a fixed revision before the last page.
 */
export async function* pagesOf(
  store: StoreClient,
  prefix: Uint8Array,
  more: Partial<ListQuery> = {},
): AsyncGenerator<readonly Item[], void> {
  let after: Uint8Array | null = null;
  do {
    const page: Found<"list"> = await store.query("list", { ...pageOf(prefix, 0, after), ...more });
    yield page.items;
    after = page.next;
  } while (after !== null);
}

/** The bytes of an export. Its last line is the end, or the error that truncated it. */
export async function* exportBytes(
  reader: RevisionReader,
  header: ExportHeader,
  withKeys = true,
): AsyncGenerator<Uint8Array, void> {
  const writer = new ExportWriter(header);
  try {
    yield writer.take();
    for await (const { entries } of reader.pages(header.prefix)) {
      for (const [entry, revisions] of entries) {
        writer.add(revisions, entry);
        if (!writer.isLong) continue;
        const bytes = writer.take();
        if (withKeys) yield bytes;
        // Yields to other requests of this isolate between long parts.
        await pause(0);
      }
    }
    const rest = writer.take();
    if (withKeys) yield rest;
    yield writer.endLine();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    yield writer.take();
    yield encoder.encode(`${JSON.stringify({ error: errorJson(error) })}\n`);
  }
}
