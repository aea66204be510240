/** JSON with long lists: the same text, in parts. */

import { jsonBody, jsonLinesBody, jsonList, jsonValue, jsonWithin } from "../../../src/store/http/respond.ts";
import { lazyList } from "../../../src/support/bytes/lazy-list.ts";

import { expect, test } from "vitest";

function numbers(count: number): number[] {
  return Array.from({ length: count }, (_, at) => at);
}

test("a body with long lists is the same text, and each part converts a limited number of items", async () => {
  let converted = 0;
  const list = (count: number): unknown =>
    jsonList(numbers(count), (item) => {
      converted += 1;
      return { item, text: `"é${item} ${"x".repeat(50)}` };
    });
  const bodyOf = (): unknown => ({ a: [{ items: list(2500) }, { items: list(3) }], b: list(4097), c: "end" });
  const text = `${JSON.stringify(bodyOf())}\n`;
  converted = 0;
  const body = jsonBody(bodyOf());
  expect(body).toBeInstanceOf(ReadableStream);
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  const decoder = new TextDecoder();
  let [streamed, most] = ["", 0];
  for (let before = converted; ; before = converted) {
    const { done, value } = await reader.read();
    most = Math.max(most, converted - before);
    if (done) break;
    streamed += decoder.decode(value, { stream: true });
  }
  expect(streamed).toBe(text);
  expect(most).toBeLessThanOrEqual(2048);
});

test("a body with few items is a text", () => {
  expect(jsonBody({ items: jsonList(numbers(3), (item) => item) })).toBe('{"items":[0,1,2]}\n');
  const items = numbers(1000);
  expect(jsonBody({ a: jsonList(items, (item) => item), b: 1 })).toBe(`${JSON.stringify({ a: items, b: 1 })}\n`);
});

test.each([1, 100, 1000])("%i items that the budget of memory does not count are a text", (count) => {
  const values = numbers(count).map(() => "\0".repeat(60_000 / count));
  const bodies = [jsonBody(jsonList(values, String, ({ length }) => length)), jsonLinesBody(values)];
  expect(bodies.map((body) => typeof body)).toEqual(["string", "string"]);
});

test("no stream keeps a long part for the sake of the brackets after it", () => {
  expect(typeof jsonBody({ items: jsonList(["\0".repeat(100_000)], String, ({ length }) => length) })).toBe("string");
});

test("a lazy list is read one part at a time, however short it is", async () => {
  let built = 0;
  const listOf = (count: number): unknown =>
    jsonList(
      lazyList(numbers(count), () => (built += 1)),
      () => "x".repeat(50),
    );
  const body = jsonBody([listOf(10_000), listOf(3), listOf(0)]);
  expect(built).toBeLessThan(2000);
  expect(await new Response(body).json()).toMatchObject([{ length: 10_000 }, { length: 3 }, []]);
});

test("a long list of lists is written in parts, too", async () => {
  let converted = 0;
  const lists = numbers(100).map(() => numbers(100));
  const textOf = (item: number): string => `${"x".repeat(50)}${item}`;
  const convert = (item: number): string => {
    converted += 1;
    return textOf(item);
  };
  const body = jsonBody(jsonList(lists, (items) => jsonList(items, convert)));
  expect(body).toBeInstanceOf(ReadableStream);
  expect(converted).toBeLessThan(6000);
  const text = await new Response(body).text();
  expect(JSON.parse(text)).toEqual(lists.map((items) => items.map(textOf)));
});

test.each([
  ["a list", (values: string[]) => jsonBody(jsonList(values, String, ({ length }) => length))],
  ["single values", (values: string[]) => jsonBody(values.map((value) => jsonValue(value.length, () => value)))],
  ["lines", (values: string[]) => jsonLinesBody(values)],
])("large values in %s are written one at a time", async (_, bodyOf) => {
  const values = numbers(8).map((at) => `${at}${"\0".repeat(300_000)}`);
  const chunks: string[] = [];
  for await (const chunk of bodyOf(values) as ReadableStream<Uint8Array>) chunks.push(new TextDecoder().decode(chunk));
  expect(Math.max(...chunks.map(({ length }) => length))).toBeLessThan(7 * 300_000);
  const lines = chunks.join("").trimEnd().split("\n");
  expect(lines.flatMap((line): unknown => JSON.parse(line))).toEqual(values);
});

test("a text with a limit is not written far beyond it", () => {
  let converted = 0;
  const bodyOf = (): unknown => ({ items: jsonList(numbers(10_000), () => (converted += 1) % 10) });
  const within = (most: number) => jsonWithin(bodyOf(), (length) => length <= most);
  expect([within(100), converted]).toEqual([undefined, 256]);
  expect([within(20_011)?.length, within(20_010)]).toEqual([20_011, undefined]);
});
