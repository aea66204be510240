/** Tests that the output gate reaches each place within a value. */

import { expect, test } from "vitest";
import { asOfNow, replaceWithin } from "../../../src/classes/sandbox/binding-values.ts";
import { type Place, places, putAt, takeFrom } from "../../harness/places.ts";

// The gate replaces a function as a whole, and then walks its fields. The end-to-end test of the ways out covers those.
const all = (Object.keys(places) as Place[]).filter((place) => place !== "functionField");
const paths = all.flatMap((one) => all.flatMap((two) => all.map((three) => [one, two, three])));
const reference = (): string => "ungated";

test("the gate replaces a reference within any three containers, and leaves the class's own value as it is", () => {
  const missed = paths.filter((path) => {
    const value = putAt(reference, path);
    const sent = replaceWithin(asOfNow([value])[0], () => "gated");
    return takeFrom(sent, path) !== "gated" || takeFrom(value, path) !== reference;
  });
  expect(missed).toEqual([]);
});

test("a reference that occurs twice is replaced once, also in a value that contains itself", () => {
  const map = new Map<unknown, unknown>([[reference, reference]]);
  const sent = replaceWithin(asOfNow([map.set("self", map)])[0], () => ({})) as typeof map;
  const [key, item] = [...sent][0]!;
  expect(key).toBe(item);
  expect(sent.get("self")).toBe(sent);
});

test("the copy of an error keeps its class, its stack, and the name and JSON that it computes from a private field", () => {
  class Named extends TypeError {
    readonly #name = "Private";
    override get name(): string {
      return this.#name;
    }
    toJSON(): string {
      return this.#name;
    }
  }
  const error = new Named("failed");
  const [copy] = asOfNow([error]) as [Error];
  expect(copy).toBeInstanceOf(Named);
  expect([copy.name, copy.message, copy.stack]).toEqual(["Private", "failed", error.stack]);
  expect(JSON.stringify(copy)).toBe('"Private"');
});
