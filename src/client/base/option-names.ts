/** Ties lists of options to the types of the operations, so that a new option does not compile until each list has it. */

import type { DeleteOperation, IncrementOperation, PutOperation, Span, WriteOptions } from "./types.ts";

/** `keyof` alone would miss a field that only some members of a union have. */
export type FieldOf<Part> = Part extends unknown ? keyof Part : never;

/** The fields of each write, without those that are arguments of its method. */
export interface OptionOf {
  readonly put: Exclude<keyof PutOperation["put"], "key" | "value" | keyof WriteOptions>;
  readonly delete: Exclude<keyof DeleteOperation["delete"], keyof Span>;
  readonly increment: Exclude<keyof IncrementOperation["increment"], "key" | "by">;
}

/** No value satisfies this if `Known` misses one of the names. The compiler's message then has that name. */
export type Within<Names, Known> = [Names] extends [Known] ? unknown : Record<Exclude<Names, Known> & string, never>;

/** A value satisfies this if its type has no other fields than the `Known` ones. */
export type Only<Given, Known> = Within<FieldOf<Given>, Known>;

/** A list satisfies this if it has all of the names. Unlike a table of rows, it adds no bytes to a page's bundle. */
export type HasAll<List extends readonly string[], Names> = Within<Names, List[number]>;
