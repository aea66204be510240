/** Converts values from other Workers to bytes. */

import { readStream } from "../http/body/body.ts";
import { noSurrogates } from "../http/body/json-fields.ts";
import type { RequestMemory } from "../http/body/request-memory.ts";
import { ApiError } from "../../group/base/errors.ts";
import { maxValueBytes } from "../model/limits.ts";
import { largeValueAdvice } from "../model/large-values.ts";

const encoder = new TextEncoder();

/** Undefined if the value is neither text nor bytes. */
export function bytesFrom(value: unknown): Uint8Array | undefined {
  if (typeof value === "string") return encoder.encode(value);
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  return undefined;
}

/** The bytes of a value to store. Throws an `ApiError` if the store could not keep it as it is. */
export function valueFrom(value: unknown): Uint8Array {
  const bytes = bytesFrom(value);
  if (bytes === undefined) throw new ApiError("invalid_body", "A value must be text, bytes or a stream of bytes.");
  if (typeof value === "string" && !value.isWellFormed()) {
    throw new ApiError("invalid_body", `A value ${noSurrogates}.`);
  }
  if (bytes.length <= maxValueBytes) return bytes;
  throw new ApiError("too_large", `A value must be at most ${maxValueBytes} bytes long. ${largeValueAdvice}`);
}

/** Like `bytesFrom`, but also reads a stream to its end, up to the maximum size of a value. */
export async function gatheredBytes(value: unknown, memory: RequestMemory): Promise<Uint8Array | undefined> {
  if (!(value instanceof ReadableStream)) return bytesFrom(value);
  return await readStream(value as ReadableStream<Uint8Array>, "The stream ended early or could not be read.", memory);
}
