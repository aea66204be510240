/** Adds what plain objects need to the simulated platform: ids, RPC, stored values and an input gate. */

import { deserialize, serialize } from "node:v8";
import { hash } from "node:crypto";
import type { KeyValueNode } from "../../../../src/store/node.ts";
import { giveName, giveText } from "../../../../src/classes/calls/ids.ts";
import { PlatformError } from "../../system/exchange.ts";
import type { StoredObject } from "../../system/object.ts";
import { epochMs } from "../../system/timeline.ts";

export type PlainClass = new (ctx: DurableObjectState, env: object) => object;
type Send = (id: DurableObjectId, body: Uint8Array) => Promise<Pick<Response, "arrayBuffer">>;

/** The product recognizes a binding by the name of its class. */
export const PlainNamespace = class DurableObjectNamespace {
  readonly send: Send;

  constructor(send: Send) {
    this.send = send;
  }

  idFromName(name: string): DurableObjectId {
    return giveName(this.idFromString(hash("sha256", `plain ${name}`)), name);
  }

  idFromString(text: string): DurableObjectId {
    if (!/^[\da-f]{64}$/.test(text)) throw new TypeError("Invalid Durable Object ID: must be 64 hex digits");
    return giveText({} as DurableObjectId, () => text);
  }

  getByName(name: string): object {
    return this.get(this.idFromName(name));
  }

  get(id: DurableObjectId): object {
    const call = async (method: unknown, ...args: unknown[]): Promise<unknown> =>
      await valueIn(await this.send(id, serialize([method, args])));
    return new Proxy({}, { get: (_, method) => (method === "then" ? undefined : call.bind(null, method)) });
  }
};

async function valueIn(message: Pick<Response, "arrayBuffer">): Promise<unknown> {
  return deserialize(new Uint8Array(await message.arrayBuffer()));
}

/** Returns a class that a `StoredObject` can run. `blockConcurrencyWhile` holds back its calls and alarms, but not its timers. */
export function hosting(Class: PlainClass, id: DurableObjectId, stored: StoredObject): typeof KeyValueNode {
  return class {
    readonly #object: object;
    readonly #blocks = new Set<Promise<unknown>>();

    constructor(ctx: DurableObjectState, env: object) {
      const block = ctx.blockConcurrencyWhile.bind(ctx);
      completeStorage(ctx.storage, stored);
      Object.assign(ctx, {
        id,
        waitUntil: () => {},
        abort: (reason: string) => {
          stored.crash();
          throw new PlatformError(reason);
        },
        blockConcurrencyWhile: (work: () => Promise<unknown>) => {
          const result: Promise<unknown> = block(work).finally(() => this.#blocks.delete(result));
          this.#blocks.add(result);
          return result;
        },
      });
      this.#object = new Class(ctx, env);
    }

    async fetch(request: Request): Promise<Response> {
      const [method, args] = (await valueIn(request)) as [string, unknown[]];
      return new Response(serialize(await this.#call(method, args)));
    }

    alarm(info: AlarmInvocationInfo): Promise<unknown> {
      return this.#call("alarm", [info]);
    }

    async #call(method: string, args: unknown[]): Promise<unknown> {
      while (this.#blocks.size > 0) await Promise.all(this.#blocks);
      const member: unknown = Reflect.get(this.#object, method);
      if (typeof member === "function") return Reflect.apply(member, this.#object, args);
      throw new TypeError(`The RPC receiver does not implement the method "${method}".`);
    }
  } as never;
}

/** As on the platform, values are rows of `_cf_KV`, so they take part in transactions and in the bill. */
function completeStorage(storage: DurableObjectStorage, stored: StoredObject): void {
  const exec = storage.sql.exec.bind(storage.sql);
  exec("CREATE TABLE IF NOT EXISTS _cf_KV (key TEXT PRIMARY KEY, value BLOB) WITHOUT ROWID");
  const list = ({ start = "", startAfter, end, prefix = "", limit = -1 }: SyncKvListOptions = {}): unknown[][] =>
    exec<{ key: string; value: ArrayBuffer }>(
      "SELECT key, value FROM _cf_KV WHERE key >= ? AND key < ? AND instr(key, ?) = 1 ORDER BY key LIMIT ?",
      startAfter === undefined ? start : `${startAfter}\0`,
      end ?? "\u{10FFFF}",
      prefix,
      limit,
    )
      .toArray()
      .map(({ key, value }): unknown[] => [key, deserialize(new Uint8Array(value))]);
  Object.assign(storage.kv, {
    list,
    get: (key: string) => list({ start: key, end: `${key}\0` })[0]?.[1],
    put: (key: string, value: unknown) => void exec("REPLACE INTO _cf_KV VALUES (?, ?)", key, serialize(value)),
    delete: (key: string) => exec("DELETE FROM _cf_KV WHERE key = ?", key).rowsWritten > 0,
  });
  Object.assign(storage, {
    list: () => Promise.reject(new Error("Only the synchronous API of values is simulated.")),
    getAlarm: () => Promise.resolve(stored.alarmAtMs === null ? null : epochMs + stored.alarmAtMs),
    deleteAlarm: () => Promise.resolve(void (stored.alarmAtMs = null)),
  });
}
