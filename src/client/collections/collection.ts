/** The keys below a prefix, whose JSON values have one schema. */

import { holdMethods } from "../../support/platform/held-calls.ts";
import { checkArguments, checked, invalid } from "../base/arguments.ts";
import { fieldsOf, utf8 } from "../base/bytes.ts";
import { CollectionKeys, notPadded } from "./collection-keys.ts";
import { KeySchema, type StandardSchema } from "./collection-schema.ts";
import type * as own from "./collection-types.ts";
import { updatedJson } from "./collection-update.ts";
import { hasCode, RaftError } from "../base/errors.ts";
import type { CallOptions, Server } from "../transport/http.ts";
import type { InitialMessage } from "../watches/initial-watch.ts";
import { idOf, type KeyId, keyOf } from "../base/key-id.ts";
import type { Defined, WithPrefix } from "../base/missing-values.ts";
import { type Opening, opening } from "../base/opening.ts";
import { listing } from "../keys/paging.ts";
import { listOptions as clientListOptions } from "../keys/reading.ts";
import { jsonDraftOf, type TransactionPutOptions, withSum } from "../transactions/drafts.ts";
import { NestedCalls } from "../keys/nested-calls.ts";
import { type Transaction, type TransactionListOptions, TransactionRun } from "../transactions/transaction.ts";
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
type Reader = (key: string) => Promise<types.ClientEntry | null>;
/** Updates an entry, which is null if the key is missing. */
type EntryUpdate = (
  key: string,
  modify: (entry: types.ClientEntry | null) => unknown,
  options: UpdateOptions,
) => Promise<unknown>;

const listOptions = [...clientListOptions.filter((name) => name !== "keysOnly"), "onInvalid"];

/** Like `checked`, but accepts a `key`, `start` or `end` that is a number or null. `CollectionKeys` validates those. */
function checkedKeys<Options extends object>(options: Options, known?: string[]): Options {
  const fields = fieldsOf(options);
  const numbers = ["key", "start", "end"].filter(
    (name) => ["number", "bigint"].includes(typeof Reflect.get(fields, name)) || Reflect.get(fields, name) === null,
  );
  checked(
    numbers.length === 0 ? options : { ...fields, ...Object.fromEntries(numbers.map((name) => [name, ""])) },
    known,
  );
  return fields;
}

/**
 * Merges the write of an update with the transaction's earlier put of the same key. An update keeps the key's lifetime,
 * which in this case is that of the put and not the stored one.
 */
function revised(earlier: types.Operation | undefined, operation: types.Operation): types.Operation {
  if (earlier === undefined || !("put" in earlier) || !("put" in operation) || operation.put.keepLease !== true) {
    return operation;
  }
  const { keepLease: _, ...content } = operation.put;
  const { metadata: __, ...kept } = earlier.put;
  return { put: { ...kept, ...content } };
}

interface Store {
  get(key: string, options?: types.GetOptions & CallOptions): Promise<types.ClientEntry | null>;
  getMany(keys: string[], options?: types.GetOptions): Promise<(types.ClientEntry | null)[]>;
  list(options: types.ListOptions): Promise<types.ListResult<types.ClientEntry>>;
  putJson(key: string, value: unknown, options: types.PutOptions): Promise<types.PutResult<types.ClientEntry>>;
  delete(key: string, options?: types.DeleteOptions): Promise<types.DeleteResult<types.ClientEntry>>;
  getTtl(key: string, options?: CallOptions): Promise<number | null>;
  setTtl(key: string, ttlMs: number, options?: types.WriteOptions): Promise<boolean>;
  watch(options: types.WatchOptions): Promise<RaftWatch>;
}

/**
 * The keys below a prefix as typed values. You pass and get keys without the prefix.
 *
 * A write throws `invalid_value` if its value does not fit the schema, and a read throws `invalid_stored_value` if the
 * stored one does not. The `facts` of both errors have the whole `key`, the first invalid `field` and all `issues`.
 */
export class Collection<Output, Input = Output, Key extends string | number = string> {
  static {
    holdMethods(this, ["in", "reader", "schemaOf"]);
  }

  /** The prefix with which the collection's keys are stored. */
  readonly prefix: string;
  private readonly keys: CollectionKeys;
  private readonly client: Store;
  /** Null for the client of all partitions, whose collections join the transactions of each. */
  private readonly server: Server | null;
  private readonly updateEntry: EntryUpdate;
  private readonly schema: StandardSchema;

