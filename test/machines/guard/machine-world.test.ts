/** Compares drawn mocks of the globals with the same mocks of a plain object, while a state machine runs between them. */

import { expect, test } from "vitest";
import { inWorld, type Visitor } from "../../../src/machines/guard/machine-world.ts";
import { Chance } from "../../../src/node/sandbox/chance.ts";
import { endLostRun } from "../../../src/node/sandbox/lost-run.ts";
import { Random } from "../../simulation/core/random.ts";

const visitor: Visitor = {
  isCalling: true,
  useStorage: () => {},
  refuse: (reason) => {
    throw new Error(reason);
  },
};
const newChance = (): Chance => new Chance(new Uint8Array(32));
const apply = <Result>(work: () => Result, own = visitor): Result =>
  inWorld(own, { timeMs: () => 7, chance: newChance }, true, work);

function outcomeOf(work: () => unknown): unknown {
  try {
    return work();
  } catch (error) {
    return /can't use (\S+),/.exec(String(error))?.[1] ?? String(error);
  }
}

const [RealDate, keptNow] = [Date, Date.now];
const see = (): unknown[] =>
  [
    () => [Date.now(), keptNow(), Number(new Date()), performance.now(), Math.random(), crypto.randomUUID()],
    () => fetch(""),
    () => setTimeout(() => {}),
    () => setInterval(() => {}),
    () => new WebSocket(""),
    () => crypto.subtle.digest("SHA-256", new Uint8Array()),
  ].map(outcomeOf);
const guarded = [
  [7, 7, 7, 7, newChance().number(), newChance().uuid()],
  "fetch",
  "setTimeout",
  "setInterval",
  "WebSocket",
  "crypto.subtle.digest",
];

const newFunction = () => () => 5;
const newDate = () =>
  class extends RealDate {
    static override now = newFunction();
  };
const places: readonly (readonly [owner: object, name: string, newMock: () => unknown])[] = [
  [Date, "now", newFunction],
  [Math, "random", newFunction],
  [performance, "now", newFunction],
  [crypto, "randomUUID", newFunction],
  [crypto.subtle, "digest", newFunction],
  [globalThis, "fetch", newFunction],
  [globalThis, "setTimeout", newFunction],
  [globalThis, "setInterval", newFunction],
  [globalThis, "Date", newDate],
  [Date.prototype, "constructor", newDate],
];

const describe = Object.getOwnPropertyDescriptor;

function putBack(owner: object, name: string, saved: PropertyDescriptor | undefined): void {
  if (saved === undefined) Reflect.deleteProperty(owner, name);
  else Object.defineProperty(owner, name, saved);
}

/** What mocking libraries do. Each new property is configurable, so that the test can remove it. */
const mockings: readonly ((owner: object, name: string, value: unknown) => unknown)[] = [
  (owner, name, value) => Reflect.set(owner, name, value),
  (owner, name, value) => Reflect.defineProperty(owner, name, { value, configurable: true }),
  (owner, name, value) => Reflect.defineProperty(owner, name, { ...describe(owner, name), value, configurable: true }),
  (owner, name, value) => Reflect.defineProperty(owner, name, { value, configurable: true, writable: false }),
];

test.each(Array.from({ length: 20 }, (_, seed) => seed))(
  "mocks work as on a plain object, and `apply` sees none of them (seed %i)",
  (seed) => {
    const random = new Random(seed);
    const originals = places.map(([owner, name]) => describe(owner, name));
    const pairs = places.map(([owner, name, newMock], at) => {
      const plain = Object.create(Reflect.getPrototypeOf(owner)) as object;
      putBack(plain, name, originals[at]);
      return { both: [owner, plain], name, newMock, saved: [] as (PropertyDescriptor | undefined)[][] };
    });
    const [found, wanted]: [unknown[], unknown[]] = [[], []];
    try {
      for (let step = 0; step < 60; step += 1) {
        const { both, name, newMock, saved } = random.pick(pairs);
        const kind = random.pick(["mock", "mock", "restore", "apply"]);
        if (kind === "apply") {
          found.push(apply(see));
          wanted.push(guarded);
        } else if (kind === "mock") {
          const [mock, value] = [random.pick(mockings), newMock()];
          saved.push(both.map((owner) => describe(owner, name)));
          for (const owner of both) outcomeOf(() => mock(owner, name, value));
        } else {
          for (const [at, one] of (saved.pop() ?? []).entries()) putBack(both[at]!, name, one);
        }
        found.push(pairs.map((pair) => describe(pair.both[0]!, pair.name)));
        wanted.push(pairs.map((pair) => describe(pair.both[1]!, pair.name)));
      }
    } finally {
      for (const [at, [owner, name]] of places.entries()) putBack(owner, name, originals[at]);
    }
    for (const [at, one] of found.entries()) expect(one).toEqual(wanted[at]);
  },
);

test("a function that `apply` has kept can be put back, and wrapped", () => {
  const [before, kept] = [Date.now, apply(() => Date.now)];
  try {
    for (Date.now of [kept, () => kept()]) expect([apply(kept), Date.now() > 7]).toEqual([7, true]);
  } finally {
    Date.now = before;
  }
});

test("after a lost run, the first use of a replaced class restores the globals", () => {
  const before = [Date, fetch, WebSocket];
  for (const use of [() => new Date(), () => WebSocket.OPEN, () => outcomeOf(() => new WebSocket("")), endLostRun]) {
    const lost = { ...visitor, useStorage: () => visitor.refuse("another request") };
    expect(apply(() => [use(), Date, fetch, WebSocket].slice(1), lost)).toEqual(before);
  }
});
