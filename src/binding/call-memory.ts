/** Accounts for the memory of a call from another Worker. */

import { maxJsonBytes } from "../api/body/json-fields.ts";
import { bodyCopies, outOfMemory, RequestMemory } from "../api/body/request-memory.ts";
import type { StoreClient } from "../cluster/store/store.ts";
import { isolate, smallBytes } from "../support/memory.ts";

/** An object, or a member of one, without its content. */
const valueBytes = 16;

/**
 * Runs `work` when the isolate has memory for this argument. Throws `overloaded` if that takes too long.
 *
 * @param work takes further memory for a stream that it reads
 */
export async function withMemoryFor<Value>(
  argument: unknown,
  { target }: StoreClient,
  work: (memory: RequestMemory) => Promise<Value>,
  use: RequestMemory["use"] = "bodies",
): Promise<Value> {
  const memory = Object.assign(new RequestMemory(), { use, waitMs: target.timeoutMs });
  try {
    const bytes = sizeOf(argument);
    if (bytes > smallBytes) await admit(memory, bytes);
    return await work(memory);
  } finally {
    memory.releaseBody();
  }
}

/** Unlike a body, an argument has already arrived. So it counts while it waits, and only so many can wait. */
async function admit(memory: RequestMemory, bytes: number): Promise<void> {
  const arrived = isolate.memory().share("arguments");
  if (!arrived.fits(bytes)) throw outOfMemory();
  arrived.hold(bytes);
  arrived.keep();
  try {
    // A larger argument is refused before it becomes a command.
    await memory.reserve(bodyCopies * Math.min(bytes, maxJsonBytes));
  } finally {
    arrived.release();
  }
}

/** Arguments can have cycles. */
function sizeOf(argument: unknown): number {
  let bytes = 0;
  const objects = new Set<object>();
  const add = (value: unknown): void => {
    bytes += valueBytes;
    if (typeof value === "string") bytes += value.length;
    else if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) bytes += value.byteLength;
    else if (typeof value === "object" && value !== null) objects.add(value);
  };
  add(argument);
  for (const object of objects) for (const value of Object.values(object)) add(value);
  return bytes;
}
