/** The types of results as their callers get them, with a stub in place of each function and `RpcTarget`. */

type Primitive = string | number | bigint | boolean | symbol | null | undefined | void;
/** Values that arrive as copies, although they have methods. */
type Copied =
  | Primitive
  | Date
  | RegExp
  | Error
  | ArrayBufferLike
  | ArrayBufferView
  | Body
  | Headers
  | Blob
  | ReadableStream;
type Data = Copied | readonly Data[] | { readonly [name: string]: Data };

/** A whole result. If it has stubs, `using` disposes them all. */
export type Whole<Value> = Value extends Rpc.Stubable | Stubbed<Value> ? Stubbed<Value> : Stubbed<Value> & Disposable;

/** What the promise of a result with stubs has beside its own members: those of the result, as in `library.shelf().size()`. */
export type Pipelined<Value> = [Value] extends [Stubbed<Value>]
  ? unknown
  : [Value] extends [object]
    ? Omit<Rpc.Provider<Value>, keyof Promise<unknown>>
    : unknown;

/**
 * Each method of a stub returns a promise, so that `if (session.isAdmin())` does not compile. Unlike the platform's
 * type, this one leaves data as its class declares it, also if that has `unknown` or recursive parts.
 */
type Stubbed<Value> = unknown extends Value
  ? Value
  : Value extends Copied | { readonly [Rpc.__RPC_STUB_BRAND]: unknown }
    ? Value
    : Value extends Rpc.Stubable
      ? Rpc.Stub<Value>
      : Value extends Data
        ? Value
        : Value extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | readonly unknown[]
          ? StubbedItems<Value>
          : keyof Value extends never
            ? Value
            : { [Name in keyof Value]: Name extends symbol ? Value[Name] : Stubbed<Value[Name]> };

type StubbedItems<Items> =
  Items extends Map<infer Key, infer Item>
    ? Map<Stubbed<Key>, Stubbed<Item>>
    : Items extends ReadonlyMap<infer Key, infer Item>
      ? ReadonlyMap<Stubbed<Key>, Stubbed<Item>>
      : Items extends Set<infer Item>
        ? Set<Stubbed<Item>>
        : Items extends ReadonlySet<infer Item>
          ? ReadonlySet<Stubbed<Item>>
          : Items extends readonly (infer Item)[]
            ? Item[] extends Items
              ? Items extends unknown[]
                ? Stubbed<Item>[]
                : readonly Stubbed<Item>[]
              : { [At in keyof Items]: Stubbed<Items[At]> }
            : never;
