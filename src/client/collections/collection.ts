/** The keys below a prefix, whose JSON values have one schema. */

import { checkArguments, checked, invalid } from "../base/arguments.ts";
import { fieldsOf, utf8 } from "../base/bytes.ts";
import { KeySchema, type StandardSchema } from "./collection-schema.ts";
import type * as own from "./collection-types.ts";
import { updatedJson } from "./collection-update.ts";
import { RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import type { InitialMessage } from "../watches/initial-watch.ts";
import { idOf } from "../base/key-id.ts";
import { type Opening, opening } from "../base/opening.ts";
import { type Transaction, TransactionRun } from "../transactions/transaction.ts";
import type * as types from "../base/types.ts";
import {
  stepTo,
  type Updated,
  type UpdateOptions,
  type UpdatePutOptions,
  updatePutOptions,
} from "../transactions/update.ts";
import type { RaftWatch } from "../watches/watch.ts";

type Watching<Message> = Opening<own.CollectionWatch<Message>, Message>;
type OnInvalid = own.CollectionRange["onInvalid"];
/** Updates an entry, which is null if the key is missing. */
type EntryUpdate = (
  key: string,
  modify: (entry: types.ClientEntry | null) => unknown,
  options: UpdateOptions,
) => Promise<unknown>;

/** Like `checked`, for options whose `key` may be a number. */
function checkedWatch<Options extends { readonly key?: unknown }>(options: Options): Options {
  const key = (options as Options | null)?.key;
  return checked(Number.isFinite(key) ? { ...fieldsOf(options), key: String(key) } : options);
}

/** If a transaction has already put the key that it updates, the lifetime to keep is that of its put. */
function revised(earlier: types.Operation | undefined, operation: types.Operation): types.Operation {
  if (earlier === undefined || !("put" in earlier) || !("put" in operation) || operation.put.keepLease !== true) {
    return operation;
  }
  const { keepLease: _, ...content } = operation.put;
  const { metadata: __, ...kept } = earlier.put;
  return { put: { ...kept, ...content } };
}

/** The methods of the client that a collection calls. */
interface Store {
  get(key: string, options?: types.GetOptions): Promise<types.ClientEntry | null>;
  list(options: types.ListOptions): Promise<types.ListResult<types.ClientEntry>>;
  putJson(key: string, value: unknown, options: types.PutOptions): Promise<types.PutResult<types.ClientEntry>>;
  delete(key: string, options?: types.DeleteOptions): Promise<types.DeleteResult<types.ClientEntry>>;
  getTtl(key: string, options?: CallOptions): Promise<number | null>;
  setTtl(key: string, ttlMs: number, options?: types.WriteOptions): Promise<boolean>;
  watch(options: types.WatchOptions): Promise<RaftWatch>;
}

/**
 * Keys are given and returned without the prefix. A value that does not fit the schema throws `invalid_value` before it is
 * written, or `invalid_stored_value` when it is read. The error's `facts` have the `key` and the `field`.
 */
export class Collection<Output, Input = Output> {
  readonly prefix: string;
  private readonly client: Store;
  private readonly updateEntry: EntryUpdate;
  private readonly schema: StandardSchema;

  constructor(client: Store, updateEntry: EntryUpdate, prefix: string, schema: StandardSchema<Input, Output>) {
    if (typeof prefix !== "string" || prefix === "") throw invalid('A collection needs a prefix, such as "users/".');
    if (typeof (schema as Partial<StandardSchema> | undefined)?.["~standard"]?.validate !== "function") {
      throw invalid("A collection needs a Standard Schema, such as one of Zod, Valibot or ArkType.");
    }
    this.client = client;
    this.updateEntry = updateEntry;
    this.prefix = prefix;
    this.schema = schema;
    // Vue leaves a sealed object alone. Its proxies would break a schema's read-only members.
    Object.seal(this);
  }

  /** Null if the key does not exist. */
  async get(key: own.CollectionKey, options?: types.GetOptions & CallOptions): Promise<Output | null> {
    return await this.read(await this.client.get(this.keyOf(key), options));
  }

  /** Replaces the value. It takes the schema's input. */
  async put(
    key: own.CollectionKey,
    value: Input,
    options: types.PutOptions & CallOptions = {},
  ): Promise<types.PutResult<types.ClientEntry>> {
    const given = checked(options);
    return await this.client.putJson(this.keyOf(key), await this.schemaOf(key).encode(value), given);
  }

  /** Like the client's `update`. A field that the function leaves untouched keeps its stored JSON. */
  update<Result extends Updated<Output | Input>>(
    key: own.CollectionKey,
    modify: own.CollectionModify<Output, Result>,
    options: UpdateOptions = {},
  ): Promise<own.CollectionUpdated<Output, Result>> {
    return this.updateWith(this.updateEntry, key, modify, options);
  }

  /** `deleted` is 0 if the key did not exist. */
  async delete(
    key: own.CollectionKey,
    options?: types.DeleteOptions & CallOptions,
  ): Promise<types.DeleteResult<types.ClientEntry>> {
    return await this.client.delete(this.keyOf(key), options);
  }

  /** The milliseconds that the key has left: `Infinity` without a TTL, and null if the key does not exist. */
  async getTtl(key: own.CollectionKey, options?: CallOptions): Promise<number | null> {
    return await this.client.getTtl(this.keyOf(key), options);
  }

  /** Lets the key expire `ttlMs` from now, or never with `Infinity`. Returns false if the key does not exist. */
  async setTtl(key: own.CollectionKey, ttlMs: number, options?: types.WriteOptions & CallOptions): Promise<boolean> {
    return await this.client.setTtl(this.keyOf(key), ttlMs, options);
  }

  /** `await` returns a page. `for await` yields the entries of all pages, at the revision of the first. */
  list(options: own.CollectionListOptions = {}): own.CollectionListing<Output> {
    const read = async (more: own.CollectionListOptions): Promise<own.CollectionPage<Output>> => {
      const { onInvalid, ...rest } = checked(more);
      const { entries, cursor, revision } = await this.client.list({ ...rest, ...this.rangeOf(rest) });
      return { entries: await this.readAll(entries, onInvalid), cursor, revision };
    };
    const [first, given] = [read(options), fieldsOf(options)];
    return Object.assign(first, {
      async *[Symbol.asyncIterator]() {
        let page = await first;
        const revision = given.revision ?? page.revision;
        for (;;) {
          yield* page.entries;
          if (page.cursor === null) return;
          page = await read({ limit: 1000, ...given, revision, cursor: page.cursor });
        }
      },
    });
  }

  /** Reports the changes of the collection, of a part of it, or of one `key`. */
  watch(
    options?: own.CollectionWatchOptions & { readonly initial?: false },
  ): Watching<own.CollectionMessage<Output, types.WatchMessage>>;
  /** Reports the current values, and then their changes. */
  watch(
    options: own.CollectionWatchOptions & { readonly initial: true },
  ): Watching<own.CollectionMessage<Output, InitialMessage>>;
  watch(options: own.CollectionWatchOptions = {}): Watching<unknown> {
    return opening(this.openWatch(options));
  }

  /** The collection within a transaction, in the group or partition of that transaction. */
  in(tx: Transaction): own.TransactionCollection<Output, Input> {
    if (!(tx instanceof TransactionRun)) throw invalid("`in` takes the argument of a transaction's function.");
    const updateEntry: EntryUpdate = async (key, modify, options) => {
      const entry = await tx.get(key);
      const {
        writes: [operation],
        ...step
      } = stepTo(await modify(entry), utf8(key), entry, options);
      if (operation !== undefined) {
        const earlier = tx.writes.get(idOf(key))?.operation;
        await tx.write(key, () => ({ operation: revised(earlier, operation), entry: step.entry }));
      }
      return step.result;
    };
    return {
      get: (key) => tx.track(tx.get(this.keyOf(key)).then((entry) => this.read(entry))),
      list: async (options = {}) => {
        const { onInvalid, ...rest } = checked(options);
        return await tx.track(
          tx.list({ ...rest, ...this.rangeOf(rest) }).then((entries) => this.readAll(entries, onInvalid)),
        );
      },
      put: (key, value, options) =>
        tx.inOrder(
          this.keyOf(key),
          async () => await tx.putJson(this.keyOf(key), await this.schemaOf(key).encode(value), options),
        ),
      update: (key: own.CollectionKey, modify: (value: never) => unknown, options: UpdatePutOptions = {}) =>
        tx.inOrder(this.keyOf(key), () =>
          this.updateWith(updateEntry, key, modify, checked(options, updatePutOptions, true)),
        ),
      delete: (key) => tx.inOrder(this.keyOf(key), () => tx.delete(this.keyOf(key))),
    };
  }

  private async updateWith(
    update: EntryUpdate,
    key: own.CollectionKey,
    modify: (value: never) => unknown,
    options: UpdateOptions,
  ): Promise<Output> {
    checkArguments({ work: modify });
    const schema = this.schemaOf(key);
    const json = await update(this.keyOf(key), (entry) => updatedJson(schema, entry, modify), options);
    return (json === undefined ? undefined : await schema.decode(json)) as Output;
  }

  private async openWatch(options: own.CollectionWatchOptions): Promise<own.CollectionWatch<unknown>> {
    const { onInvalid, ...rest } = checkedWatch(options);
    const watch = await this.client.watch({ ...(rest as types.WatchOptions), ...this.spanOf(options) });
    const close = (): void => watch.close();
    const changeOf = (change: types.Change<types.ClientEntry>) => this.changeOf(change, onInvalid);
    // A generator keeps the messages in order while an async schema works, and closes the watch after an error.
    const messages = (async function* () {
      for await (const message of watch) {
        yield message.type === "changes"
          ? { ...message, changes: await Promise.all(message.changes.map(changeOf)) }
          : message;
      }
    })();
    return {
      revision: watch.revision,
      next: async () => (await messages.next()).value ?? null,
      close,
      [Symbol.dispose]: close,
      [Symbol.asyncIterator]: () => messages,
    };
  }

  private async changeOf(
    { type, entry, previous, id }: types.Change<types.ClientEntry>,
    onInvalid: OnInvalid,
  ): Promise<own.CollectionChange<Output>> {
    const [found] = await this.readAll(type === "put" ? [entry] : [], onInvalid);
    // The repair of an invalid value must not end the watch.
    const [before] = await this.readAll(previous === null ? [] : [previous], () => undefined);
    return {
      ...(found === undefined ? { type: "delete", value: null } : { type: "put", value: found.value }),
      key: entry.key.slice(this.prefix.length),
      previous: before?.value ?? null,
      modRevision: entry.modRevision,
      id,
    };
  }

  private async read(entry: types.ClientEntry | null): Promise<Output | null> {
    if (entry === null) return null;
    const schema = new KeySchema(this.schema, entry.key);
    return (await schema.decode(schema.jsonIn(entry))) as Output;
  }

  private async readAll(
    entries: readonly types.ClientEntry[],
    onInvalid: OnInvalid,
  ): Promise<own.CollectionEntry<Output>[]> {
    const reads = entries.map(async (entry) => {
      const { key, metadata, modRevision, version } = entry;
      try {
        return [
          {
            key: key.slice(this.prefix.length),
            value: (await this.read(entry)) as Output,
            metadata,
            modRevision,
            version,
          },
        ];
      } catch (error) {
        if (onInvalid === undefined || !(error instanceof RaftError) || error.code !== "invalid_stored_value") {
          throw error;
        }
        onInvalid(error);
        return [];
      }
    });
    return (await Promise.all(reads)).flat();
  }

  private schemaOf(key: own.CollectionKey): KeySchema {
    return new KeySchema(this.schema, this.keyOf(key));
  }

  /** An id that was never set must not become the key `users/undefined`. */
  private keyOf(key: own.CollectionKey | undefined): string {
    if (typeof key === "string" || Number.isFinite(key)) return `${this.prefix}${key}`;
    throw invalid(`A key of ${JSON.stringify(this.prefix)} must be text or a number.`);
  }

  private rangeOf({ prefix = "", start = "", end = "" }: own.CollectionRange): {
    prefix: string;
    start?: string;
    end?: string;
  } {
    return {
      prefix: this.keyOf(prefix),
      ...(start !== "" && { start: this.keyOf(start) }),
      ...(end !== "" && { end: this.keyOf(end) }),
    };
  }

  /** A route may pass the watch on to a browser. So a `key` or `prefix` that is undefined must not select the whole collection. */
  private spanOf(options: own.CollectionWatchOptions): types.Span {
    const [name, ...others] = (["key", "prefix"] as const).filter((one) => one in options);
    if (others.length > 0 || "start" in options || "end" in options) throw invalid("Use either `key` or `prefix`.");
    return name === undefined ? { prefix: this.prefix } : { [name]: this.keyOf(options[name]) };
  }
}
