/**
 * Does for a call of a method what the platform's RPC does at the caller: copies the arguments, and rebuilds the
 * result.
 *
 * A call of a replicated object travels as bytes. Plain data is encoded at once, and attachments travel beside those
 * bytes in a parcel. References can't be copied, so the caller "lends" them to the leader for the length of the call.
 */

import type { Target } from "../../group/base/target.ts";
import { collectBody } from "../calls/collect.ts";
import {
  argumentsIn,
  type KeptReference,
  loanPrefix,
  memberMethod,
  type PackedAttachment,
  packerOf,
  type Parcel,
  parcelIn,
  parcelPrefix,
  streamPrefix,
  unpack,
  withReferences,
} from "../codec/attachments.ts";
import { streamOf } from "../codec/body.ts";
import { type CallResult, decodeResult, encodeArguments, noSuchMethod } from "../codec/call-codec.ts";
import { lostReference } from "../codec/claim.ts";
import { type Attachment, decodeValue, isAttachment, notCopied } from "../codec/values.ts";
import { presentOutput, real } from "../sandbox/deferred-calls.ts";
import { gatedValue } from "../sandbox/gated-calls.ts";
import { presentGates } from "../sandbox/gates.ts";
import { valueOf } from "./results.ts";

/**
 * While an object's data moves between a plain object and a replicated object, the call can be sent first to one of the
 * two and then to the other.
 */
export class MethodCall {
  /**
   * The arguments are encoded at once, because the caller can change them afterwards, and as objects they take many
   * times their size.
   */
  readonly args: Uint8Array;
  /** The functions and targets among the arguments. */
  readonly lent: readonly object[];
  private readonly method: string;
  private readonly attachments = withReferences();
  private readonly pack: (timeoutMs: number) => Promise<Parcel>;
  private parcel: Parcel | undefined;

  /** Throws for arguments that can't be copied. */
  constructor(method: string, args: readonly unknown[]) {
    this.method = method;
    this.args = encodeArguments({ method, args }, this.attachments);
    this.pack = packerOf(this.args, this.attachments);
    this.lent = this.gated(this.attachments.filter((one) => !isAttachment(one)));
  }

  /** Whether `args` has the whole arguments, so that the call needs no parcel. */
  get isBare(): boolean {
    return this.attachments.length === 0 && this.attachments.rest === undefined;
  }

  async send(target: Target, send: Send, id: DurableObjectId | undefined, hold: Hold): Promise<unknown> {
    const result = await (this.isBare ? send(this.method, this.args) : this.sendParcel(send, target.timeoutMs));
    const parcel = parcelIn(result);
    if (this.method === memberMethod && lacksMethod(result, "#")) throw lostReference();
    if (parcel === undefined) return valueOf(result, id);
    const kept = parcel.attachments.flatMap(({ description }) => ("kept" in description ? [description.kept] : []));
    const references = kept.length === 0 ? [] : await hold(kept);
    // The `[Symbol.dispose]` of a result stays on the leader. If that function is lost, the instance that returned it
    // has ended, and a plain object would lose it in the same way. The result is still valid, so the error is ignored.
    const own =
      parcel.disposer && (await hold([{ claim: parcel.disposer, fields: [], getters: [] }]).catch(() => undefined));
    // The result can be a reference itself, whose disposer is replaced below.
    const disposers = [...references, ...(own ?? [])].map((one) => one[Symbol.dispose]);
    const left = references.toReversed();
    const attachments = await Promise.all(
      parcel.attachments.map(async (packed) =>
        "kept" in packed.description ? (left.pop() as object) : await receive(target, packed),
      ),
    );
    const dispose = (): void => {
      for (const disposer of disposers) disposer();
    };
    const value = valueOf(decodeResult(parcel.bytes, attachments, parcel.rest), id);
    return disposers.length === 0 ? value : Object.defineProperty(value, Symbol.dispose, { value: dispose });
  }

  async sendToPlain(plain: object): Promise<unknown> {
    // See `OldObject`.
    if (this.method === "$move") throw noSuchMethod(this.method);
    // Packing a parcel consumes the bodies of the attachments. So if there is a parcel, the arguments are rebuilt from
    // it.
    const left = this.lent.toReversed();
    const given = this.attachments.map((one) => (isAttachment(one) ? one : (left.pop() as object)));
    const args =
      this.parcel === undefined
        ? decodeValue(this.args, given, this.attachments.rest)
        : argumentsIn(this.parcel, this.lent);
    return (await Reflect.apply(Reflect.get(plain, this.method) as () => unknown, plain, args as unknown[])) as unknown;
  }

  private async sendParcel(send: Send, timeoutMs: number): Promise<CallResult> {
    const { method } = this;
    this.parcel ??= await this.pack(timeoutMs);
    const stream = this.attachments.find((one) => one instanceof ReadableStream);
    const prefix = this.lent.length > 0 ? loanPrefix : stream === undefined ? parcelPrefix : streamPrefix;
    const result = await send(prefix + method, encodeArguments({ method, args: [this.parcel] }));
    if (method === memberMethod || !lacksMethod(result, prefix)) return result;
    if (this.lent.length > 0) throw notLent(method);
    const refused = stream ?? this.attachments[0];
    if (refused !== undefined) throw notCopied(`The arguments of ${method}() contain`, refused);
    // The object takes no parcels. This one has no attachments, and carries only the holes and named properties of
    // arrays. Such an object has always received arrays without those, so the call is sent again without a parcel.
    return await send(method, this.args);
  }

  /**
   * Wraps the callbacks among the arguments. If the caller is itself a replicated class, they run code of that class,
   * whose writes must be recorded. A class from `replicate()` runs each callback as a segment of its own. Other
   * replicated code can't run after its call has ended, so its callbacks are refused.
   */
  private gated(references: readonly object[]): readonly object[] {
    if (references.length === 0) return references;
    const gates = presentGates();
    if (gates !== undefined) return (gatedValue(gates, references) as object[]).map(real);
    if (presentOutput() !== undefined) throw notLent(this.method);
    return references;
  }
}

function lacksMethod(result: CallResult, prefix: string): boolean {
  return (
    result.kind === "threw" && result.error instanceof TypeError && result.error.message.includes(`no method ${prefix}`)
  );
}

function notLent(method: string): TypeError {
  return new TypeError(
    `The arguments of ${method}() contain a function or an RpcTarget, which can't be copied to other nodes. Use plain data. durable-raft lends it only to a wrapped class.`,
  );
}

type Hold = (references: readonly KeptReference[]) => Promise<Disposable[]>;
type Send = (method: string, args: Uint8Array) => Promise<CallResult>;

async function receive(target: Target, packed: PackedAttachment): Promise<Attachment> {
  if (packed.claim === undefined) return unpack(packed);
  const stream = streamOf(await collectBody(target, packed.claim, new AbortController().signal, false));
  if (packed.description.kind !== "blob") return unpack(packed, stream);
  return unpack({ ...packed, body: await new Response(stream).bytes() });
}
