/** Converts the arguments of Workers KV in the calling Worker, before RPC clones them. */

import { fieldsOf } from "../base/bytes.ts";
import type { WorkersKv } from "./kv-namespace-types.ts";

type Method = "get" | "getWithMetadata" | "put" | "delete" | "list";
/** `wrangler types` declares no methods of the entrypoint, unless it also gets the configuration of the store. */
type ServiceBinding = Record<"fetch" | "connect", unknown>;

/**
 * Gives a service binding to `KvNamespace` the types of Workers KV. The result also takes what RPC cannot send: a `URL` as a key,
 * or an instance of a class as metadata. Its methods are plain functions, which have `bind`, `call` and `apply`.
 *
 * `list` omits private keys unless its prefix begins with `_raft/`. The binding's prop `prefixes` applies to the whole
 * key, including the prop `prefix`.
 */
export function kvNamespace<Binding extends ServiceBinding>(
  binding: Binding,
): WorkersKv & Pick<Binding, Method & keyof Binding>;
/** A binding that is declared as a `KVNamespace` keeps its types. */
export function kvNamespace<Namespace extends Record<Method, unknown>>(binding: Namespace): Pick<Namespace, Method>;
export function kvNamespace(binding: unknown): unknown {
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
