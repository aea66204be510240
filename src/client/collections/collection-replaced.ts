/**
 * Recognizes the stored leaves that a schema has replaced, for example by trimming, coercion or a fallback.
 *
 * The function of an update has seen such a leaf, so it may change or remove it. Otherwise the stored one stays. A leaf
 * can't carry a mark, so in a list or a rebuilt object it is recognized by the value that it shows.
 */

import type { Hidden, Placed, Stranger } from "./collection-fields.ts";
import { addTo, fieldAt, fieldOf, type Fields, isEqual, lossyText, type Path, sortedText } from "./collection-paths.ts";
import { exactText, JsonText } from "../base/digits.ts";

/** The value before the update: its JSON, all objects of that JSON, and all fields with replaced leaves. */
interface Old {
  readonly json: unknown;
  readonly objects: readonly Fields[];
  readonly seen: readonly Hidden[];
}

/** A value at `to`, which is the field `place` of its holder, or an element of that field. */
interface Value {
  readonly holder: Stranger;
  readonly shown: unknown;
  readonly place: Path;
  readonly to: Path;
}

/** Finds the leaves of `lost`, whose objects are gone, in the strangers. A leaf that none of them shows was changed. */
export function findLeaves(
  old: Old,
  lost: readonly Hidden[],
  strangers: readonly Stranger[],
  refuse: (leaf: Hidden) => never,
): { readonly byPath: Hidden[]; readonly byValue: Placed[] } {
  const names = new Set(lost.map(({ name }) => name));
  const before = valuesIn(
    old.objects.map((json) => ({ json, path: [] })),
    names,
  );
  const after = valuesIn(strangers, names);
  const byPath = lost.filter(hasSuccessor(old, strangers, before));
  const [settled, gone] = [pathsOf(byPath), pathsOf(lost)];
  const isTaker = ({ place, shown }: Value): boolean => {
    if (settled.has(lossyText(place))) return false;
    if (gone.has(lossyText(place)) || hasIndex(place)) return true;
    // A field that had this value before has not taken it from elsewhere.
    return ![fieldAt(old.json, place)].flat().some((one) => isEqual(one, shown));
  };
  const all = leavesByKey(old.seen);
  const rest = leavesByKey(lost.filter(({ path }) => !settled.has(lossyText(path))));
  const byValue = [...rest].flatMap(([key, leaves]) => {
    const [field, takers] = [leaves[0] as Hidden, after.get(key)?.filter(isTaker) ?? []];
    if (takers.length === 0) return [];
    const alike = all.get(key)?.filter(({ stored }) => exactText(stored) === exactText(field.stored));
    const isCertain = isRespelled(field) && alike?.length === before.get(key)?.length && takers.length <= leaves.length;
    if (!isCertain || takers.some(({ holder }) => holder.isMoved)) refuse(field);
    return takers.map(({ to }) => ({ field, to, isComputed: false }));
  });
  return { byPath, byValue };
}

/** Tests whether the stranger at the path of a field's object stands for that object. */
function hasSuccessor(
  old: Old,
  strangers: readonly Stranger[],
  before: ReadonlyMap<string, Value[]>,
): (field: Hidden) => boolean {
  const byPath = new Map(strangers.filter(({ isMoved }) => !isMoved).map((one) => [lossyText(one.path), one]));
  let twins: Map<string, number[]> | undefined;
  return (field) => {
    const stranger = byPath.get(lossyText(field.path.slice(0, -1)));
    if (stranger === undefined) return false;
    if (isEqual(stranger.json, field.owner)) {
      twins ??= indexesOf(old.objects.map(sortedText));
      if (twins.get(sortedText(field.owner))?.length === 1) return true;
    }
    // An index does not identify an element.
    if (hasIndex(field.path)) return false;
    const now = valuesIn([stranger], new Set([field.name]));
    const kept = [...leavesByKey([field])].filter(([key]) => now.has(key));
    // A literal may have got a fallback from another object that shows it.
    const isOwn = (key: string): boolean => before.get(key)?.[0]?.holder === before.get(key)?.at(-1)?.holder;
    return kept.length > 0 && kept.every(([key, leaves]) => isOwn(key) || leaves.every(isRespelled));
  };
}

function hasIndex(path: Path): boolean {
  return path.some((name) => typeof name === "number");
}

function pathsOf(fields: readonly Hidden[]): Set<string> {
  return new Set(fields.map(({ path }) => lossyText(path)));
}

