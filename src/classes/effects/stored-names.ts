/**
 * Packs an effect's lane and the arguments of its `then` into the two texts that 0.10.0 stores with an effect.
 *
 * A "queue" has the effects that keep their order: those of one target, or of one of its lanes. Its name is in the
 * column `target`, which 0.10.0 only compares. So that release keeps the order of a lane, and its exports carry it.
 */

import { decodeValue, encodeUpTo } from "../codec/values.ts";

/** The effects that were set aside from a queue are in another one, whose name has this prefix. */
export const asidePrefix = "aside ";
/**
 * No class has a method with this prefix. So 0.10.0 does not call the method without its arguments, but keeps the result
 * as a schedule.
 */
const thenPrefix = "#then ";
const maxThenBytes = 100_000;

export function queueOf(target: string, lane: string | number | undefined): string {
  return lane === undefined ? target : JSON.stringify([target, String(lane)]);
}

export function isAside(queue: string): boolean {
  return queue.startsWith(asidePrefix);
}

/** Returns the queue in which the effects of this one are sent. */
export function activeQueue(queue: string): string {
  return isAside(queue) ? queue.slice(asidePrefix.length) : queue;
}

export function partsOfQueue(queue: string): { readonly target: string; readonly lane: string | null } {
  const name = activeQueue(queue);
  const [target, lane = null] = name.startsWith("[") ? (JSON.parse(name) as [string, string]) : [name];
  return { target, lane };
}

export function packThen(method: string, args: readonly unknown[]): string {
  if (args.length === 0) return method;
  const excess = (): Error => new RangeError(`The arguments for ${method}() have more than ${maxThenBytes} bytes.`);
  const encoded = encodeUpTo(args, `The arguments for ${method}() contain`, maxThenBytes, excess);
  return `${thenPrefix}${method} ${encoded.toBase64()}`;
}

export function methodIn(packed: string): string {
  return packed.startsWith(thenPrefix) ? packed.slice(thenPrefix.length, packed.lastIndexOf(" ")) : packed;
}

export function thenArguments(packed: string): readonly unknown[] {
  if (!packed.startsWith(thenPrefix)) return [];
  return decodeValue(Uint8Array.fromBase64(packed.slice(packed.lastIndexOf(" ") + 1))) as readonly unknown[];
}
