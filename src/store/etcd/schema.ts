/**
 * Declares message types once for JSON, Protocol Buffers and the compiler.
 *
 * `messages.ts` describes each message of etcd's API with the functions here, such as
 * `message("PutRequest", { key: [1, "bytes"] })`. The result is plain data, which the codecs for JSON and for gRPC
 * interpret. `Received` and `Sent` compute the matching TypeScript types from the same declaration.
 */

/**
 * Field types with their Protocol Buffers names. 64-bit numbers are read as bigints, because a double would lose
 * digits, and written from anything that prints as one.
 */
export type Scalar = "bytes" | "string" | "bool" | "int64" | "uint64" | "int32" | "uint32";

/** An enumeration: the index of a name is its number, and the first one is the default. */
export interface EnumType<Name extends string> {
  readonly kind: "enum";
  readonly name: string;
  readonly values: readonly [Name, ...Name[]];
}

export interface RepeatedType<Element extends FieldType> {
  readonly kind: "repeated";
  readonly element: Element;
}

/** A message that contains itself. Its declaration must refer to itself before it is complete. */
export interface LazyType<In, Out> {
  readonly kind: "lazy";
  readonly resolve: () => AnyMessageType;
  /** Exists only for the compiler: the types of the message when read and written. */
  readonly shape?: { readonly received: In; readonly sent: Out };
}

export interface MessageType<Fields extends FieldTypes> {
  readonly kind: "message";
  readonly name: string;
  readonly fields: Fields;
  /** The name of each field by its number in Protocol Buffers. */
  readonly numbered: ReadonlyMap<number, string>;
  /** Mutually exclusive fields. A message with two of them is refused. */
  readonly oneOf: readonly string[];
}

export type FieldType =
  | Scalar
  | EnumType<string>
  | RepeatedType<ElementType>
  | LazyType<unknown, unknown>
  | AnyMessageType;
export type ElementType = Scalar | EnumType<string> | LazyType<unknown, unknown> | AnyMessageType;
export interface FieldTypes {
  readonly [field: string]: FieldType;
}
export type AnyMessageType = MessageType<FieldTypes>;

/** A field as it was read. A missing field has its default, and a missing message is null. */
type ReceivedField<Type> =
  Type extends MessageType<infer Fields>
    ? ReceivedFields<Fields> | null
    : Type extends LazyType<infer Shape, unknown>
      ? Shape | null
      : Type extends RepeatedType<infer Element>
        ? readonly NonNullable<ReceivedField<Element>>[]
        : ReceivedScalar<Type>;

type ReceivedScalar<Type> = Type extends "bytes"
  ? Uint8Array
  : Type extends "string"
    ? string
    : Type extends "bool"
      ? boolean
      : Type extends "int64" | "uint64"
        ? bigint
        : Type extends "int32" | "uint32"
          ? number
          : Type extends EnumType<infer Name>
            ? Name
            : never;

type ReceivedFields<Fields> = { readonly [Field in keyof Fields]: ReceivedField<Fields[Field]> };

/** A field as it is written. */
type SentField<Type> =
  Type extends MessageType<infer Fields>
    ? SentFields<Fields>
    : Type extends LazyType<unknown, infer Shape>
      ? Shape
      : Type extends RepeatedType<infer Element>
        ? readonly SentField<Element>[]
        : Type extends "int64" | "uint64"
          ? bigint | number | string
          : ReceivedScalar<Type>;

type SentFields<Fields> = { readonly [Field in keyof Fields]?: SentField<Fields[Field]> | undefined };

/** A message as it was read: every field is present. */
export type Received<Type extends AnyMessageType> = ReceivedFields<Type["fields"]>;
/** A message to write: missing fields and defaults are not sent. */
export type Sent<Type extends AnyMessageType> = SentFields<Type["fields"]>;

/** The number and the type of each field. */
type Declarations = Readonly<Record<string, readonly [number: number, type: FieldType]>>;
type TypesOf<Declared extends Declarations> = { readonly [Field in keyof Declared]: Declared[Field][1] };

/** `oneOf` lists mutually exclusive fields: a message has at most one of them. */
export function message<const Declared extends Declarations>(
  name: string,
  declared: Declared,
  oneOf: readonly (keyof Declared & string)[] = [],
): MessageType<TypesOf<Declared>> {
  const entries = Object.entries(declared);
  const fields = Object.fromEntries(entries.map(([field, [, type]]) => [field, type])) as TypesOf<Declared>;
  const numbered = new Map(entries.map(([field, [number]]) => [number, field]));
  return { kind: "message", name, fields, numbered, oneOf };
}

export function enumeration<const Name extends string>(
  name: string,
  values: readonly [Name, ...Name[]],
): EnumType<Name> {
  return { kind: "enum", name, values };
}

export function repeated<const Element extends ElementType>(element: Element): RepeatedType<Element> {
  return { kind: "repeated", element };
}

export function lazy<In, Out>(resolve: () => AnyMessageType): LazyType<In, Out> {
  return { kind: "lazy", resolve };
}
