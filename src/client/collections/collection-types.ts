/** Types of the arguments and results of a collection. */

import type { TransactionPutOptions } from "../transactions/drafts.ts";
import type { RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import type { ClientEntry, ListOptions, WatchOptions } from "../base/types.ts";
import type { Updated, UpdatePutOptions } from "../transactions/update.ts";

/** A number stands for its digits. */
export type CollectionKey = string | number;

export interface CollectionEntry<Value> extends Pick<ClientEntry, "key" | "metadata" | "modRevision" | "version"> {
  readonly value: Value;
}

/** A part of a collection. Default: all of it. */
export interface CollectionRange {
  readonly prefix?: string;
  /** The first key. `end` is exclusive. */
  readonly start?: string;
  readonly end?: string;
  /** Receives the error of each invalid value, which then counts as missing. Without it, the call throws that error. */
  readonly onInvalid?: (error: RaftError) => void;
}

export type CollectionListOptions = CollectionRange &
  Omit<ListOptions, keyof CollectionRange | "delimiter" | "keysOnly"> &
  CallOptions;

export interface CollectionPage<Value> {
  readonly entries: readonly CollectionEntry<Value>[];
  /** Null on the last page. */
  readonly cursor: string | null;
  readonly revision: number;
}

/** `await` returns the first page, and `for await` yields the entries of all pages. */
export type CollectionListing<Value> = Promise<CollectionPage<Value>> & AsyncIterable<CollectionEntry<Value>>;

export type CollectionWatchOptions = Pick<CollectionRange, "prefix" | "onInvalid"> &
  Omit<WatchOptions, keyof CollectionRange | "key" | "all" | "after"> &
  CallOptions & { readonly key?: CollectionKey; readonly after?: string | undefined };

export type CollectionChange<Value> = {
  readonly key: string;
  /** Null if there was none, it was invalid, or it was not requested. */
  readonly previous: Value | null;
  readonly modRevision: number;
  /** A new watch `after` this id continues with the next change. */
  readonly id: string;
} & ({ readonly type: "put"; readonly value: Value } | { readonly type: "delete"; readonly value: null });

/** The messages of a watch, with a collection's changes. */
export type CollectionMessage<Value, Message> =
  | Exclude<Message, { readonly type: "changes" }>
  | { readonly type: "changes"; readonly changes: readonly CollectionChange<Value>[] };

/** Declare it with `using`, or call `close`, or leave the loop over it. */
export interface CollectionWatch<Message> extends AsyncIterable<Message>, Disposable {
  readonly revision: number;
  /** Waits for the next message. Returns null after the last one. */
  next(): Promise<Message | null>;
  close(): void;
}

/** The function of `update`. A missing key is passed as `undefined`. */
export type CollectionModify<Value, Result> = (value: Value | undefined) => Result | Promise<Result>;

/** If the function may return `skip`, `remove` or undefined, the key may be missing afterwards. */
export type CollectionUpdated<Value, Result> = Value | (Result extends symbol | undefined ? undefined : never);

/** A collection within a transaction. */
export interface TransactionCollection<Output, Input = Output> {
  get(key: CollectionKey): Promise<Output | null>;
  list(options?: CollectionRange & Pick<ListOptions, "limit" | "reverse">): Promise<CollectionEntry<Output>[]>;
  put(key: CollectionKey, value: Input, options?: TransactionPutOptions): Promise<void>;
  /** Unlike `get` and `put`, it keeps the key's TTL, metadata and unknown fields. */
  update<Result extends Updated<Output | Input>>(
    key: CollectionKey,
    modify: CollectionModify<Output, Result>,
    options?: UpdatePutOptions,
  ): Promise<CollectionUpdated<Output, Result>>;
  delete(key: CollectionKey): Promise<void>;
}
