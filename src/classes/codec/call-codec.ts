/**
 * The calls of replicated objects as commands and queries, and their results.
 *
 * The leader runs a command, and proposes the changed rows and the encoded result in its place (`log-record.ts`).
 * Besides calls there are two kinds of command: the object's timer, and those of its parts. The library also sends
 * calls of its own, whose names begin with `#`.
 */

import { ByteReader, ByteWriter, MalformedError } from "../../support/bytes/records.ts";
import { ApiError } from "../../group/base/errors.ts";
import { type KeyTags, tagBytes } from "../../group/client/call-keys.ts";
import { type Attachments, decodeValue, encodeUpTo, encodeValue } from "./values.ts";

/** The first byte of each command, query and result. */
const formatVersion = 1;
/** The flag `mustHaveMoved` is encoded as this prefix of the method. */
const movedPrefix = "#moved ";
/** The flag `isMixed` is encoded as this prefix of the method. A leader of 0.10.0 finds no such method, and runs nothing. */
export const mixedPrefix = "#mixed ";
/** A caller's key is encoded as this prefix of the method, and its tags in hex. */
export const keyPrefix = "#key ";
const keyedMethod = new RegExp(`^${keyPrefix}([0-9a-f]{${2 * tagBytes}})([0-9a-f]{${2 * tagBytes}}) `);
export const seedBytes = 32;
export const callIdBytes = 16;

/**
 * Matches the method names and prefixes of the library's own calls. One of them is the empty name, by which a stub asks
 * whether the class comes from `replicate()`. The names must not change, because nodes and Workers of other releases
 * use them, and the log can have them in rows, such as the alarm's.
 */
const libraryMethods =
  /^$|^#(?:alarm|backup|cut|effect|export|fetch|id|import|key|loan|meet|member|mixed|moved|name|parcel|residence|socket|start|stream|tables|then|turn|work)(?: |$)/;

/**
 * Whether the library reserves this method name. A node can't tell whether the library or the user's code has sent a
 * call. So the code that sends the user's calls refuses these names.
 */
export function isLibraryMethod(method: string): boolean {
  return libraryMethods.test(method);
}

export function noSuchMethod(method: string): TypeError {
  return new TypeError(`There is no method ${method}() that can be called from elsewhere.`);
}

export interface Call {
  readonly method: string;
  readonly args: readonly unknown[];
  /**
   * Set while a class moves from plain objects to replicated ones. The caller does not know which side has the data.
   * With this flag, the replicated object refuses the call unless the data has arrived there.
   */
  readonly mustHaveMoved?: boolean;
  /** Calls with the same key take effect once, even if their ids differ. */
  readonly key?: KeyTags;
  /**
   * Set for all calls of a batch with reads among its writes. The results of those reads are kept too, because a retry
   * would run them after the later writes. A leader without space for that returns `notARead`.
   */
  readonly isMixed?: boolean;
}

/** The inputs of a method that differ from node to node. The node that runs the method provides them. */
export interface Circumstances {
  /** The time on the leader's clock. */
  readonly timeMs: number;
  /** 32 random bytes. */
  readonly seed: Uint8Array;
  /** The hosts that effects may call. */
  readonly hosts: readonly string[];
}

/** A call that may change the object. */
export interface WriteCall extends Call {
  /** Calls with the same id take effect once. */
  readonly id: Uint8Array;
  /** For how long the result is kept for repetitions. */
  readonly keptMs: number;
}

/** The name of a call in the tables, by its id. */
export function nameOfCall(id: Uint8Array): string {
  return id.toHex();
}

export type Command =
  | { readonly kind: "timer" }
  | { readonly kind: "call"; readonly call: WriteCall }
  /** A command of one of the object's parts, which reads the rest itself. */
  | { readonly kind: "part"; readonly part: number; readonly rest: ByteReader };

const commandKinds = ["timer", "call", "part"] as const;

export type CallResult =
  | { readonly kind: "returned"; readonly value: unknown }
  | { readonly kind: "threw"; readonly error: unknown }
  /**
   * The node has not run a query, and the caller has to send the call as a command. Without `needsLog`, the method is
   * not among the class's `reads`. With `needsLog`, it is a read that only a command can run at present, as when the
   * tables have to be migrated first. A call with `isMixed` has to be sent again without that flag.
   */
  | { readonly kind: "notARead"; readonly needsLog?: true };

