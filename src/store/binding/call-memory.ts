/**
 * Accounts for the memory of a call from another Worker.
 *
 * An RPC call to the binding `Raft` or `KvNamespace` takes its memory from the same budget as HTTP requests
 * (`memory/memory.ts`). It differs from them in two ways. Its arguments are already in memory when the method begins,
 * so they can't wait for a reservation. And its result can't be streamed: RPC needs all of it as objects at once.
 *
 * So each method runs within `holdingAnswers`, which counts the open call with its arguments. It uses `withMemoryFor`
 * before it copies a large argument into a command, and `reserveResult` before it converts many items to objects.
 */

import { maxJsonBytes } from "../http/body/json-fields.ts";
import { bodyCopies, freeBodyBytes, outOfMemory, RequestMemory } from "../http/body/request-memory.ts";
import { ApiError } from "../../group/base/errors.ts";
import { StoreClient } from "../service/store.ts";
import { shownBytes } from "../model/item-json.ts";
import type { Item, OperationResult } from "../model/model.ts";
import type { WatchEvent } from "../model/watch-model.ts";
import { largeValueAdvice } from "../model/large-values.ts";
import { isolate, memoryLimitBytes, type Share, smallBytes, withShare } from "../../support/memory/memory.ts";
import { maxArgument, measure, numberedListBytes, objectBytes } from "../../support/memory/size.ts";
import { pause } from "../../support/time/time.ts";

/** The memory of one item as an object with its own byte arrays, not counting their content. */
const entryBytes = 600;
/** A result up to this size needs no share. That covers a result with 100 short keys. */
const freeBytes = 4 * smallBytes;

/**
 * A call later makes several copies of its arguments. For arguments up to this size, which is enough for two keys and
 * some options, those copies are counted as soon as the call begins. A call with longer arguments waits for the memory
 * of the copies in `withMemoryFor`.
 */
const maxShortContentBytes = 6000;
/** The estimated bytes for each character of an argument that has arrived. V8 uses either one or two. */
const arrivedCopies = 1.5;
/** The most that the arguments of one call count as, so that any call fits into an isolate that is otherwise idle. */
const maxArgumentsBytes = memoryLimitBytes / 2;

/**
 * Returns the memory that the arguments add to an open call. Their objects count twice, because the options are copied
 * with the field names of the REST API.
 */
function argumentsBytes(given: readonly unknown[]): number {
  const { bytes, shapeBytes, isExcessive } = measure(given);
  if (isExcessive) {
    const limits = `${maxArgument.bytes} bytes, ${maxArgument.values} values and ${maxArgument.levels} levels`;
    const message = `Arguments can have ${limits}. An object counts each time that it occurs.`;
    throw new ApiError("too_large", bytes > maxArgument.bytes ? `${message} ${largeValueAdvice}` : message);
  }
  const contentBytes = Math.max(bodyCopies * Math.min(bytes, maxShortContentBytes), arrivedCopies * bytes);
  return Math.max(0, Math.min(contentBytes + 2 * shapeBytes, maxArgumentsBytes) - freeBodyBytes);
}

/**
 * Runs a call, and counts it among the open requests. `work` gets a store whose large answers from nodes stay reserved
 * until the call returns. Throws `overloaded` if too many requests are open.
 *
 * @param given all arguments of the call. They have arrived, so they cannot wait for memory
 */
export async function holdingAnswers<Value>(
  { cluster, target }: StoreClient,
  given: readonly unknown[],
  work: (store: StoreClient) => Promise<Value>,
): Promise<Value> {
  const memory = new RequestMemory();
  memory.waitMs = target.timeoutMs;
  memory.caller = target.access;
  memory.enter("", argumentsBytes(given));
  try {
    return await work(new StoreClient(cluster, { ...target, memory }));
  } finally {
    memory.end();
  }
}

/**
 * Waits for the memory of a result, which RPC needs as objects all at once. If none becomes free in time, a read throws
 * `overloaded`. A write has already taken effect, so it returns its result all the same, unless that exceeds the whole
 * budget.
 */
export async function reserveResult({ target }: StoreClient, bytes: number, isWritten = false): Promise<void> {
  if (bytes <= freeBytes || !(target.memory instanceof RequestMemory)) return;
  if (bytes > memoryLimitBytes) {
    const message = "The result has too many objects for the memory of a Worker. Read fewer keys at a time.";
    throw new ApiError("answer_too_large", message, { ambiguous: isWritten });
  }
  if (!(await target.memory.growAnswer(bytes)) && !isWritten) throw outOfMemory();
}

/**
 * How long the changes that a watch has returned stay counted, unless the next call comes sooner. RPC retains a result
 * until its caller has received it.
 */
const deliveryMs = 2000;

