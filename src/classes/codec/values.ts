/**
 * Encodes arguments and results: the values that the platform's RPC copies between Workers.
 *
 * Commands, results and stored values have to be bytes, and JSON would lose a `Date`, a `Map` or a cycle. So this file
 * has a binary codec for the same kinds of value that RPC takes. Each value begins with a byte from `tag`.
 */

import { ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import { contentLength } from "../../support/memory/size.ts";
import { type Contents, contentsOf, type Field, isEnumerable, partsOf } from "../base/containers.ts";
import { notData, bindingProxies } from "../base/binding-proxies.ts";

// Tags never change: they are stored in logs.
const tag = {
  undefined: 0,
  null: 1,
  false: 2,
  true: 3,
  number: 4,
  bigint: 5,
  text: 6,
  date: 7,
  bytes: 8,
  buffer: 9,
  array: 10,
  object: 11,
  map: 12,
  set: 13,
  error: 14,
  regExp: 15,
  view: 16,
  seen: 17,
  /** Only within the bytes of a `Parcel`. */
  attachment: 18,
} as const;

const views = [
  ...([Int8Array, Uint8ClampedArray, Int16Array, Uint16Array, Int32Array, Uint32Array] as const),
  ...([Float32Array, Float64Array, BigInt64Array, BigUint64Array, DataView] as const),
];
export const errors = [Error, TypeError, RangeError, SyntaxError, ReferenceError, EvalError, URIError];
const errorFields = ["message", "name", "cause", "stack"];
/** A `DOMException` and an `AggregateError` have no tags of their own. They are stored as errors with one of these fields. */
const domField = "#DOMException";
const aggregateField = "#AggregateError";

/** See `attachments.ts`. */
export type Attachment = Response | Request | Headers | Blob | ReadableStream;

/**
 * The list in which the encoder collects the attachments of a value. If the list has `takes`, it also collects the
 * references that this function accepts.
 */
export type Attachments = object[] & {
  readonly takes?: (value: object) => boolean;
  /** Is set if an array of the value has holes or named properties. See `Parcel.rest`. */
  rest?: Uint8Array | undefined;
};

/** The platform refuses a `File`, which would lose its name as a `Blob`. */
export function isAttachment(value: unknown): value is Attachment {
  return (
    [Response, Request, Headers, Blob, ReadableStream].some((kind) => value instanceof kind) && !(value instanceof File)
  );
}

/** @param found an instance of a class, or the words for another value */
export function notCopied(what: string, found: string | object): TypeError {
  if (bindingProxies.has(found as object)) return notData(what);
  const words = typeof found === "string" ? found : `an object of the class ${found.constructor.name}`;
  const advice = isAttachment(found)
    ? "Use its text or bytes. durable-raft copies it only in calls of a wrapped class."
    : "Use plain data with durable-raft, such as a name in place of a stub.";
  return new TypeError(`${what} ${words}, which can't be copied to other nodes. ${advice}`);
}

/** Values that are deeper than this are refused: a node must not run out of stack. */
export const maxDepth = 200;

/** Throws a `TypeError` for a value that can't be copied. Its message begins with `what`. */
export function encodeValue(value: unknown, what: string): Uint8Array<ArrayBuffer> {
  const encoder = new ValueEncoder(what);
  encoder.write(value, 0);
  return encoder.writer.finish();
}

const unused = new ByteWriter(0);

/**
 * Like `encodeValue`, but throws the error from `excess` as soon as the encoding exceeds `maxBytes`. A check afterwards
 * would be too late, because a small list that repeats one long text can have a huge encoding.
 *
 * @param depth how many levels of containers will later enclose the value
 * @param writer has the bytes that precede the value, which count toward `maxBytes` too
 * @param attachments collects the value's attachments. Without it, they are refused
 */
export function encodeUpTo(
  value: unknown,
  what: string,
  maxBytes: number,
  excess: () => Error,
  depth = 0,
  writer?: ByteWriter,
  attachments?: Attachments,
): Uint8Array<ArrayBuffer> {
  const encoder = new ValueEncoder(what, { maxBytes, excess }, writer);
  encoder.attachments = attachments;
  try {
    encoder.write(value, depth);
    if (encoder.writer.length > maxBytes) throw excess();
    const bytes = encoder.writer.finish();
    if (attachments !== undefined) attachments.rest = encoder.rest();
    return bytes;
  } finally {
    // The stack of a thrown error refers to the encoder, and would keep its bytes and objects in memory.
    encoder.seen.clear();
    encoder.writer = unused;
  }
}

/** The limit for encoding a stored value. It is well above the largest row, whose size SQLite checks itself. */
const maxStoredBytes = 8_000_000;
const minObjectBytes = 5;

class TooLargeToStore extends RangeError {
  constructor(what: string) {
    super(`${what} more bytes than a row can have: SQLITE_TOOBIG`);
  }
}

/**
 * Like `encodeValue`, for a value of `storage.put`. Throws an error for a value that the platform would store in
 * another form.
 */
export function encodeStored(value: unknown, what: string): Uint8Array<ArrayBuffer> {
  const excess = (): Error => new TooLargeToStore(what);
  const encoder = new ValueEncoder(what, { maxBytes: maxStoredBytes, excess });
  encoder.write(value, 0);
  for (const one of encoder.seen.keys()) {
    if (Array.isArray(one) && contentsOf(one)?.fields().length !== 0) {
      throw encoder.refusal("an array with named properties");
    }
    const isOfSubclass = [Map, Set, Date].some((kind) => one instanceof kind && one.constructor !== kind);
    if (isOfSubclass) throw encoder.refusal(one);
  }
  return encoder.writer.finish();
}

/**
 * Encodes a value of `storage.put`. For an instance of a class, the platform keeps the fields and drops the class.
 * `structuredClone` does the same, but a clone can take far more memory than its original. So we clone only a value
 * that can't be encoded as it is, and estimate the size first.
 */
export function encodeForPut(value: unknown): Uint8Array {
  try {
    return encodeStored(value, "The value contains");
  } catch (error) {
    if (error instanceof TooLargeToStore || hasLargeClone(value)) {
      throw new TooLargeToStore("The value contains");
    }
    for (const part of partsOf(value)) if (bindingProxies.has(part as object)) throw notData("The value contains");
    return encodeStored(structuredClone(value), "The value contains");
  }
}

/** A clone has each object once, but each text as often as it occurs. */
function hasLargeClone(value: unknown): boolean {
  let bytes = 0;
  for (const part of partsOf(value)) {
    if (typeof part === "string") bytes += part.length;
    else if (typeof part === "object" && part !== null) bytes += minObjectBytes;
    if (bytes > maxStoredBytes) return true;
  }
  return false;
}

/** Throws a `MalformedError` for other bytes. */
export function decodeValue(bytes: Uint8Array, attachments: readonly object[] = [], rest?: Uint8Array): unknown {
  const decoder = new ValueDecoder(bytes, attachments);
  const value = decoder.read(0);
  decoder.reader.end();
  if (rest !== undefined) decoder.readRest(rest);
  return value;
}

interface Limit {
  readonly maxBytes: number;
  excess(): Error;
}

class ValueEncoder {
  writer: ByteWriter;
  attachments: Attachments | undefined;
  /**
   * Set if this encoder only tries whether a value can be written (`canWrite`). It skips the objects that the real one
   * has written.
   */
  private trialOf: ValueEncoder | undefined;
  private readonly limit: Limit | undefined;
  private readonly what: string;
  /** Objects by the order in which they were first written, for those that appear several times or contain themselves. */
  readonly seen = new Map<object, number>();

  constructor(what: string, limit?: Limit, writer = new ByteWriter()) {
    this.writer = writer;
    this.limit = limit;
    this.what = what;
  }

  write(value: unknown, depth: number): void {
    const { writer, limit } = this;
    const isSeen = typeof value === "object" && value !== null && this.seen.has(value);
    const length = isSeen ? 0 : (contentLength(value) ?? 0);
    if (limit !== undefined && writer.length + length > limit.maxBytes) throw limit.excess();
    switch (typeof value) {
      case "undefined":
        writer.u8(tag.undefined);
        return;
      case "boolean":
        writer.u8(value ? tag.true : tag.false);
        return;
      case "number":
        writer.u8(tag.number).f64(value);
        return;
      case "bigint":
        writer.u8(tag.bigint).text(String(value));
        return;
      case "string":
        this.text(value);
        return;
      case "object":
        if (value === null) writer.u8(tag.null);
        else this.object(value, depth);
        return;
      case "function":
        if (this.attachments?.takes?.(value) !== true) {
          throw this.refusal(bindingProxies.has(value) ? value : "a function");
        }
        this.object(value, depth);
        return;
      case "symbol":
        throw this.refusal("a symbol");
    }
  }

  /** Text can have lone surrogates, which UTF-8 can't. */
  private text(text: string): void {
    if (text.isWellFormed()) this.writer.u8(tag.text).flag(true).text(text);
    else {
      this.writer.u8(tag.text).flag(false).u32(text.length);
      for (let at = 0; at < text.length; at += 1) this.writer.u16(text.charCodeAt(at));
    }
  }

  private object(value: object, depth: number): void {
    const { writer, seen } = this;
    const number = seen.get(value) ?? this.trialOf?.seen.get(value);
    if (number !== undefined) {
      writer.u8(tag.seen).u32(number);
      return;
    }
    if (depth >= maxDepth) throw this.refusal(`a value of more than ${maxDepth} levels`);
    seen.set(value, seen.size);
    if (value instanceof Date) writer.u8(tag.date).f64(value.getTime());
    else if (value instanceof Uint8Array) writer.u8(tag.bytes).bytes(value);
    else if (value instanceof ArrayBuffer) writer.u8(tag.buffer).bytes(new Uint8Array(value));
    else if (ArrayBuffer.isView(value)) this.view(value);
    else if (value instanceof RegExp) this.regExp(new RegExp(value));
    else {
      const contents = contentsOf(value);
      if (contents === undefined) this.attach(value);
      else this.container(value, contents, depth);
    }
  }

  private container(value: object, { kind, items, fields }: Contents, depth: number): void {
    if (kind === "error") return this.error(value as Error, fields(), depth);
    if (kind === "plain") {
      this.writer.u8(tag.object);
      return this.fields(fields(), depth);
    }
    // A getter can change an array meanwhile.
    const { length } = items;
    this.writer.u8(tag[kind]).u32(kind === "map" ? length / 2 : length);
    for (let at = 0; at < length; at += 1) this.write(items[at], depth + 1);
  }

  /** Encodes the holes and the named properties of the arrays that have been written, and of those within these properties. */
  rest(): Uint8Array | undefined {
    let hasRest = false;
    for (const [list, number] of this.seen) {
      if (!Array.isArray(list)) continue;
      // The platform would carry each named property, or fail the call. Earlier releases have dropped them all. So a
      // property that can't be copied is left out, and fails no call.
      const names = (contentsOf(list) as Contents)
        .fields()
        .filter(([, item]) => this.canWrite(item, 1, this.attachments));
      const hasHoles = list.includes(undefined) && list.findIndex((_, at) => !(at in list)) >= 0;
      if (names.length === 0 && !hasHoles) continue;
      if (!hasRest) this.writer = new ByteWriter();
      hasRest = true;
      this.writer.u32(number).flag(hasHoles);
      if (hasHoles) for (const at of list.keys()) if (list[at] === undefined) this.writer.flag(at in list);
      this.fields(names, 0);
    }
    return hasRest ? this.writer.finish() : undefined;
  }

  /** UTF-8 would change a lone surrogate, and the changed pattern can be invalid. */
  private regExp({ source, flags }: RegExp): void {
    if (!source.isWellFormed()) throw this.refusal("a regular expression with a lone surrogate");
    this.writer.u8(tag.regExp).text(source).text(flags);
  }

  private view(value: ArrayBufferView): void {
    const kind = views.findIndex((view) => value instanceof view);
    if (kind < 0) throw this.refusal(value);
    const { buffer, byteOffset, byteLength } = value;
    this.writer
      .u8(tag.view)
      .u8(kind)
      .bytes(new Uint8Array(buffer, byteOffset, byteLength));
  }

  /** Its stack stays where it was thrown. */
  private error(value: Error, own: readonly Field[], depth: number): void {
    // Libraries hide methods and used responses in their errors. As attachments those would fail the call, so only data is carried.
    const isCarried = ([name, item]: Field): boolean =>
      isEnumerable(value, name) ||
      (this.attachments !== undefined && name !== "errors" && this.canWrite(item, depth + 1));
    const fields = own.filter((field) => !errorFields.includes(field[0]) && isCarried(field));
    if (value instanceof DOMException) fields.push([domField, true]);
    if (value instanceof AggregateError && this.canWrite(value.errors, depth + 1, this.attachments)) {
      fields.push([aggregateField, value.errors]);
    }
    const all = { ...Object.fromEntries(fields), ...(value.cause !== undefined && { cause: value.cause }) };
    this.writer.u8(tag.error).text(value.name.toWellFormed()).text(value.message.toWellFormed());
    this.fields(Object.entries(all), depth);
  }

  /** The list of an `AggregateError` or a hidden field can hold anything, and its error is better copied without it than refused. */
  private canWrite(value: unknown, depth: number, attachments?: Attachments): boolean {
    if (this.trialOf !== undefined) return true;
    const trial = new ValueEncoder(this.what, this.limit);
    trial.trialOf = this;
    trial.attachments = attachments && Object.assign([], attachments);
    try {
      trial.write(value, depth);
      return true;
    } catch {
      return false;
    }
  }

  private attach(value: object): void {
    const { attachments } = this;
    if (attachments === undefined || !(isAttachment(value) || attachments.takes?.(value) === true)) {
      throw this.refusal(value);
    }
    this.writer.u8(tag.attachment).u32(attachments.push(value) - 1);
  }

  private fields(entries: readonly Field[], depth: number): void {
    this.writer.u32(entries.length);
    for (const [name, item] of entries) {
      this.text(name);
      this.write(item, depth + 1);
    }
  }

  refusal(found: string | object): TypeError {
    return notCopied(this.what, found);
  }
}

class ValueDecoder {
  reader: ByteReader;
  private readonly seen: object[] = [];
  private readonly attachments: readonly object[];

  constructor(bytes: Uint8Array, attachments: readonly object[]) {
    this.attachments = attachments;
    this.reader = new ByteReader(bytes);
  }

  read(depth: number): unknown {
    const { reader } = this;
    if (depth > maxDepth) throw new MalformedError("a value with too many levels");
    switch (reader.u8()) {
      case tag.undefined:
        return undefined;
      case tag.null:
        return null;
      case tag.false:
        return false;
      case tag.true:
        return true;
      case tag.number:
        return reader.f64();
      case tag.bigint:
        return this.bigint();
      case tag.text:
        return this.text();
      case tag.date:
        return this.keep(new Date(reader.f64()));
      case tag.bytes:
        return this.keep(new Uint8Array(reader.bytes()));
      case tag.buffer:
        return this.keep(new Uint8Array(reader.bytes()).buffer);
      case tag.view:
        return this.view();
      case tag.array:
        return this.array(depth);
      case tag.object:
        return this.fields(this.keep({}), depth);
      case tag.map:
        return this.map(depth);
      case tag.set:
        return this.set(depth);
      case tag.regExp:
        return this.keep(new RegExp(reader.text(), reader.text()));
      case tag.error:
        return this.error(depth);
      case tag.seen:
        return this.among(this.seen);
      case tag.attachment:
        return this.keep(this.among(this.attachments));
      default:
        throw new MalformedError("unknown kind of value");
    }
  }

  readRest(bytes: Uint8Array): void {
    const reader = (this.reader = new ByteReader(bytes));
    while (reader.remaining > 0) {
      const list = this.among(this.seen);
      if (!Array.isArray(list)) throw new MalformedError("holes in a value that is no array");
      if (reader.flag()) {
        for (const at of list.keys()) if (list[at] === undefined && !reader.flag()) Reflect.deleteProperty(list, at);
      }
      this.fields(list, 0);
    }
  }

  private keep<Value extends object>(value: Value): Value {
    this.seen.push(value);
    return value;
  }

  private among(values: readonly object[]): object {
    const value = values[this.reader.u32()];
    if (value === undefined) throw new MalformedError("a value that was not written before");
    return value;
  }

  private bigint(): bigint {
    const digits = this.reader.text();
    if (!/^-?\d+$/.test(digits)) throw new MalformedError("not a whole number");
    return BigInt(digits);
  }

  private text(): string {
    const { reader } = this;
    if (reader.flag()) return reader.text();
    return reader.list(() => String.fromCharCode(reader.u16()), reader.u32(), 2).join("");
  }

  private view(): unknown {
    const kind = this.reader.choice(views) as new (buffer: ArrayBuffer) => ArrayBufferView;
    const bytes = new Uint8Array(this.reader.bytes());
    const unit = "BYTES_PER_ELEMENT" in kind ? Number(kind.BYTES_PER_ELEMENT) : 1;
    if (bytes.length % unit !== 0) throw new MalformedError("a view with a part of an element");
    return this.keep(new kind(bytes.buffer));
  }

  private array(depth: number): unknown[] {
    const { reader } = this;
    const length = reader.u32();
    if (length > reader.remaining) throw new MalformedError("more items than bytes");
    // V8 gives a list that grows space for at least 17 items, so a short one is allocated with its exact length.
    const items = this.keep(Array<unknown>(Math.min(length, 16)));
    for (let at = 0; at < length; at += 1) items[at] = this.read(depth + 1);
    return items;
  }

  private map(depth: number): Map<unknown, unknown> {
    const map = this.keep(new Map<unknown, unknown>());
    for (let left = this.reader.u32(); left > 0; left -= 1) {
      const key = this.read(depth + 1);
      map.set(key, this.read(depth + 1));
    }
    return map;
  }

  private set(depth: number): Set<unknown> {
    const set = this.keep(new Set());
    for (let left = this.reader.u32(); left > 0; left -= 1) set.add(this.read(depth + 1));
    return set;
  }

  /** An error of a class that exists everywhere is of that class again. Others keep their names. */
  private error(depth: number): Error {
    const [name, message] = [this.reader.text(), this.reader.text()];
    const known = errors.find((one) => one.name === name) ?? Error;
    const position = this.seen.length;
    const error = this.keep(new known(message));
    if (error.name !== name) Object.defineProperty(error, "name", { value: name, configurable: true, writable: true });
    this.fields(error, depth);
    if (aggregateField in error) {
      const value = error[aggregateField];
      if (value !== undefined) Object.defineProperty(error, "errors", { value, configurable: true, writable: true });
      Reflect.deleteProperty(error, aggregateField);
      Object.setPrototypeOf(error, AggregateError.prototype);
    }
    if (!(domField in error)) return error;
    for (const field of [domField, "name", "message", "stack"]) Reflect.deleteProperty(error, field);
    const fields = Object.getOwnPropertyDescriptors(error);
    return (this.seen[position] = Object.defineProperties(new DOMException(message, name), fields));
  }

  private fields<Value extends object>(value: Value, depth: number): Value {
    let isSparse = false;
    for (let left = this.reader.u32(); left > 0; left -= 1) {
      if (this.reader.u8() !== tag.text) throw new MalformedError("a field without a name");
      const name = this.text();
      if (!isSparse && !Array.isArray(value) && /^\d{2,4}$/.test(name)) isSparse = makeSparse(value);
      // `__proto__` is a field like any other here.
      const field = { value: this.read(depth + 1), enumerable: true, configurable: true, writable: true };
      Object.defineProperty(value, name, field);
    }
    return value;
  }
}

/** V8 would allocate 12 kB for a field named "1000". An object that has had a very large index keeps its numbered fields in a table. */
function makeSparse(value: object): boolean {
  const index = 2 ** 30;
  return Object.hasOwn(value, index) || (Reflect.set(value, index, 0) && Reflect.deleteProperty(value, index));
}
