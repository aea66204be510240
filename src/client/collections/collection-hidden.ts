/**
 * Carries the stored data that a schema hides through the function of an update.
 *
 * An object gets a "mark" for each of its hidden fields: a property whose key is a symbol. A spread, `Object.assign` and
 * Immer copy the mark, whereas `Object.keys`, JSON and the schema do not see it. An object of the result gets a hidden
 * field only if it has that field's mark, is the whole value, or lies in an unchanged field of the whole value.
 *
 * A deep clone or a literal has no marks, and looks like a new object. If it may stand for an object with hidden data,
 * the update is refused. Leaves that the schema has replaced can do without marks (`collection-replaced.ts`).
 */

import type { Digits } from "./collection-digits.ts";
import type { Hidden, Placed, Stranger } from "./collection-fields.ts";
import {
  addTo,
  fieldAt,
  fieldOf,
  type Fields,
  isEqual,
  isRecord,
  lossyText,
  type Path,
  setField,
  shapeOf,
  sortedText,
} from "./collection-paths.ts";
import { elementOf, findLeaves, originsOf } from "./collection-replaced.ts";
import { exactText, isRounded, JsonText } from "../base/digits.ts";
import { isObject } from "../base/json.ts";

/**
 * Why an update is refused: a copy may have lost hidden data or a replaced leaf, elements of a list read alike, or a
 * field has changed that was shown only in part.
 */
export type Refuse = (path: Path, reason: "copy" | "leaf" | "alike" | "part") => never;

/** The name of the field in which the whole value lies, so that it has an owner too. It is not part of any path. */
const whole = "";

export class HiddenFields {
  /** The argument of the function: a copy of the schema's output, with marks. */
  readonly argument: unknown;
  readonly #all: Hidden[] = [];
  readonly #shown: unknown;
  readonly #digits: Digits | undefined;
  readonly #rearranged: ReadonlySet<unknown>;
  readonly #refuse: Refuse;
  /** The objects of the argument, with their `owner`. One of them that has no marks is known to hide nothing. */
  readonly #originals = new Map<unknown, Fields>();
  /** The fields of each `owner` that are not stored, such as defaults. They get no mark, because they hide nothing. */
  readonly #missing = new Map<Fields | undefined, Hidden[]>();
  readonly #symbols = new Map<string, symbol>();
  readonly #byMark = new Map<unknown, Hidden>();

  /** @param rearranged the arrays of `shown` whose elements can't be paired with the stored ones */
  constructor(
    { read, shown, stored }: Pick<Hidden, "read" | "shown" | "stored">,
    rearranged: ReadonlySet<unknown>,
    digits: Digits | undefined,
    refuse: Refuse,
  ) {
    this.#shown = shown;
    this.#digits = digits;
    this.#rearranged = rearranged;
    this.#refuse = refuse;
    this.argument = this.#markField({}, { [whole]: shown }, whole, read, stored, []);
  }