  /** @hidden */
  constructor(
    client: Store,
    server: Server | null,
    updateEntry: EntryUpdate,
    prefix: string,
    schema: StandardSchema<Input, Output>,
    options: own.CollectionOptions,
  ) {
    // If a misspelled `keyType` were ignored, the keys would be stored in the wrong form.
    this.keys = new CollectionKeys(prefix, checked(options, ["keyType"]).keyType);
    if (typeof (schema as Partial<StandardSchema> | undefined)?.["~standard"]?.validate !== "function") {
      throw invalid("A collection needs a Standard Schema, such as one of Zod, Valibot or ArkType.");
    }
    this.client = client;
    this.server = server;
    this.updateEntry = updateEntry;
    this.prefix = prefix;
    this.schema = schema;
    // Vue wraps objects in proxies, which would break the read-only members of a schema. It does not wrap a sealed
    // object.
    Object.seal(this);
  }

  /** Returns a key's value, or null if the key does not exist. */
  async get(key: own.CollectionKeyInput<Key>, options?: types.GetOptions & CallOptions): Promise<Output | null> {
    const [stored, unpadded] = [this.keys.stored(key), this.keys.unpadded(key)];
    if (unpadded === undefined) return await this.read(await this.client.get(stored, options));
    const [entry = null, other] = await this.client.getMany([stored, unpadded], options);
    if (entry === null && other) throw notPadded(unpadded);
    return await this.read(entry);
  }

  /** Replaces a key's value and its TTL. It takes the schema's input. */
  async put<Given = unknown>(
    key: own.CollectionKeyInput<Key>,
    value: Input,
    options: Defined<types.PutOptions & CallOptions, Given> = {} as never,
  ): Promise<types.PutResult<types.ClientEntry>> {
    const given = checked(options);
    if (this.server !== null) NestedCalls.refuseWrite(this.server);
    const json = await this.schemaOf(key).encode(value);
    if (given.ifAbsent === true || given.ifRevision === 0) await this.refuseUnpadded(key, this.reader(given));
    return await this.client.putJson(this.keys.stored(key), json, given);
  }

  /**
   * Like the client's `update`. Fields that `modify` does not change keep their stored JSON, including those that the
   * schema hides.
   *
   * Hidden data follows an object and its spreads, wherever `modify` puts them. It travels in properties whose keys are
   * symbols, which `console.log` and deep comparisons can see.
   *
   * @throws `hidden_data` if `modify` may have replaced such an object with a deep clone or a literal, or has changed a
   *   list that the schema shows only in part. Nothing is stored then.
   */
  update<Result extends Updated<Output | Input>>(
    key: own.CollectionKeyInput<Key>,
    modify: own.CollectionModify<Output, Result>,
    options: UpdateOptions = {},
  ): Promise<own.CollectionUpdated<Output, Result>> {
    return this.updateWith(this.updateEntry, this.reader(options), key, modify, options);
  }

  /** Deletes a key. A missing key is not an error: `deleted` is then 0. */
  async delete<Given = unknown>(
    key: own.CollectionKeyInput<Key>,
    options?: Defined<types.DeleteOptions & CallOptions, Given>,
  ): Promise<types.DeleteResult<types.ClientEntry>> {
    const result = await this.client.delete(this.keys.stored(key), options);
    if (result.deleted === 0) await this.refuseUnpadded(key, this.reader(options));
    return result;
  }

  /** Returns the milliseconds until a key expires, `Infinity` if it has no TTL, or null if it does not exist. */
  async getTtl(key: own.CollectionKeyInput<Key>, options?: CallOptions): Promise<number | null> {
    const ttlMs = await this.client.getTtl(this.keys.stored(key), options);
    if (ttlMs === null) await this.refuseUnpadded(key, this.reader(options));
    return ttlMs;
  }

  /** Lets the key expire `ttlMs` from now, or never with `Infinity`. Returns false if the key does not exist. */
  async setTtl(
    key: own.CollectionKeyInput<Key>,
    ttlMs: number,
    options?: types.WriteOptions & CallOptions,
  ): Promise<boolean> {
    const exists = await this.client.setTtl(this.keys.stored(key), ttlMs, options);
    if (!exists) await this.refuseUnpadded(key, this.reader(options));
    return exists;
  }