/** The memory of the changes that a watch returns next, or has returned last. */
export class ChangesMemory {
  private share: Share | undefined;

  /** Waits until these events may become objects. Returns false if the signal has ended the watch before that. */
  async reserve(events: readonly WatchEvent[], signal: AbortSignal): Promise<boolean> {
    const items = events.flatMap(({ item, previous }) => [item, previous]);
    const bytes = entriesBytes(items);
    if (bytes <= freeBytes) return true;
    const share = (this.share = isolate.memory().share("events"));
    share.hold(items.reduce((sum, item) => sum + shownBytes(item), 0));
    const sleep = (durationMs: number): Promise<void> => pause(durationMs).then(() => signal.throwIfAborted());
    const isTaken = await share.take(share.bytes + bytes, Number.POSITIVE_INFINITY, sleep).catch(() => false);
    share.hold(isTaken ? share.bytes : 0, deliveryMs);
    return isTaken;
  }

  release(): void {
    this.share?.release();
  }
}

/**
 * Estimates the memory that stored JSON takes once it is parsed. Unlike that of a request, its number of objects has no
 * limit. The estimate counts opening brackets, including those within strings.
 */
export function parsedBytes(json: string | Uint8Array): number {
  let count = 0;
  for (const bracket of "{[") {
    const find = (from: number): number =>
      typeof json === "string" ? json.indexOf(bracket, from) : json.indexOf(bracket.charCodeAt(0), from);
    for (let at = find(0); at !== -1; at = find(at + 1)) count += 1;
  }
  return count === 0 ? 0 : count * objectBytes + numberedBytes(typeof json === "string" ? json : decoder.decode(json));
}

const decoder = new TextDecoder();

function numberedBytes(json: string): number {
  const open: { readonly first: number; readonly last: number }[] = [];
  let bytes = 0;
  for (const [token, text = "", colon] of json.matchAll(/[{}]|"([^"\\]*(?:\\.[^"\\]*)*)"?(\s*:)?/g)) {
    const digits = colon === undefined ? undefined : /^\d{1,4}$/.exec(text.replaceAll("\\u003", ""))?.[0];
    if (token.startsWith('"') && digits === undefined) continue;
    if (token === "{") {
      open.push({ first: Number.POSITIVE_INFINITY, last: 0 });
      continue;
    }
    const { first = Number.POSITIVE_INFINITY, last = 0 } = open.pop() ?? {};
    const name = Number(digits);
    if (digits !== undefined) open.push({ first: Math.min(first, name), last: Math.max(last, name) });
    else bytes += numberedListBytes(first, last);
  }
  return bytes;
}

/** The memory of these items as entries, with their parsed metadata. Their keys and values count with the answer. */
export function entriesBytes(items: readonly (Item | null)[]): number {
  let bytes = 0;
  for (const item of items) if (item !== null) bytes += entryBytes + parsedBytes(item.metadata);
  return bytes;
}

/** The same for the items of a result. */
export function resultBytes(result: OperationResult): number {
  switch (result.kind) {
    case "txn":
      return result.results.reduce((sum, one) => sum + resultBytes(one), 0);
    case "range":
      return entriesBytes(result.items);
    case "delete":
      return entriesBytes(result.previous);
    case "put":
      return entriesBytes([result.previous]);
    case "increment":
      return 0;
  }
}

/**
 * Runs `work` when the isolate has memory for this argument. Throws `overloaded` if that takes too long.
 *
 * @param work takes further memory for a stream or a page that it reads
 */
export async function withMemoryFor<Value>(
  argument: unknown,
  { target }: StoreClient,
  work: (memory: RequestMemory) => Promise<Value>,
  use: RequestMemory["use"] = "bodies",
): Promise<Value> {
  const memory = Object.assign(new RequestMemory(), { use, waitMs: target.timeoutMs });
  try {
    const size = measure(argument);
    // A call that waits for a lock leaves the open requests, whose count includes the objects of its arguments. So they
    // are counted here.
    const bytes = size.bytes + (use === "waiters" ? size.shapeBytes : 0);
    if (bytes > smallBytes) await admit(memory, bytes);
    else if (bodyCopies * bytes > freeBodyBytes) await memory.reserveShort(bodyCopies * bytes);
    return await work(memory);
  } finally {
    memory.releaseBody();
  }
}

/** Unlike a body, an argument has already arrived. So it counts while it waits, and only so many can wait. */
async function admit(memory: RequestMemory, bytes: number): Promise<void> {
  const demand = { bytes, refused: () => Promise.reject(outOfMemory()) };
  // A larger argument is refused before it becomes a command.
  await withShare("arguments", demand, () => memory.reserve(bodyCopies * Math.min(bytes, maxJsonBytes)));
}