  /** Returns a marked copy of a field. If the field can't be split into smaller ones, `target` gets its mark. */
  #markField(target: Fields, owner: Fields, name: string, read: unknown, stored: unknown, path: Path): unknown {
    const shown = fieldOf(owner, name);
    if (this.#canSplit(read, shown, stored, name)) return this.#mark(read, shown, stored, path);
    const isLoss = hides(shown, stored, true);
    const field = { path, name, owner, read, shown, stored, isLoss, isSeen: isLoss && this.#isSeen(shown, stored) };
    if (stored === undefined) {
      // The whole value is written in any case, so its own fields get their defaults.
      if (shown !== undefined && path.length > 1) {
        addTo(this.#missing, owner, field);
        this.#all.push(field);
      }
    } else if (
      isLoss ||
      this.#isAmbiguous(stored, name) ||
      (isObject(shown) && exactText(shown) !== exactText(stored))
    ) {
      // A deep comparison of two objects then has the result that it would have for their stored JSON.
      const mark = { stored: exactText(stored) };
      const symbol = this.#symbols.getOrInsertComputed(name, () => Symbol(name));
      this.#byMark.set(mark, field);
      this.#all.push(field);
      target[symbol] = mark;
    }
    return this.#mark(read, undefined, undefined, path);
  }

  #mark(read: unknown, shown: unknown, stored: unknown, path: Path): unknown {
    if (Array.isArray(read)) {
      return read.map((one, at) => this.#mark(one, fieldOf(shown, at), fieldOf(stored, at), [...path, at]));
    }
    if (!isRecord(read)) return read;
    const copy: Fields = {};
    const [owner, old] = isRecord(shown) && isRecord(stored) ? [shown, stored] : [{}, {}];
    for (const name of Object.keys(read)) {
      const [one, json] = [read[name], fieldOf(old, name)];
      const isSame = one === json && !this.#isAmbiguous(json, name);
      setField(copy, name, isSame ? one : this.#markField(copy, owner, name, one, json, [...path, name]));
    }
    for (const name of Object.keys(old)) {
      if (!Object.hasOwn(read, name)) {
        this.#markField(copy, owner, name, undefined, fieldOf(old, name), [...path, name]);
      }
    }
    this.#originals.set(copy, owner);
    return copy;
  }

  #isSeen(shown: unknown, stored: unknown): boolean {
    if (!Array.isArray(stored)) return shown !== undefined && isReplaceable(stored);
    if (!Array.isArray(shown) || shown.length !== stored.length || this.#rearranged.has(shown)) return false;
    return stored.every((one, at) => this.#isSeen(shown[at], one));
  }

  #isAmbiguous(stored: unknown, name: string): boolean {
    return this.#digits?.isAmbiguous(stored, name) === true;
  }

  /** Whether all that a field hides belongs to objects within it, which can carry the marks. */
  #canSplit(read: unknown, shown: unknown, stored: unknown, name: string): boolean {
    if (isRecord(read)) return isRecord(shown) && isRecord(stored);
    if (!Array.isArray(read) || !Array.isArray(shown) || !Array.isArray(stored)) return false;
    if (this.#rearranged.has(shown) || read.length !== stored.length) return false;
    return stored.every(
      (one, at) =>
        this.#canSplit(read[at], shown[at], one, name) ||
        (!Array.isArray(one) && !hides(shown[at], one, true) && !this.#isAmbiguous(one, name)),
    );
  }

  #marksOf(object: object): Hidden[] {
    const fields = Object.getOwnPropertySymbols(object).map((symbol) => this.#byMark.get((object as Fields)[symbol]));
    return fields.filter((field) => field !== undefined);
  }

  #isKnown(object: object): boolean {
    return this.#originals.has(object) || this.#marksOf(object).length > 0;
  }

  /** Whether no object in a value comes from the argument. */
  #isNew(value: unknown): boolean {
    return !isObject(value) || (!this.#isKnown(value) && partsOf(value).every((one) => this.#isNew(one)));
  }

  /**
   * Returns where the hidden fields belong, or refuses the update.
   *
   * @param result what the function has returned
   * @param json the JSON of the schema's output for that result
   * @param rearranged the arrays of `json` whose elements can't be paired with those of the result
   */
  place(result: unknown, json: unknown, rearranged: ReadonlySet<unknown>): Placed[] {
    const [placed, carried] = [[] as Placed[], new Set<Hidden>()];
    const strangers: Stranger[] = [];
    /** The JSON of the largest parts that consist only of strangers. */
    const wholes: Fields[] = [];
    /** The names of the unchanged fields that are copies without marks. Undefined stands for the whole value. */
    const unchanged = new Set<PropertyKey | undefined>();
    const carry = (field: Hidden, given: unknown, made: unknown, to: Path): void => {
      carried.add(field);
      const isSame = isEqual(made, field.shown);
      if (isSame || (given === field.read && given !== undefined && !isObject(given))) {
        placed.push({ field, to, isComputed: !isSame });
      } else if (field.isLoss && !field.isSeen && !isReplaceable(field.stored)) {
        this.#refuse(field.path, "part");
      } else if (field.isSeen && Array.isArray(field.stored) && Array.isArray(made)) {
        const refuse = (at: number): never => this.#refuse([...field.path, at], "alike");
        for (const [at, from] of originsOf(field.shown as unknown[], field.stored, made, refuse).entries()) {
          if (from !== -1) placed.push({ field: elementOf(field, from), to: [...to, at], isComputed: false });
        }
      }
    };
    const visit = (given: unknown, made: unknown, path: Path, isInNew = false): void => {
      if (!isObject(given)) return;
      if (this.#isUnchangedCopy(given, made, path)) {
        unchanged.add(path[0]);
      } else if (Array.isArray(given) && Array.isArray(made) && !rearranged.has(made)) {
        for (const [at, one] of given.entries()) visit(one, made[at], [...path, at], isInNew);
      } else if (!Array.isArray(given) && isRecord(made)) {
        const marks = this.#marksOf(given);
        const missing = this.#missing.get(this.#originals.get(given) ?? marks[0]?.owner) ?? [];
        for (const field of [...marks, ...missing]) {
          carry(field, fieldOf(given, field.name), fieldOf(made, field.name), [...path, field.name]);
        }
        if (marks.length === 0 && !this.#originals.has(given)) strangers.push({ json: made, path });
        const isNew = isInNew || (path.length > 0 && this.#isNew(given));
        if (isNew && !isInNew) wholes.push(made);
        for (const name of Object.keys(given)) {
          const one = fieldOf(given, name);
          if (isObject(one)) visit(one, fieldOf(made, name), [...path, name], isNew);
        }
      } else {
        // The schema has moved, converted or stripped these objects, so their hidden fields have no place.
        for (const one of objectsIn(given)) {
          const field = this.#marksOf(one).find(({ isLoss }) => isLoss);
          if (field !== undefined) this.#refuse(field.path, "part");
          if (!this.#isKnown(one)) {
            const stranger = { json: JSON.parse(lossyText(one)) as Fields, path: [...path, 0], isMoved: true };
            strangers.push(stranger);
            if (this.#isNew(one)) wholes.push(stranger.json);
          }
        }
      }
    };
    for (const field of this.#all) if (field.path.length === 0) carry(field, result, json, []);
    visit(result, json, []);
    // The key identifies the whole value, so its own fields and its unchanged ones need no marks.
    const isWholeNew = strangers[0]?.path.length === 0;
    const stays = ({ path }: Hidden): boolean =>
      path.length > 0 && (unchanged.has(undefined) || (path.length === 1 ? isWholeNew : unchanged.has(path[0])));
    for (const field of this.#all.filter(stays)) {
      const made = fieldAt(json, field.path);
      if (field.isSeen && !Array.isArray(field.stored) && carried.has(field) && !isEqual(made, field.shown)) continue;
      // The original has moved elsewhere, so the object in its place may be its clone or a new one.
      if (field.isLoss && carried.has(field)) this.#refuseCopy(field);
      carry(field, fieldAt(result, field.path), made, field.path);
    }
    const seen = this.#all.filter(({ isSeen }) => isSeen);
    const lost = new Set(seen.filter((field) => !carried.has(field)));
    if (strangers.length > 0 && lost.size > 0) {
      const old = { json: this.#shown, objects: objectsIn(this.#shown), seen };
      const { byPath, byValue } = findLeaves(old, [...lost], strangers, (field) => this.#refuseCopy(field));
      for (const field of byPath) carry(field, fieldAt(result, field.path), fieldAt(json, field.path), field.path);
      for (const one of byValue) placed.push(one);
    }
    if (strangers.length > 0) this.#refuseLost(strangers, carried);
    if (wholes.length > 0) this.#refuseClones(wholes, lost);
    return placed;
  }

  #refuseCopy({ path, shown }: Hidden): never {
    return this.#refuse(path, shown === undefined ? "copy" : "leaf");
  }

  /** Whether this is the whole value or one of its fields, and a deep clone or a literal that equals the old one. */
  #isUnchangedCopy(given: object, made: unknown, path: Path): boolean {
    if (path.length > 1 || typeof path[0] === "number") return false;
    return this.#isNew(given) && isEqual(made, fieldAt(this.#shown, path));
  }

  /** Refuses the update if an object with hidden data is gone, and a stranger of a similar kind may be its copy. */
  #refuseLost(strangers: readonly Stranger[], carried: ReadonlySet<Hidden>): void {
    const nested = strangers.filter(({ path }) => path.length > 0);
    const values = new Set(nested.flatMap(({ json }) => Object.entries(json).map(sortedText)));
    const kinds = [...new Map(nested.map(({ json }) => [namesIn(json), json])).values()];
    const shapes = new Set(nested.map(({ path }) => shapeOf(path)));
    const namesOfWhole = strangers[0]?.path.length === 0 ? namesIn(strangers[0].json) : undefined;
    for (const field of this.#all) {
      if (!field.isLoss || field.isSeen || carried.has(field)) continue;
      const own = Object.entries(field.owner);
      // One shared name says nothing, because objects of most kinds have an `id`.
      const hasMostNames = (json: Fields): boolean =>
        own.length === 0 || 2 * own.filter(([name]) => Object.hasOwn(json, name)).length > own.length;
      const isSimilar = kinds.some(hasMostNames) || own.some((one) => values.has(sortedText(one)));
      if (isSimilar || shapes.has(shapeOf(field.path.slice(0, -1))) || namesIn(field.owner) === namesOfWhole) {
        this.#refuseCopy(field);
      }
    }
  }

  /** Refuses the update if a new object equals one that has hidden data at any depth, except the `settled` fields. */
  #refuseClones(wholes: readonly Fields[], settled: ReadonlySet<Hidden>): void {
    const texts = new Set(wholes.map(sortedText));
    const seen = new Set<unknown>();
    for (const field of this.#all) {
      let outer = this.#shown;
      for (const name of field.isLoss && !settled.has(field) ? field.path : []) {
        if (isRecord(outer) && !seen.has(outer) && texts.has(sortedText(outer))) this.#refuseCopy(field);
        seen.add(outer);
        outer = fieldOf(outer, name);
      }
    }
  }
}

/** Whether the stored JSON has anything that the shown value lacks. Defaults and digits do not count. */
export function hides(shown: unknown, stored: unknown, inAnyOrder = false): boolean {
  if (stored === shown || stored === undefined) return false;
  if (stored instanceof JsonText) return shown !== Number(stored.text);
  if (isRecord(shown) && isRecord(stored)) {
    return Object.keys(stored).some((name) => hides(fieldOf(shown, name), stored[name], inAnyOrder));
  }
  if (!Array.isArray(shown) || !Array.isArray(stored) || shown.length < stored.length) return true;
  if (!stored.some((one, at) => hides(shown[at], one, inAnyOrder))) return false;
  const elements = (list: unknown[]): string => list.map(sortedText).sort().join();
  return !inAnyOrder || elements(shown) !== elements(stored);
}

/** A new text or number replaces the stored one. But it is unknown what should remain of a list that was shown in part. */
export function isReplaceable(stored: unknown): boolean {
  return stored instanceof JsonText ? !isRounded(stored.text) : !isObject(stored);
}

function namesIn(object: Fields): string {
  return lossyText(Object.keys(object).sort());
}

function objectsIn(value: unknown, found: Fields[] = []): Fields[] {
  if (isRecord(value)) found.push(value);
  if (isObject(value)) for (const one of partsOf(value)) objectsIn(one, found);
  return found;
}

function partsOf(value: object): unknown[] {
  if (value instanceof Set || value instanceof Map) return [...(value as Iterable<unknown>)];
  return !isRecord(value) && "toJSON" in value ? [] : Object.values(value);
}