  /** Like the client's `list`: `await` returns one page, and `for await` yields the entries of all pages. */
  list(options: WithPrefix<own.CollectionListOptions<Key>> = {}): own.CollectionListing<Output, Key> {
    const given = fieldsOf<own.CollectionListOptions<Key>>(options);
    return listing(
      () => checkedKeys<own.CollectionListOptions<Key>>(options, listOptions),
      async ({ onInvalid, prefix, start, end, ...rest }) => {
        // The client would warn of an unknown option again, or obey `keysOnly` and return no values.
        const known = Object.entries(rest).filter(([name]) => listOptions.includes(name));
        const wanted: types.ListOptions = { ...Object.fromEntries(known), ...this.keys.range({ prefix, start, end }) };
        let page = await this.client.list(wanted);
        const { revision } = page;
        const found = given.maxEntries === 0 ? [] : await this.readAll(page.entries, onInvalid);
        // Invalid values must not use up `maxEntries`, so later entries take their places.
        const size = Number(given.maxEntries) > 0 ? page.entries.length : 0;
        while (found.length < size && page.cursor !== null) {
          const next = { cursor: page.cursor, revision: Number(rest.revision) || revision, limit: size - found.length };
          page = await this.client.list({ ...wanted, ...next });
          found.push(...(await this.readAll(page.entries, onInvalid)));
        }
        return { entries: found, cursor: page.cursor, revision };
      },
    );
  }

  /**
   * Like the client's `watch`, but each change is a {@link CollectionChange}. Without `key` or `prefix`, it watches the
   * whole collection.
   */
  watch<Given = unknown>(
    options?: Defined<own.CollectionWatchOptions<Key> & { readonly initial?: false }, Given>,
  ): Watching<own.CollectionMessage<Output, types.WatchMessage, Key>>;
  /** With `initial: true`, reports the current values, and then their changes. */
  watch<Given = unknown>(
    options: Defined<own.CollectionWatchOptions<Key> & { readonly initial: true }, Given>,
  ): Watching<own.CollectionMessage<Output, InitialMessage, Key>>;
  watch(options: own.CollectionWatchOptions<Key> = {}): Watching<unknown> {
    return opening(this.openWatch(options));
  }

  /** Returns the collection within a transaction. Throws `invalid_parameter` if that runs in another group. */
  in(tx: Transaction): own.TransactionCollection<Output, Input, Key> {
    if (!(tx instanceof TransactionRun)) throw invalid("`in` takes the argument of a transaction's function.");
    if (this.server !== null) tx.requireGroup(this.server);
    const updateEntry: EntryUpdate = async (key, modify, options) => {
      const id = idOf(key);
      const entry = await tx.entryAfter(id, tx.writes.get(id));
      const {
        writes: [operation],
        ...step
      } = stepTo(await modify(entry), utf8(key), entry, options);
      if (operation !== undefined) {
        const own = tx.writes.get(id);
        // An increment of a missing key creates it, so the store has no lifetime that the update could keep.
        const isSumOfNew = own !== undefined && !("entry" in own) && (await tx.entryAfter(id, undefined)) === null;
        const earlier = isSumOfNew ? withSum(null, own) : own;
        tx.writeNow(id, () => ({ operation: revised(earlier?.operation, operation), entry: step.entry }));
      }
      return step.result;
    };
    const reader: Reader = (stored) => tx.get(stored);
    const schemaIn = (id: KeyId): StandardSchema => ({
      "~standard": { validate: (value) => tx.order.during(id, () => this.schema["~standard"].validate(value)) },
    });
    return {
      get: (key, options?: unknown) =>
        tx.track(
          tx.get(this.keys.stored(key), options).then(async (entry) => {
            if (entry === null) await this.refuseUnpadded(key, reader);
            return await this.read(entry);
          }),
        ),
      list: async (
        options: own.CollectionRange<Key> & Omit<TransactionListOptions, keyof own.CollectionRange> = {},
      ) => {
        const { onInvalid, prefix, start, end, ...rest } = checkedKeys(options);
        return await tx.track(this.listIn(tx, { ...rest, ...this.keys.range({ prefix, start, end }) }, onInvalid));
      },
      put: (key: own.CollectionKeyInput<Key>, value: Input, options: TransactionPutOptions = {}) =>
        tx.inOrder(this.keys.stored(key), async (id) => {
          const json = await this.schemaOf(key, schemaIn(id)).encode(value);
          tx.writeNow(id, () => jsonDraftOf(keyOf(id), json, options));
        }),
      update: (key: own.CollectionKeyInput<Key>, modify: (value: never) => unknown, options: UpdatePutOptions = {}) => {
        const update = (id: KeyId): Promise<Output> => {
          checkArguments({ work: modify });
          const given = checked(options, updatePutOptions);
          return this.updateWith(
            updateEntry,
            reader,
            key,
            (value) => tx.order.during(id, () => modify(value)),
            given,
            schemaIn(id),
          );
        };
        return tx.inOrder(this.keys.stored(key), update);
      },
      delete: async (key, options?: unknown) => await tx.delete(this.keys.stored(key), options),
    };
  }

