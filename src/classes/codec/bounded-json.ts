/**
 * Writes the values of a class as JSON, which repeats a shared object and so can be far longer than the value.
 *
 * A small array that refers to one large object a thousand times would fill the node's memory before its length could
 * be checked. So this counts the length while it writes, for the messages and results that go to WebSocket clients.
 */

import { jsonLossOf } from "../../support/json/json-loss.ts";
import { notData, bindingProxies } from "../base/binding-proxies.ts";

/** The most characters of a state or a result that a client receives. */
export const maxJsonLength = 8_000_000;

/**
 * Like `JSON.stringify`, but it stops with a `RangeError` beyond `maxLength`.
 *
 * @param what begins the message of that error
 * @param convert returns what is written in place of a value
 */
export function jsonUpTo(
  value: unknown,
  maxLength: number,
  what: string,
  convert: (item: unknown, name: string) => unknown = (item) => item,
): string | undefined {
  const check = (length: number): void => {
    if (length > maxLength) throw new RangeError(`${what} can have at most ${maxLength} characters of JSON.`);
  };
  // Never more than the text has. The value itself is visited as a member with an empty name.
  let counted = -'"":'.length;
  function count(this: unknown, name: string, given: unknown): unknown {
    if (bindingProxies.has(given as object)) throw notData(`${what} contains`);
    const item = convert(given, name);
    // Each element of a typed array becomes a member, and all their names are built first.
    if (ArrayBuffer.isView(item) && "length" in item) check(counted + '"0":0,'.length * Number(item.length));
    if (typeof item === "string") check(counted + item.length);
    const text = typeof item === "object" && item !== null ? "{" : (JSON.stringify(item) as string | undefined);
    if (Array.isArray(this)) counted += (text ?? "null").length + 1;
    else if (text !== undefined) counted += JSON.stringify(name).length + 1 + text.length;
    check(counted);
    return item;
  }
  const json = JSON.stringify(value, count) as string | undefined;
  check(json?.length ?? 0);
  return json;
}

/** Like `jsonUpTo`, but throws a `TypeError` for a value that would turn into `{}` or `null`, such as a set. */
export function wholeJsonUpTo(value: unknown, maxLength: number, what: string): string | undefined {
  return jsonUpTo(value, maxLength, what, (item, name) => {
    const loss = jsonLossOf(item, () => name);
    if (loss !== undefined) throw new TypeError(`${what} ${loss}`);
    return item;
  });
}
