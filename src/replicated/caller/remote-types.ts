/** Types the functions and targets in a result as the stubs that arrive in their place. */

/** These have methods, but arrive as copies. A primitive with a brand counts as an object. */
type Copied = string | number | bigint | boolean | Date | RegExp | Error | Bytes | Headers;
type Bytes = ArrayBufferLike | ArrayBufferView | Blob | Request | Response | ReadableStream;

/** The functions and targets in a value. A type can be recursive, so the search ends after four levels. */
type ReferencesIn<Value, Above extends 0[] = []> = unknown extends Value
  ? never
  : Value extends Rpc.Stubable
    ? Value
    : Value extends (Above["length"] extends 4 ? unknown : Copied | null | void)
      ? never
      : Value extends ReadonlyMap<unknown, infer Item> | ReadonlySet<infer Item> | readonly (infer Item)[]
        ? ReferencesIn<Item, [...Above, 0]>
        : { [Name in keyof Value]-?: ReferencesIn<Value[Name], [...Above, 0]> }[keyof Value];

/** A stub also keeps the type of its target, which programs for 0.8.0 give to their variables. */
type Remote<Value> = Value extends Rpc.Stubable
  ? Exact<Value> & Members<Value> & Value & Rpc.Stub<Value>
  : [ReferencesIn<Value>] extends [never]
    ? Value
    : Value extends ReadonlyMap<infer Key, infer Item>
      ? Map<Key, Remote<Item>>
      : Value extends ReadonlySet<infer Item>
        ? Set<Remote<Item>>
        : { [Name in keyof Value]: Remote<Value[Name]> };

type Members<Value> = { readonly [Name in keyof Value & string]: Exact<Value[Name]> };

/** A generic or overloaded method keeps its own signatures, because no mapping could express them. */
type Exact<Member> = Member extends (...args: infer Args) => infer Result
  ? ((...args: Args) => Result) extends Member
    ? RemoteMethod<Args, Awaited<Result>>
    : unknown
  : unknown;

type Pending<Result> = Promise<Result extends object ? Remote<Result> & Disposable : Result> & Pipelined<Result>;
type Pipelined<Result> = { readonly [Name in keyof Result & string]: Exact<Result[Name]> & Pending<Result[Name]> };

/**
 * A call takes the first signature, and `ReturnType` the last. The compiler ignores a type parameter when it compares overloads, so a
 * test's fake can still return the target itself.
 */
interface WithStubs<Args extends unknown[], Result> {
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters
  <Called extends Pending<Result>>(...args: Args): NoInfer<Called>;
  (...args: Args): Promise<Result>;
}

export type RemoteMethod<Args extends unknown[], Result> = ([ReferencesIn<Result>] extends [never]
  ? unknown
  : WithStubs<Args, Result>) &
  ((...args: Args) => Promise<Result>);
