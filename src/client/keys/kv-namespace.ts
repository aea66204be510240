/** Converts the arguments of Workers KV in the calling Worker, before RPC clones them. */

import { fieldsOf } from "../base/bytes.ts";

type Method = "get" | "getWithMetadata" | "put" | "delete" | "list";

/**
 * Wraps a binding to `KvNamespace`, so that it also takes what RPC cannot send: a `URL` as a key, or an instance of a class as
 * metadata. Its methods are plain functions, which have `bind`, `call` and `apply`.
 */
export function kvNamespace<Namespace extends Record<Method, unknown>>(binding: Namespace): Pick<Namespace, Method> {
  const kv = binding as Record<Method, (...given: unknown[]) => Promise<unknown>>;
  const namesOf = (names: unknown): unknown => (Array.isArray(names) ? names.map(nameOf) : nameOf(names));
  const methods: typeof kv = {
    get: async (names, options) => await kv.get(namesOf(names), optionsOf(options)),
    getWithMetadata: async (names, options) => await kv.getWithMetadata(namesOf(names), optionsOf(options)),
    put: async (name, value, options) => await kv.put(nameOf(name), value, optionsOf(options)),
    delete: async (name) => await kv.delete(nameOf(name)),
    list: async (options) => await kv.list(optionsOf(options)),
  };
  return methods;
}

function nameOf(name: unknown): unknown {
  return name instanceof Object ? (name as { toString(): string }).toString() : name;
}

function optionsOf(options: unknown): unknown {
  if (typeof options !== "object" || options === null) return options;
  const { prefix, metadata, ...others } = fieldsOf(options) as Record<string, unknown>;
  return { ...others, prefix: nameOf(prefix), ...(JSON.parse(JSON.stringify({ metadata })) as object) };
}