const kinds = ["returned", "threw", "notARead"] as const;

/** The most bytes that the arguments of a read can have. A node has a lower limit for writes. */
const maxEncodedBytes = 8_000_000;

/** Throws a `TypeError` for arguments that can't be copied, and `too_large` beyond `maxEncodedBytes`. */
export function encodeArguments({ method, args }: Call, attachments?: Attachments): Uint8Array {
  const what = `The arguments of ${method}()`;
  const excess = (): Error =>
    new ApiError("too_large", `${what} are too large. Send them in parts of about a megabyte.`);
  return encodeUpTo(args, `${what} contain`, maxEncodedBytes, excess, 0, undefined, attachments);
}

/** A call whose arguments may already be encoded by `encodeArguments`. */
export type Sent<Of extends Call> = Omit<Of, "args"> & { readonly args: Call["args"] | Uint8Array };

/** Throws a `TypeError` for arguments that can't be copied. */
export function encodeCall({ method, args, mustHaveMoved, key, isMixed }: Sent<Call>): Uint8Array<ArrayBuffer> {
  if (typeof method !== "string") throw new TypeError("The name of a method is a string.");
  const values = args instanceof Uint8Array ? args : encodeValue(args, `The arguments of ${method}() contain`);
  const keyed = key === undefined ? method : `${keyPrefix}${key.id.toHex()}${key.fingerprint.toHex()} ${method}`;
  const name = mustHaveMoved === true ? movedPrefix + keyed : isMixed === true ? mixedPrefix + keyed : keyed;
  return new ByteWriter(values.length + 32).u8(formatVersion).text(name).raw(values).finish();
}

/** Throws a `TypeError` for arguments that can't be copied. */
export function encodeWrite({ id, keptMs, ...call }: Sent<WriteCall>): Uint8Array<ArrayBuffer> {
  const rest = encodeCall(call);
  return begin("call", rest.length + callIdBytes + 8)
    .raw(id)
    .u53(keptMs)
    .raw(rest)
    .finish();
}

/** Notifies the object that time has passed. */
export function encodeTimer(): Uint8Array<ArrayBuffer> {
  return begin("timer").finish();
}

/** @param part its position among the parts of the object */
export function encodePartCommand(part: number, rest: Uint8Array): Uint8Array<ArrayBuffer> {
  return begin("part", rest.length + 1)
    .u8(part)
    .raw(rest)
    .finish();
}

function begin(kind: (typeof commandKinds)[number], restBytes = 0): ByteWriter {
  return new ByteWriter(restBytes + 2).u8(formatVersion).u8(commandKinds.indexOf(kind));
}

/** Undefined for bytes that are not a call. */
export function decodeCall(bytes: Uint8Array): Call | undefined {
  return decoded(bytes, readCall);
}

/** Whether a command is a call, without the work of decoding its arguments. */
export function isCall(command: Uint8Array): boolean {
  return command[0] === formatVersion && commandKinds[command[1] ?? 0] === "call";
}

/** Returns the method of a call without decoding its arguments. Undefined for other commands. */
export function methodOfCall(command: Uint8Array): string | undefined {
  if (!isCall(command)) return undefined;
  return decoded(command.subarray(2 + callIdBytes), (reader) => {
    reader.u53();
    reader.u8();
    return readMethod(reader).method;
  });
}

/** Undefined for bytes that are not a command. */
export function decodeCommand(bytes: Uint8Array): Command | undefined {
  return decoded(bytes, (reader): Command => {
    if (reader.u8() !== formatVersion) throw new MalformedError("unknown version");
    const kind = reader.choice(commandKinds);
    switch (kind) {
      case "timer":
        return { kind };
      case "call":
        return { kind, call: readWrite(reader) };
      case "part":
        return { kind, part: reader.u8(), rest: reader };
    }
  });
}