  /** An invalid value counts as missing. If such values have used up a part of `maxEntries`, the list continues behind them. */
  private async listIn(
    tx: Transaction,
    options: TransactionListOptions,
    onInvalid: OnInvalid,
  ): Promise<own.CollectionEntry<Output, Key>[]> {
    const stored = await tx.list(options);
    const found = await this.readAll(stored, onInvalid);
    const [last, maxEntries] = [stored.at(-1)?.keyBytes, stored.length - found.length];
    if (last === undefined || maxEntries === 0 || stored.length !== Number(options.maxEntries)) return found;
    const rest = options.reverse === true ? { end: last } : { start: Uint8Array.of(...last, 0) };
    return [...found, ...(await this.listIn(tx, { ...options, ...rest, maxEntries }, onInvalid))];
  }

  private async updateWith(
    update: EntryUpdate,
    reader: Reader,
    key: own.CollectionKeyInput<Key>,
    modify: (value: never) => unknown,
    options: UpdateOptions,
    standard = this.schema,
  ): Promise<Output> {
    checkArguments({ work: modify });
    const schema = this.schemaOf(key, standard);
    const change = async (entry: types.ClientEntry | null): Promise<unknown> => {
      if (entry === null) await this.refuseUnpadded(key, reader);
      return await updatedJson(schema, entry, modify);
    };
    const json = await update(this.keys.stored(key), change, options);
    return (json === undefined ? undefined : await schema.decode(json)) as Output;
  }

  /** A numeric key that seems to be missing may have been stored before the collection got its `keyType`. */
  private async refuseUnpadded(key: own.CollectionKeyInput<Key>, reader: Reader): Promise<void> {
    const unpadded = this.keys.unpadded(key);
    if (unpadded !== undefined && (await reader(unpadded)) !== null) throw notPadded(unpadded);
  }

  private reader(options?: CallOptions): Reader {
    return (stored) => this.client.get(stored, { signal: options?.signal, timeoutMs: options?.timeoutMs });
  }

  private async openWatch(options: own.CollectionWatchOptions<Key>): Promise<own.CollectionWatch<unknown>> {
    const { onInvalid, ...rest } = checkedKeys(options);
    const watch = await this.client.watch({ ...(rest as types.WatchOptions), ...this.keys.span(options) });
    const close = (): void => watch.close();
    const changeOf = (change: types.Change<types.ClientEntry>) => this.changeOf(change, onInvalid);
    // A generator keeps the messages in order while an async schema works, and closes the watch after an error.
    const messages = (async function* () {
      for await (const message of watch) {
        if (message.type !== "changes") {
          yield message;
          continue;
        }
        const changes = (await Promise.all(message.changes.map(changeOf))).filter((change) => change !== undefined);
        if (changes.length > 0) yield { ...message, changes };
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

  /** Returns undefined for a key that is not part of a collection with numeric keys. */
  private async changeOf(
    { type, entry, previous, id }: types.Change<types.ClientEntry>,
    onInvalid: OnInvalid,
  ): Promise<own.CollectionChange<Output, Key> | undefined> {
    const [found] = await this.readAll(type === "put" ? [entry] : [], onInvalid);
    const key = this.keys.parse(entry.key);
    if (key instanceof RaftError) return undefined;
    // The repair of an invalid value must not end the watch.
    const [before] = await this.readAll(previous === null ? [] : [previous], () => undefined);
    return {
      ...(found === undefined ? { type: "delete", value: null } : { type: "put", value: found.value }),
      key: key as Key,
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
  ): Promise<own.CollectionEntry<Output, Key>[]> {
    const reads = entries.map(async (entry) => {
      const { metadata, modRevision, version } = entry;
      try {
        const key = this.keys.parse(entry.key);
        if (key instanceof RaftError) throw key;
        return [{ key: key as Key, value: (await this.read(entry)) as Output, metadata, modRevision, version }];
      } catch (error) {
        if (onInvalid === undefined || !hasCode(error, "invalid_stored_value")) {
          throw error;
        }
        onInvalid(error);
        return [];
      }
    });
    return (await Promise.all(reads)).flat();
  }

  private schemaOf(key: own.CollectionKeyInput<Key>, standard = this.schema): KeySchema {
    return new KeySchema(standard, this.keys.stored(key));
  }
}