/** Groups the fields with these names, and their elements, by their name and value. */
function valuesIn(holders: readonly Stranger[], names: ReadonlySet<string>): Map<string, Value[]> {
  const found = new Map<string, Value[]>();
  for (const holder of holders) {
    for (const name of Object.keys(holder.json).filter((one) => names.has(one))) {
      const place = [...holder.path, name];
      const note = (shown: unknown, to: Path): void => {
        addTo(found, lossyText([name, shown]), { holder, place, to, shown });
        if (Array.isArray(shown)) for (const [at, one] of shown.entries()) note(one, [...to, at]);
      };
      note(holder.json[name], place);
    }
  }
  return found;
}

/** Groups the replaced leaves of these fields as `valuesIn` does. */
function leavesByKey(fields: readonly Hidden[]): Map<string, Hidden[]> {
  const found = new Map<string, Hidden[]>();
  const note = (field: Hidden): void => {
    const { name, shown, stored } = field;
    if (Array.isArray(stored)) for (const at of stored.keys()) note(elementOf(field, at));
    else if (shown !== (stored instanceof JsonText ? Number(stored.text) : stored)) {
      addTo(found, lossyText([name, shown]), field);
    }
  };
  for (const field of fields) note(field);
  return found;
}

export function elementOf(list: Hidden, at: number): Hidden {
  const [read, shown, stored] = [list.read, list.shown, list.stored].map((all) => fieldOf(all, at));
  return { ...list, path: [...list.path, at], read, shown, stored };
}

/**
 * Whether the shown leaf is the stored one in another spelling. It then identifies the stored one, whereas a fallback
 * stands for any value, and a new object often has it too.
 */
function isRespelled({ read, shown, stored }: Hidden): boolean {
  const text = stored instanceof JsonText ? stored.text : String(stored);
  if (read instanceof Date) return read.getTime() === (typeof stored === "number" ? stored : Date.parse(text));
  if (typeof shown === "number") return text.trim() !== "" && shown === Number(text);
  return text.trim().toLowerCase() === String(shown).trim().toLowerCase();
}

/**
 * Returns the former index of each element of a changed list, or -1 if it is new. If that is not certain, and would
 * change what is stored, it calls `refuse` with the index of an old element.
 */
export function originsOf(
  shown: readonly unknown[],
  stored: readonly unknown[],
  made: readonly unknown[],
  refuse: (at: number) => never,
): number[] {
  const [before, after] = [shown.map(lossyText), made.map(lossyText)];
  const [sources, targets] = [indexesOf(before), indexesOf(after)];
  const hasNewRow = after.some((text, at) => Array.isArray(made[at]) && !sources.has(text));
  const pairs = certainPairs(before, after);
  const origins = after.map(() => -1);
  for (const [text, from] of sources) {
    const to = targets.get(text) ?? [];
    const first = from.find((at) => exactText(stored[at]) !== text);
    if (first === undefined) continue;
    // A new inner list may be a changed copy of this one.
    if (hasNewRow && to.length < from.length && Array.isArray(stored[first])) refuse(first);
    const isAlike = to.length <= from.length && new Set(from.map((at) => exactText(stored[at]))).size === 1;
    for (const at of to) origins[at] = isAlike ? first : (pairs.get(at) ?? -1);
    if (to.filter((at) => origins[at] !== -1).length < Math.min(from.length, to.length)) refuse(first);
  }
  return origins;
}

function indexesOf(texts: readonly string[]): Map<string, number[]> {
  const found = new Map<string, number[]>();
  for (const [at, text] of texts.entries()) addTo(found, text, at);
  return found;
}

/** If elements were only added or only removed, maps each new index that has just one possible old index to that one. */
function certainPairs(before: readonly string[], after: readonly string[]): Map<number, number> {
  const hasGrown = after.length > before.length;
  const [short, long] = hasGrown ? [before, after] : [after, before];
  const earliest: number[] = [];
  for (const [at, text] of long.entries()) if (text === short[earliest.length]) earliest.push(at);
  const pairs = new Map<number, number>();
  if (earliest.length < short.length) return pairs;
  for (let [at, next] = [long.length - 1, short.length - 1]; next >= 0; at -= 1) {
    if (long[at] !== short[next]) continue;
    if (earliest[next] === at) pairs.set(hasGrown ? at : next, hasGrown ? next : at);
    next -= 1;
  }
  return pairs;
}