/** Throws a `TypeError` for a value that can't be copied, and a `RangeError` for one beyond `maxBytes`. */
export function encodeResult(
  result: CallResult,
  method: string,
  maxBytes = Number.POSITIVE_INFINITY,
  attachments?: Attachments,
): Uint8Array<ArrayBuffer> {
  const writer = new ByteWriter().u8(formatVersion).u8(kinds.indexOf(result.kind));
  if (result.kind === "notARead") return (result.needsLog === true ? writer.flag(true) : writer).finish();
  const what = `${method}() ${result.kind}`;
  const excess = (): Error => new RangeError(`${what} more than ${maxBytes} bytes.`);
  const value = result.kind === "returned" ? result.value : result.error;
  return encodeUpTo(value, what, maxBytes, excess, 0, writer, attachments);
}

/** Returns the value of one of the library's own calls, or throws its error. */
export function returnedIn(result: CallResult): unknown {
  if (result.kind === "returned") return result.value;
  throw result.kind === "threw" ? result.error : new Error("The object has sent an unexpected result.");
}

/** Whether an encoded result is a value, without the work of decoding it. */
export function hasReturned(result: Uint8Array): boolean {
  return kinds[result[1] ?? -1] === "returned";
}

type KeyRefusal = "reused" | "restored" | "wrapped";

export function encodeKeyRefusal(keyRefusal: KeyRefusal): Uint8Array {
  return encodeResult({ kind: "threw", error: Object.assign(new Error("The key is refused."), { keyRefusal }) }, "");
}

export function keyRefusalIn(result: CallResult): KeyRefusal | undefined {
  if (result.kind !== "threw" || !(result.error instanceof Error)) return undefined;
  return (result.error as { readonly keyRefusal?: KeyRefusal }).keyRefusal;
}

/** Marks the error of an object that runs no method until its code is corrected, or its restore has ended. */
export function asNeedingDeploy(error: Error): Error {
  return Object.assign(error, { needsDeploy: true });
}

export function needsDeploy(error: unknown): boolean {
  return error instanceof Error && "needsDeploy" in error;
}

/** Throws a `MalformedError` for other bytes. */
export function decodeResult(bytes: Uint8Array, attachments?: readonly object[], rest?: Uint8Array): CallResult {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== formatVersion) throw new MalformedError("unknown version");
  const kind = reader.choice(kinds);
  if (kind === "notARead") return reader.remaining > 0 ? { kind, needsLog: true } : { kind };
  const value = decodeValue(reader.raw(reader.remaining), attachments, rest);
  return kind === "returned" ? { kind, value } : { kind, error: value };
}

function readWrite(reader: ByteReader): WriteCall {
  const id = new Uint8Array(reader.raw(callIdBytes));
  return { id, keptMs: reader.u53(), ...readCall(reader) };
}

function readCall(reader: ByteReader): Call {
  if (reader.u8() !== formatVersion) throw new MalformedError("unknown version");
  const method = readMethod(reader);
  const args = decodeValue(reader.raw(reader.remaining));
  if (!Array.isArray(args)) throw new MalformedError("arguments that are not a list");
  return { ...method, args };
}

function readMethod(reader: ByteReader): Omit<Call, "args"> {
  const text = reader.text();
  if (text.startsWith(mixedPrefix)) return { method: text.slice(mixedPrefix.length), isMixed: true };
  const mustHaveMoved = text.startsWith(movedPrefix);
  const name = mustHaveMoved ? text.slice(movedPrefix.length) : text;
  const [prefix = "", id, fingerprint = ""] = keyedMethod.exec(name) ?? [];
  return {
    method: name.slice(prefix.length),
    ...(mustHaveMoved && { mustHaveMoved }),
    ...(id !== undefined && { key: { id: Uint8Array.fromHex(id), fingerprint: Uint8Array.fromHex(fingerprint) } }),
  };
}

function decoded<Value>(bytes: Uint8Array, read: (reader: ByteReader) => Value): Value | undefined {
  try {
    return read(new ByteReader(bytes));
  } catch (error) {
    const isMalformed = [MalformedError, SyntaxError, RangeError].some((kind) => error instanceof kind);
    if (isMalformed) return undefined;
    throw error;
  }
}
