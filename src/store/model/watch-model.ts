/** What a watch of the key-value store asks for and receives. */

import type { Item, KeySpan } from "./model.ts";

/** Opens a stream of events. */
export interface WatchRequest extends KeySpan {
  /** `binary` messages are those of `encodeWatchMessage`. `json` messages are the texts of the REST API. */
  readonly format: "binary" | "json";
  /** The first revision whose events are sent. 0 for the next one. */
  readonly startRevision: number;
  /** Send the previous items with the events, unless compaction has deleted them. */
  readonly withPrevious: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /** How often a stream without events reports its progress, in milliseconds. 0 for never. */
  readonly progressMs: number;
  /** Allow large revisions to be split into several messages. */
  readonly fragment: boolean;
  /** Report the progress with its `index` as soon as events are complete. */
  readonly withIndex?: true;
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  /** For a delete, only `key` and `modRevision` are valid. */
  readonly item: Item;
  readonly previous: Item | null;
}

export type WatchMessage =
  /** The first message. `revision` is the store's revision at the start of the stream. See `Sink` for `storages`. */
  | { readonly type: "created"; readonly revision: number; readonly storages?: string | undefined }
  /**
   * All events of one or more revisions, in order and exactly once. After a `fragment`, the next message continues the
   * last revision.
   */
  | {
      readonly type: "events";
      readonly revision: number;
      readonly fragment: boolean;
      readonly events: readonly WatchEvent[];
    }
  /** All events up to `revision` were sent. The log up to `index` contains them. It is 0 if the store knows no such index. */
  | { readonly type: "progress"; readonly revision: number; readonly index?: number }
  /** The last message. */
  | {
      readonly type: "canceled";
      readonly revision: number;
      /**
       * `compacted`: the start is compacted, and events begin at `compactRevision`. `slow`: the client did not read
       * fast enough.
       */
      readonly reason: "compacted" | "slow" | "ended";
      readonly compactRevision: number;
      /** The start revision of a new watch that misses nothing. */
      readonly resumeRevision: number;
    };
