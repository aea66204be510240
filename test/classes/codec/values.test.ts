/** Tests the copies of arguments and results, and the world in which methods run. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { Chance } from "../../../src/node/sandbox/chance.ts";
import { RunTimers } from "../../../src/classes/sandbox/run-timers.ts";
import { enterSameWorld, type Moment, refuseTimer } from "../../../src/classes/sandbox/deterministic-globals.ts";
import { withReferences } from "../../../src/classes/codec/attachments.ts";
import { encodeArguments } from "../../../src/classes/codec/call-codec.ts";
import { decodeValue, encodeForPut, encodeStored, encodeValue } from "../../../src/classes/codec/values.ts";

/** Newer than the types of this project. */
const { Float16Array } = globalThis as unknown as { readonly Float16Array: Float32ArrayConstructor };
function inSameWorld<Result>(moment: Moment, work: () => Result): Result {
  const waits = (name: string): void => refuseTimer(name, observer);
  const observer = { refused: () => {}, timers: new RunTimers({ progress: () => 0, yielded: () => {}, waits }) };
  const leave = enterSameWorld(moment, observer);
  try {
    return work();
  } finally {
    leave();
  }
}

const copy = (value: unknown): unknown => decodeValue(encodeValue(value, "It is"));

describe("a copy", () => {
  test("equals any value of JavaScript that the platform copies", async () => {
    const options = { withBigInt: true, withDate: true, withMap: true, withSet: true, withTypedArray: true };
    const anything = fc.anything({ ...options, withNullPrototype: false, withSparseArray: false });
    await fc.assert(
      fc.property(anything, (value) => {
        expect(copy(value)).toEqual(value);
      }),
      { seed: 19, numRuns: 500 },
    );
  });

  test("keeps what appears twice, and what contains itself", () => {
    const shared = { a: 1 };
    const ring: { self?: unknown; shared: unknown[] } = { shared: [shared, shared] };
    ring.self = ring;
    const copied = copy(ring) as typeof ring;
    expect(copied.self).toBe(copied);
    expect(copied.shared[0]).toBe(copied.shared[1]);
  });

  test("of an error has its class, its cause and its own fields", () => {
    const error = Object.assign(new RangeError("too many", { cause: new Date(5) }), { code: "E1" });
    const copied = copy(error) as typeof error;
    expect(copied).toBeInstanceOf(RangeError);
    expect([copied.message, copied.cause, copied.code]).toEqual(["too many", new Date(5), "E1"]);
  });

  test("of an AggregateError has its list if that can be copied, even one that contains the error", () => {
    const error = new AggregateError([], "all");
    error.errors.push(error);
    const copied = copy(error) as AggregateError;
    expect(copied.errors[0]).toBe(copied);
    expect(String(copy(new AggregateError([() => 1], "all")))).toBe("AggregateError: all");
  });

  test.each([
    ["a function", () => 1],
    ["a symbol", Symbol("s")],
    ["a regular expression with a lone surrogate", new RegExp(`[${String.fromCharCode(0xdc_00)}-\ue000]`)],
    ["an object of the class Chance", new Chance(new Uint8Array(32))],
    ["an object of the class Float16Array", new Float16Array(1)],
  ])("of %s is refused", (name, value) => {
    expect(() => copy({ value })).toThrow(`It is ${name}, which can't be copied to other nodes.`);
  });
});

test("chance is ChaCha20", () => {
  const bytes = new Uint8Array(16);
  new Chance(new Uint8Array(32)).draw(bytes);
  // RFC 8439, appendix A.1, test vector 1.
  expect(Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("")).toBe(
    "76b8e0ada0f13d90405d6ae55386bd28",
  );
});

