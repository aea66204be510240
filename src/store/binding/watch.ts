/** Implements the RPC method `watch` of the entrypoint `Raft`, by which another Worker follows the changes of keys. */

import { spanFields } from "../http/accepted.ts";
import { RpcTarget } from "cloudflare:workers";
import type { Fields } from "../http/body/json-fields.ts";
import { idStartOf, splitWatchId } from "../../client/base/watch-id.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { StoreClient } from "../service/store.ts";
import { openWatch, type StoreWatch } from "../service/watch/store-watch.ts";
import { parsePoint, seenBefore, type SeenMessage, type WatchPoint } from "../service/watch/watch-cursor.ts";
import { readSpan } from "../http/operations.ts";
import { ChangesMemory } from "./call-memory.ts";
import { entryOf, optionalEntry } from "./entries.ts";
import { withPublicErrors } from "./failure.ts";
import { readOptionsIn, readFields } from "./reading.ts";
import type { WatchMessage, WatchOptions } from "./types.ts";
import { argumentFields, checkBounds } from "./rest-names.ts";

const watchFields = [...spanFields, ...readFields, "from", "after", "previous", "events", "progress_ms"];

/**
 * A watch that continues at another node if its node fails, without lost or repeated changes. Declare it with `using`, or call
 * `close`: an open watch occupies a node.
 */
export class RaftWatch extends RpcTarget {
  private readonly watch: StoreWatch;
  private readonly end: AbortController;
  private readonly memory = new ChangesMemory();
  /** The last call of `next`. Concurrent calls run one after the other. */
  private last: Promise<unknown> = Promise.resolve();

  constructor(watch: StoreWatch, end: AbortController) {
    super();
    this.watch = watch;
    this.end = end;
  }

  /** The store's revision at the start of the watch. Later changes are reported. */
  get revision(): number {
    return this.watch.revision;
  }

  /** Waits for the next message. Returns null after the last one. */
  next(): Promise<WatchMessage | null> {
    const take = (): Promise<WatchMessage | null> =>
      withPublicErrors(async () => {
        this.memory.release();
        const message = await this.watch.next();
        if (message?.type === "events" && !(await this.memory.reserve(message.events, this.end.signal))) return null;
        return message === undefined ? null : messageOf(message, this.watch);
      });
    const taken = this.last.then(take);
    // `last` must not resolve with the message, which would then stay in memory until the next call.
    this.last = taken.then(
      () => undefined,
      () => undefined,
    );
    return taken;
  }

  close(): void {
    this.end.abort();
    this.memory.release();
  }

  [Symbol.dispose](): void {
    this.close();
  }
}

export async function openRaftWatch(store: StoreClient, options: WatchOptions): Promise<RaftWatch> {
  const fields = argumentFields(options, watchFields);
  checkBounds(options);
  const end = new AbortController();
  const only = fields.choice("events", ["put", "delete"]);
  const after = fields.text("after");
  const id = after === undefined ? undefined : splitWatchId(after);
  const from = startIn(fields, id?.position);
  const read = readOptionsIn(fields);
  const isSeen = from !== undefined && fields.has("after") && read.consistency !== "stale";
  const { key, rangeEnd } = readSpan(fields);
  const watch = await openWatch(store.cluster, store.target, {
    // The keys are copied, because they can be views of large buffers, which the watch would retain.
    key: key.slice(),
    rangeEnd: rangeEnd?.slice() ?? null,
    ...read,
    ...(from !== undefined && { from }),
    ...(isSeen && { seenRevision: seenBefore(from) }),
    seenStorages: id?.storages ?? "",
    withPrevious: fields.flag("previous"),
    noPut: only === "delete",
    noDelete: only === "put",
    progressMs: fields.number("progress_ms"),
    isPlain: true,
    signal: end.signal,
  });
  return new RaftWatch(watch, end);
}

function startIn(fields: Fields, after: string | undefined): WatchPoint | undefined {
  const from = fields.number("from");
  if (after === undefined) return from === 0 ? undefined : { revision: from, events: 0 };
  return parsePoint(after) ?? fields.refuse("after", "must be the id of an earlier change");
}

function messageOf(message: SeenMessage, { id, storages }: StoreWatch): WatchMessage {
  const start = idStartOf(storages);
  switch (message.type) {
    case "created":
      throw new ApiError("internal", "The watch started twice.");
    case "progress":
      return { type: "progress", revision: message.revision, id: start + id };
    case "events": {
      const changes = message.events.map(({ type, item, previous, id: behind }) => {
        return { type, entry: entryOf(item), previous: optionalEntry(previous), id: start + behind };
      });
      return { type: "changes", changes };
    }
    case "canceled":
      return message.reason === "compacted"
        ? { type: "compacted", compactRevision: message.compactRevision }
        : { type: message.reason };
  }
}
