/** Types of the arguments and results of a collection. */

import type { TransactionPutOptions } from "../transactions/drafts.ts";
import type { RaftError } from "../base/errors.ts";
import type { Defined, WithPrefix } from "../base/missing-values.ts";
import type { CallOptions } from "../transport/http.ts";
import type { ClientEntry, ListOptions, WatchOptions } from "../base/types.ts";
import type { TransactionListOptions } from "../transactions/transaction.ts";
import type { Updated, UpdatePutOptions } from "../transactions/update.ts";

/** A number needs a `keyType`. */
export type CollectionKey = string | number;

/** The key argument of a collection that returns keys of the type `Key`. Numeric keys also take the sum of an `increment`. */
export type CollectionKeyInput<Key> = CollectionKey | (Key extends number ? bigint : never);

export interface CollectionOptions {
  /**
   * By default keys are text, and a number as a key is refused. With `"string"`, a number stands for its digits, so 9
   * comes after 10.
   *
   * With `"number"`, keys are whole numbers in numeric order. They are stored with 16 digits, so 9 becomes
   * `0000000000000009`, and -1 becomes `-9999999999999999`. Move existing keys to such names, because a key of
   * another form counts as an invalid value.
   */
  readonly keyType?: "string" | "number";
}

export interface CollectionEntry<Value, Key = string> extends Pick<
  ClientEntry,
  "metadata" | "modRevision" | "version"
> {
  /** The key without the collection's prefix. */
  readonly key: Key;
  /** The schema's output. */
  readonly value: Value;
}

/** A part of a collection. Default: all of it. */
export interface CollectionRange<Key = string> {
  /** Selects the keys that begin with it. Numeric keys take no prefix. */
  readonly prefix?: Key & string;
  /** The lowest key, which is included. */
  readonly start?: Key | (Key extends number ? bigint | string : never);
  /** The key at which the range ends, which is not included. */
  readonly end?: Key | (Key extends number ? bigint | string : never);
  /** Receives the error of each invalid value, which then counts as missing. Without it, the call throws that error. */
  readonly onInvalid?: (error: RaftError) => void;
}

/** The options of the client's `list`, with keys that are relative to the collection. */
export type CollectionListOptions<Key = string> = CollectionRange<Key> &
  Omit<ListOptions, keyof CollectionRange | "delimiter" | "keysOnly"> &
  CallOptions;

export interface CollectionPage<Value, Key = string> {
  readonly entries: readonly CollectionEntry<Value, Key>[];
  /** Pass it as `cursor` to get the next page. Null on the last page. */
  readonly cursor: string | null;
  /**
   * The store's latest revision, even if you asked for an earlier one. So only a page that was read without the option
   * `revision` is sure to show this revision.
   */
  readonly revision: number;
}

/** `await` returns the first page, and `for await` yields the entries of all pages. */
export type CollectionListing<Value, Key = string> = Promise<CollectionPage<Value, Key>> &
  AsyncIterable<CollectionEntry<Value, Key>>;

/** The options of the client's `watch`, with keys that are relative to the collection. */
export type CollectionWatchOptions<Key = string> = Pick<CollectionRange<Key>, "prefix" | "onInvalid"> &
  Omit<WatchOptions, keyof CollectionRange | "key" | "all" | "after"> &
  CallOptions & { readonly key?: CollectionKeyInput<Key>; readonly after?: string | undefined };

/** A put or a deletion in a collection. For a deletion, `value` is null. */
export type CollectionChange<Value, Key = string> = {
  /** The key without the collection's prefix. */
  readonly key: Key;
  /** The value before the change. Null if there was none, it was invalid, or you did not ask for it. */
  readonly previous: Value | null;
  /** The revision of the change. */
  readonly modRevision: number;
  /** Pass it as `after` to a new watch, which then continues with the next change. */
  readonly id: string;
} & ({ readonly type: "put"; readonly value: Value } | { readonly type: "delete"; readonly value: null });

/** The messages of a watch, with a collection's changes. */
export type CollectionMessage<Value, Message, Key = string> =
  | Exclude<Message, { readonly type: "changes" }>
  | { readonly type: "changes"; readonly changes: readonly CollectionChange<Value, Key>[] };

/**
 * A watch that has started. It closes when you leave its loop, call `close`, or leave the scope in which you declared
 * it with `using`.
 */
export interface CollectionWatch<Message> extends AsyncIterable<Message>, Disposable {
  /** The store's revision at the start of the watch. */
  readonly revision: number;
  /** Waits for the next message. Returns null after the last one. */
  next(): Promise<Message | null>;
  /** Ends the watch. */
  close(): void;
}

/** The function of `update`. A missing key is passed as `undefined`. */
export type CollectionModify<Value, Result> = (value: Value | undefined) => Result | Promise<Result>;

/** The result of `update`: the new value. If the function may return `skip`, `remove` or undefined, it can be undefined. */
export type CollectionUpdated<Value, Result> = Value | (Result extends symbol | undefined ? undefined : never);

/** A collection within a transaction. */
export interface TransactionCollection<Output, Input = Output, Key = string> {
  /** Returns a key's value, or null if the key does not exist. */
  get(key: CollectionKeyInput<Key>): Promise<Output | null>;
  /** Returns the entries of a range, by default of the whole collection. */
  list(
    options?: WithPrefix<CollectionRange<Key> & Omit<TransactionListOptions, keyof CollectionRange>>,
  ): Promise<CollectionEntry<Output, Key>[]>;
  /** Replaces a key's value at the commit. An invalid value fails the whole transaction. */
  put<Given = unknown>(
    key: CollectionKeyInput<Key>,
    value: Input,
    options?: Defined<TransactionPutOptions, Given>,
  ): Promise<void>;
  /**
   * Replaces a value with the result of `modify`, and returns the new value. Unlike `get` and `put`, it keeps the key's
   * TTL, its metadata and the fields that the schema does not know. An async `modify` may itself call the transaction,
   * so reads and the writes of `tx` do not wait for it.
   */
  update<Result extends Updated<Output | Input>>(
    key: CollectionKeyInput<Key>,
    modify: CollectionModify<Output, Result>,
    options?: UpdatePutOptions,
  ): Promise<CollectionUpdated<Output, Result>>;
  /** Deletes a key at the commit. */
  delete(key: CollectionKeyInput<Key>): Promise<void>;
}
