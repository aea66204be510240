/** The command in which a leader reports its attempts of effects. */

import { type ByteReader, ByteWriter } from "../../support/bytes/records.ts";
import { thrownText } from "../base/thrown-text.ts";

/** What came of one try. */
export interface Attempt {
  /** The name of the effect's queue. */
  readonly target: string;
  readonly number: number;
  readonly id: string;
  /** The later effects of its queue wait after `failed`. Only a leader of 0.10.0 reports `impossible`. */
  readonly kind: (typeof attemptKinds)[number];
  /** Made by `encodeValue`. For `failed`, see `asFailed`. */
  readonly value: Uint8Array;
}

const attemptKinds = ["returned", "threw", "failed", "impossible"] as const;

/** Why an attempt has failed. */
export interface FailureCause {
  readonly reason: string;
  /**
   * `outage`: the receiver is down or asks for patience, or a deploy is needed. `error`: the receiver has failed at this
   * effect, which may pass. `final`: another attempt is useless.
   */
  readonly kind: "outage" | "error" | "final";
  /** The pause that the receiver has asked for. */
  readonly retryAfterMs?: number | undefined;
  /** Whether the receiver has stored its refusal under the key of this attempt, so that the next one needs another. */
  readonly spendsKey?: boolean;
}

/** Returns the value of a failed attempt. A leader of 0.10.0 converts it to text, so it is an error. */
export function asFailed({ reason, ...rest }: FailureCause): Error {
  return Object.assign(new Error(reason), rest);
}

/** The value is a text if a leader of 0.10.0 has made the attempt. */
export function causeIn(kind: Attempt["kind"], value: unknown): FailureCause {
  if (kind !== "failed") return { reason: thrownText(value), kind: "final" };
  if (!(value instanceof Error)) return { reason: thrownText(value), kind: "outage" };
  const cause = value as Error & FailureCause;
  return {
    reason: value.message,
    kind: cause.kind,
    retryAfterMs: cause.retryAfterMs,
    spendsKey: cause.spendsKey === true,
  };
}

/** Encodes what came of tries, in their order. */
export function encodeAttempts(attempts: readonly Attempt[]): Uint8Array<ArrayBuffer> {
  return new ByteWriter()
    .list(attempts, (writer, { target, number, id, kind, value }) => {
      writer.text(target).u53(number).text(id).u8(attemptKinds.indexOf(kind)).bytes(value);
    })
    .finish();
}

export function decodeAttempts(reader: ByteReader): readonly Attempt[] {
  const attempts = reader.list((): Attempt => {
    const [target, number, id] = [reader.text(), reader.u53(), reader.text()];
    return { target, number, id, kind: reader.choice(attemptKinds), value: reader.bytes() };
  });
  reader.end();
  return attempts;
}