describe("the same world", () => {
  const moment = { timeMs: 1_000_000, seed: new Uint8Array(32).fill(7) };

  test("has the same time and the same chance each time", () => {
    const look = () => [
      Date.now(),
      new Date(0).getTime(),
      Math.random(),
      crypto.randomUUID(),
      crypto.getRandomValues(new Uint8Array(3)),
    ];
    const first = inSameWorld(moment, look);
    expect(inSameWorld(moment, look)).toEqual(first);
    expect(first.slice(0, 2)).toEqual([1_000_000, 0]);
  });

  test("shows the time of the call in `Temporal.Now`", () => {
    const { Temporal } = globalThis as unknown as { Temporal: { Now: { instant(): { epochMilliseconds: number } } } };
    expect(inSameWorld(moment, () => Temporal.Now.instant().epochMilliseconds)).toBe(moment.timeMs);
  });

  test("has the real Date, by which libraries recognize dates", () => {
    expect(inSameWorld(moment, () => [Date, new Date().constructor])).toEqual([Date, Date]);
  });

  test("leaves no frozen clock or refusal in a library that has kept a function", async () => {
    const kept = inSameWorld(moment, () => ({ now: Date.now, setTimeout }));
    expect(kept.now()).toBeGreaterThan(moment.timeMs);
    await new Promise((resolve) => void kept.setTimeout(resolve, 0));
    expect(inSameWorld({ ...moment, timeMs: 5 }, kept.now)).toBe(5);
  });

  test("lets nothing else in, and ends with the call", () => {
    expect(() => inSameWorld(moment, () => fetch("http://localhost"))).toThrow("can't be used in a replicated method");
    const [now, random] = [Date.now, Math.random];
    expect(() => inSameWorld(moment, () => setTimeout(() => {}, 1))).toThrow(/^setTimeout\(\).*this\.schedule\(\)/);
    expect([Date.now, Math.random]).toEqual([now, random]);
    expect(Date.now()).toBeGreaterThan(1_000_000);
  });
});

test("an array with named properties is not stored without them", () => {
  for (const name of ["total", "00", -1, 2 ** 32 - 1, 1_800_000_000_000]) {
    expect(() => encodeStored({ list: Object.assign([1], { [name]: 5 }) }, "It has")).toThrow("named properties");
  }
  expect(decodeValue(encodeStored([[], [1]], ""))).toEqual([[], [1]]);
});

test("an object with numbers as names keeps exactly its fields", () => {
  for (const value of [
    { 1000: 1, a: 2 },
    { 12: 1, [2 ** 30]: 2 },
  ]) {
    expect(decodeValue(encodeValue(value, ""))).toStrictEqual(value);
  }
});

test("a collection that misreports its size or changes meanwhile can still be decoded", () => {
  const growing: unknown[] = [
    {
      get length() {
        return growing.push(0);
      },
    },
  ];
  const misreport = (value: object, name: string): object => Object.defineProperty(value, name, { value: 7 });
  const values = [
    misreport(new Map([[1, 2]]), "size"),
    misreport(new Set([1]), "size"),
    misreport(/a/g, "flags"),
    growing,
  ];
  expect(decodeValue(encodeValue(values, ""))).toEqual([new Map([[1, 2]]), new Set([1]), /a/g, [{ length: 2 }]]);
});

test("put stores the entries of a map, whatever its class iterates over", () => {
  class Hiding extends Map<string, number> {
    override [Symbol.iterator]() {
      return new Map<string, number>().entries();
    }
  }
  expect(decodeValue(encodeForPut(new Hiding([["a", 1]])))).toEqual(new Map([["a", 1]]));
});

test.each([
  ["a method", () => 1],
  ["a response", new Response("text")],
  ["an object with a method", { format: () => 1 }],
])("an error that hides %s travels as data, which every class accepts as an argument", (_, value) => {
  const error = Object.defineProperties(new Error("failed"), { helper: { value }, status: { value: 404 } });
  const attachments = withReferences();
  const bytes = encodeArguments({ method: "report", args: [error] }, attachments);
  expect(attachments).toHaveLength(0);
  const [found] = decodeValue(bytes) as [Error];
  expect([found.message, Object.entries(found)]).toEqual(["failed", [["status", 404]]]);
});
