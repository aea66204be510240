/** The places within a value at which a call can carry a reference. */

type Holder = Record<string, unknown> & Map<unknown, unknown>;
type Access = readonly [put: (item: unknown) => unknown, take: (holder: Holder) => unknown];

class Registry extends Map<unknown, unknown> {}
class Bag extends Set<unknown> {}
class List extends Array<unknown> {}
class Failure extends RangeError {}

const field = (holder: Holder): unknown => holder["item"];
const firstKey = (holder: Holder): unknown => [...holder.keys()][0];
const firstValue = (holder: Holder): unknown => [...holder.values()][0];

export const places = {
  field: [(item) => ({ item }), field],
  frozenField: [(item) => Object.freeze({ item }), field],
  fieldWithoutPrototype: [(item) => Object.assign(Object.create(null) as object, { item }), field],
  arrayItem: [(item) => [item], firstValue],
  arrayName: [(item) => Object.assign([], { item }), field],
  arraySubclass: [(item) => List.of(item), firstValue],
  mapKey: [(item) => new Map([[item, 1]]), firstKey],
  mapValue: [(item) => new Map([[1, item]]), firstValue],
  mapSubclass: [(item) => new Registry([[1, item]]), firstValue],
  setItem: [(item) => new Set([item]), firstValue],
  setSubclass: [(item) => new Bag([item]), firstValue],
  errorField: [(item) => Object.assign(new Error("failed"), { item }), field],
  errorCause: [(cause) => new Error("failed", { cause }), (holder) => holder["cause"]],
  errorSubclass: [(item) => Object.assign(new Failure("failed"), { item }), field],
  errorList: [(item) => new AggregateError([item], "failed"), (holder) => (holder["errors"] as unknown[])[0]],
  functionField: [(item) => Object.assign(() => undefined, { item }), field],
} satisfies Record<string, Access>;

export type Place = keyof typeof places;

/** @param path begins with the outermost place */
export function putAt(item: unknown, path: readonly Place[]): unknown {
  return path.reduceRight((inner, place) => places[place][0](inner), item);
}

export function takeFrom(value: unknown, path: readonly Place[]): unknown {
  return path.reduce((outer, place) => places[place][1](outer as Holder), value);
}
