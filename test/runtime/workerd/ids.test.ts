/** Tests that the ids of `replicas()` and those of the platform compare with each other. */

import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import { replicas } from "../../../src/index.ts";
import { idWithText } from "../../../src/classes/calls/ids.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

const { NOTES, OLD_NOTES } = env as unknown as Record<"NOTES" | "OLD_NOTES", DurableObjectNamespace>;
const notes = replicas(NOTES);
const compare = (one: DurableObjectId, other: DurableObjectId): boolean[] => [one.equals(other), other.equals(one)];

afterEach(() => reset());

test.each([1, 2000])("the id of a name with %i letters equals the platform's, and no other", (length) => {
  const name = "n".repeat(length);
  const moving = notes.movingFrom(OLD_NOTES);
  for (const [ours, binding] of [
    [notes, NOTES],
    [moving, OLD_NOTES],
  ] as const) {
    const id = binding.idFromName(name);
    expect(ours.idFromName(name).name).toBe(name);
    expect(compare(ours.idFromName(name), id)).toEqual([true, true]);
    expect(compare(ours.getByName(name).id, id)).toEqual([true, true]);
    expect(compare(ours.idFromString(String(id)), id)).toEqual([true, true]);
    expect(compare(ours.idFromName("other"), id)).toEqual([false, false]);
  }
});

test("a unique id equals the id of its text, and none of the platform", () => {
  const id = notes.newUniqueId();
  expect(id.name).toBeUndefined();
  expect(compare(id, notes.idFromString(String(id)))).toEqual([true, true]);
  expect(compare(id, notes.newUniqueId())).toEqual([false, false]);
  expect(compare(id, NOTES.idFromName(String(id)))).toEqual([false, false]);
});

test("the id that an object has brought along equals that of its old class", () => {
  const old = OLD_NOTES.idFromName("a");
  const id = idWithText(String(old), [NOTES, OLD_NOTES], "a");
  expect([id.name, String(id), ...compare(id, old)]).toEqual(["a", String(old), true, true]);
});

test("the text of an id is not taken for a name", async () => {
  const moving = notes.movingFrom(OLD_NOTES);
  for (const binding of [NOTES, OLD_NOTES]) {
    for (const text of [binding.idFromName("ada"), binding.newUniqueId()].map(String)) {
      expect(() => moving.get(text)).toThrow("idFromString()");
      await expect(async () => await moving.move(text)).rejects.toThrow("idFromString()");
      expect([notes.getByName(text).name, moving.getByName(text).name]).toEqual([text, text]);
    }
  }
  for (const id of [NOTES.idFromName("ada"), NOTES.newUniqueId()]) {
    expect(() => notes.get(String(id))).toThrow("idFromString()");
  }
  // Neither a hash nor the id of another class is an id of this one. The text of our unique id is its name.
  for (const name of ["a".repeat(64), String(OLD_NOTES.newUniqueId()), String(notes.newUniqueId())]) notes.get(name);
});
