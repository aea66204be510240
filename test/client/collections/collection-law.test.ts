/** Tests the law of a collection's update: it stores what the same change would give on the stored JSON, or it refuses. */

import { isDeepStrictEqual } from "node:util";
import { type } from "arktype";
import * as fc from "fast-check";
import * as v from "valibot";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { KeySchema, type StandardSchema } from "../../../src/client/collections/collection-schema.ts";
import { updatedJson } from "../../../src/client/collections/collection-update.ts";
import { hasCode } from "../../../src/client/base/errors.ts";
import { draftOf, valueText } from "../../../src/client/transactions/drafts.ts";
import { isLong } from "../../harness/extent.ts";

/* oxlint-disable typescript/no-explicit-any, typescript/no-unsafe-argument, typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return -- The changes edit values of many schemas, and their stored JSON. */
/* oxlint-disable vitest/expect-expect -- The properties assert in `expectLaw`. */
type Any = any;

/** In these tests, text such as `#1.10` stands for a stored number with exactly these digits. */
async function updated(schema: StandardSchema, stored: unknown, change: (value: Any) => unknown) {
  const key = Uint8Array.of(107);
  const { entry } = draftOf(key, JSON.stringify(stored).replaceAll(/"#(.+?)"/g, "$1"), {});
  const text = valueText(key, await updatedJson(new KeySchema(schema, "k"), entry, change));
  const json = JSON.parse(text, (_, value, { source }: Any = {}) =>
    typeof value === "number" && String(value) !== source ? `#${source}` : value,
  );
  return { json };
}

const withTotal = <One extends { count: number }>(one: One) => ({ ...one, total: 2 * one.count });
const byName = (list: Any[]): Any[] => list.toSorted((one, other) => one.name.trim().localeCompare(other.name.trim()));

const zodCard = z.object({
  id: z.number().optional(),
  name: z.string().trim(),
  count: z.number(),
  color: z.enum(["red", "green", "gray"]).catch("red"),
  price: z.number(),
  box: z.object({ size: z.number() }).optional(),
});
const valibotCard = v.object({
  id: v.optional(v.number()),
  name: v.pipe(v.string(), v.trim()),
  count: v.number(),
  color: v.fallback(v.picklist(["red", "green", "gray"]), "red"),
  price: v.number(),
  box: v.optional(v.object({ size: v.number() })),
});
const arkCard = type({
  "+": "delete",
  "id?": "number",
  name: "string.trim",
  count: "number",
  color: type("string").pipe((color) => (color === "blue" ? "red" : color)),
  price: "number",
  "box?": { "+": "delete", size: "number" },
});
const boardOf = (list: z.ZodType) => z.object({ open: list, done: list });

/** The third member does to a stored list what the schema is meant to do at each write. */
const schemas: [string, StandardSchema, ((list: Any[]) => Any[])?][] = [
  ["Zod", boardOf(z.array(zodCard))],
  ["Valibot", v.object({ open: v.array(valibotCard), done: v.array(valibotCard) })],
  ["ArkType", type({ "+": "delete", open: arkCard.array(), done: arkCard.array() })],
  ["a computed field", boardOf(z.array(zodCard.transform(withTotal))), (list) => list.map(withTotal)],
  ["a schema that sorts", boardOf(z.array(zodCard).transform(byName)), byName],
];

const cards = fc.array(
  fc.record(
    {
      name: fc.constantFrom("a", " a", "b"),
      count: fc.nat(2),
      color: fc.constantFrom("red", "green", "blue"),
      price: fc.constantFrom<unknown>(1, "#1.10", "#1234567890123456789"),
      box: fc.record({ size: fc.nat(1), hidden: fc.nat() }),
      hidden: fc.nat(),
    },
    { requiredKeys: ["name", "count", "color", "price"] },
  ),
  { maxLength: 4 },
);

/** `fresh` is a card whose values no stored card has. */
type Change = (board: Any, at: number, fresh: Any) => Any;
const inOpen =
  (change: Change): Change =>
  (board, at, fresh) => ({ ...board, open: change(board.open, at, fresh) });
const inCard = (change: (card: Any, fresh: Any) => Any): Change =>
  inOpen((list, at, fresh) => list.map((card: Any, index: number) => (index === at ? change(card, fresh) : card)));
const moving =
  (change: (card: Any) => Any): Change =>
  (board, at) => ({ ...board, done: [...board.done, ...board.open.splice(at, 1).map(change)] });
const counted = (card: Any) => ({ ...card, count: card.count + 1 });

const withoutCopies = {
  assign: inCard((card, { name }) => Object.assign(card, { name })),
  remove: inOpen((list, at) => list.toSpliced(at, 1)),
  reverse: inOpen((list) => list.toReversed()),
  insert: inOpen((list, at, fresh) => list.toSpliced(at, 0, fresh)),
  replace: inCard((_, fresh) => fresh),
  move: moving((card) => card),
  swapLists: (board: Any) => ({ ...board, open: board.done, done: board.open }),
};
const keepingNames = {
  sort: inOpen((list) => list.toSorted((one: Any, other: Any) => one.count - other.count)),
  filter: inOpen((list, at) => list.filter(({ count }: Any) => count !== at)),
  spread: inCard(counted),
  spreadAll: inOpen((list) => list.map(counted)),
  spreadBox: inCard((card) => ("box" in card ? { ...card, box: { ...card.box, size: card.box.size + 1 } } : card)),
  moveCopy: moving(counted),
  clone: (board: Any) => structuredClone(board),
  cloneCard: inCard((card) => JSON.parse(JSON.stringify(card))),
};
const rename = inCard((card, { name }) => ({ ...card, name }));
const renameAll = inOpen((list) => list.map((card: Any) => ({ ...card, name: `${card.name.trim()}!` })));
const moveGaining = moving((card) => ({ ...card, box: card.box ?? { size: 9 } }));
/** A copy that loses a field, gains one, and changes a third. */
const moveCompleting = moving((card) => {
  const { box: _, ...rest } = counted(card);
  return { ...rest, doneAt: 1 };
});
const replaceBySimilar = inCard((_, fresh) => ({ ...fresh, count: 1, color: "red", price: 1, box: { size: 1 } }));
const everyChange = { ...withoutCopies, ...keepingNames, rename };

const { moveCopy: _moved, ...inPlace } = keepingNames;
const spreads = { ...inPlace, remove: withoutCopies.remove, reverse: withoutCopies.reverse, rename, renameAll };

const pinning =
  (copy: (card: Any) => Any): Change =>
  (board, at) => ({ ...board, pinned: board.open.splice(at, 1).map(copy)[0] ?? null });
const throughFields = {
  pin: pinning((card) => card),
  pinCopy: pinning(counted),
  unpin: (board: Any) =>
    board.pinned === null ? board : { ...board, done: [...board.done, counted(board.pinned)], pinned: null },
  publish: (board: Any) => ({ ...board, pinned: null, live: board.pinned === null ? null : counted(board.pinned) }),
};
const renumbered = (list: Any[]) => list.map((card, id) => ({ ...card, id }));
const renumbering = {
  remove: inOpen((list, at) => renumbered(list.toSpliced(at, 1))),
  reverse: inOpen((list) => renumbered(list.toReversed())),
  reuseId: inCard(({ id }, fresh) => ({ ...fresh, id })),
};
const copyField = (board: Any) => ({ ...board, live: board.pinned === null ? null : { ...board.pinned } });
const intoEmptyField =
  (copy: (board: Any, at: number) => Any): Change =>
  (board, at) => ({ ...board, draft: copy(board, at) ?? null });
const copiesIntoEmptyField = {
  spreadField: intoEmptyField(({ pinned }) => (pinned === null ? null : { ...pinned })),
  cloneField: intoEmptyField(({ pinned }) => structuredClone(pinned)),
  spreadElement: intoEmptyField(({ open }, at) => (at < open.length ? { ...open[at] } : null)),
};
const literalOfSibling = ({ pinned, ...board }: Any) => {
  const { name, count, color, price } = pinned ?? {};
  // A function sees the schema's output: a trimmed name, and the fallback of an unknown colour. A new object gets those values.
  const seen = { color: color === "blue" ? "red" : color, price };
  return { ...board, pinned, live: pinned === null ? null : { name: name.trim(), count, ...seen } };
};
const orderOfCard: Change = (board, at) => ({
  ...board,
  orders: [...board.orders, ...board.open.splice(at, 1).map(({ id }: Any) => ({ id, cents: 100 }))],
});
const quoteOfCard: Change = (board, at) => ({
  ...board,
  orders: board.open.slice(at, at + 1).map(({ id, count }: Any) => ({ id, name: "quote", count, cents: 100 })),
});
const afterReading =
  (change: Change): Change =>
  (board, ...rest) => {
    JSON.stringify(board);
    return change(board, ...rest);
  };

interface Law {
  readonly changes: Record<string, Change>;
  /** Whether the update must succeed even if the schema hides data. */
  readonly isCertain?: boolean;
  readonly hasFields?: boolean;
}

/** A card of which no schema hides anything. Its numbers still have their digits. */
const visible = ({ hidden: _hidden, box, ...card }: Any) => ({
  ...card,
  name: card.name.trim(),
  color: card.color.replace("blue", "red"),
  ...(box !== undefined && { box: { size: box.size } }),
});

/** The oracle is the same function, applied to the stored JSON. */
async function expectLaw(law: Law, schema: StandardSchema, settle = (list: Any[]) => list): Promise<void> {
  const steps = fc.array(fc.tuple(fc.constantFrom(...Object.keys(law.changes)), fc.nat(2)), {
    minLength: 1,
    maxLength: 3,
  });
  const settled = (board: Any) => ({ ...board, open: settle(board.open), done: settle(board.done) });
  let keptHidden = 0;
  const property = fc.property(cards, cards, steps, fc.boolean(), async (open, done, chosen, hasIds) => {
    const numbered = (card: Any, id: number) => ({
      ...((hasIds || law.hasFields) && { id }),
      ...card,
      name: card.name + id,
    });
    const change = (first: Any) =>
      chosen.reduce((board, [name, at], count) => {
        return law.changes[name]?.(board, at, numbered({ name: "aa", count: 20, color: "gray", price: 7 }, 10 + count));
      }, first);
    for (const hides of [true, false]) {
      const all = [...open, ...done].map((card, id) => numbered(hides ? card : visible(card), id));
      const stored = settled({
        open: all.slice(0, open.length),
        done: all.slice(open.length),
        ...(hides && { hidden: "#1e3" }),
      });
      if (law.hasFields) {
        Object.assign(stored, { pinned: stored.done.pop() ?? null, live: stored.done.pop() ?? null, orders: [] });
      }
      const result = await updated(schema, stored, change).catch((error: unknown) => {
        if (!hides || law.isCertain || !hasCode(error, "hidden_data")) throw error;
      });
      if (result === undefined) continue;
      expect(result.json).toEqual(settled(change(structuredClone(stored))));
      if (hides) keptHidden += 1;
    }
  });
  await fc.assert(property, { seed: 1, numRuns: isLong ? 1000 : 60 });
  // An update that always refused would keep the law too.
  expect(keptHidden).toBeGreaterThan(15);
}

const { replace: _replace, insert, remove: _remove, ...moves } = withoutCopies;
const { clone, cloneCard: _clone, filter: _filter, ...copies } = keepingNames;
const { reuseId: _reuse, ...renumber } = renumbering;
const anyChange = { ...everyChange, moveGaining, renameAll, replaceBySimilar, reading: afterReading(replaceBySimilar) };

describe.each(schemas.map(([name, schema, settle]) => ({ name, schema, settle })))(
  "with $name",
  ({ name, schema, settle }) => {
    const isCertain = name !== "a schema that sorts";
    test.each<[string, Law]>([
      ["spreads, moves and new elements", { changes: { ...moves, ...copies, insert, rename, renameAll }, isCertain }],
      ["removals", { changes: { ...moves, remove: withoutCopies.remove, filter: keepingNames.filter }, isCertain }],
      ["any changes, unless it refuses", { changes: { ...anyChange, ...renumber } }],
    ])("an update equals the change of the stored JSON for %s", (_, law) => expectLaw(law, schema, settle));
  },
);

test.each<[string, Law["changes"]]>([
  ["moves through named fields", { ...spreads, ...throughFields, moveCompleting, copyField }],
  ["copies into an empty field", copiesIntoEmptyField],
  ["renumbered and reused ids", renumbering],
  ["literals of other kinds", { literalOfSibling, orderOfCard, quoteOfCard, clone }],
])("with nullable fields, an update equals the change of the stored JSON for %s, unless it refuses", (_, changes) =>
  expectLaw(
    { changes, hasFields: true },
    boardOf(z.array(zodCard.extend({ doneAt: z.number().optional() }))).extend({
      pinned: zodCard.nullable(),
      live: zodCard.nullable(),
      draft: zodCard.nullish(),
      orders: z.array(
        z.object({ id: z.number(), name: z.string().optional(), count: z.number().optional(), cents: z.number() }),
      ),
    }),
  ),
);

test("an update may remove an object with hidden data, and add one of another kind", () => {
  const logEntry = z.object({ id: z.number(), name: z.string().optional(), event: z.string() });
  const schema = z.object({ open: z.array(zodCard), log: z.array(logEntry), last: logEntry.optional() });
  const entries = fc.record(
    { id: fc.constant(99), name: fc.constant("log"), event: fc.string() },
    { requiredKeys: ["id", "event"] },
  );
  return fc.assert(
    fc.property(cards, fc.nat(2), entries, fc.boolean(), async (open, at, entry, isListed) => {
      const stored = { open: open.map((card, id) => ({ ...card, id, name: "a", color: "red", price: 1 })), log: [] };
      const change = (old: Any) => ({
        ...old,
        open: old.open.toSpliced(at, 1),
        ...(isListed ? { log: [entry] } : { last: entry }),
      });
      expect((await updated(schema, stored, change)).json).toEqual(change(stored));
    }),
    { seed: 1, numRuns: isLong ? 1000 : 60 },
  );
});

test("an update equals the change of the stored JSON for numbers that parse alike", () => {
  const number = fc.constantFrom<unknown>(1, "#1.0", "#1e0", "#9007199254740993", 9007199254740992, "#-0");
  const changes: Change[] = [
    (rows) => rows.toReversed(),
    (rows, at) => rows.toSpliced(at, 1),
    (rows) => rows.map(counted),
    (rows, at) => [...rows, ...rows.slice(at, at + 1).map(counted)],
  ];
  const schema = z.array(z.looseObject({ count: z.number() }));
  const rows = fc.array(fc.record({ count: fc.constant(5), one: number, all: fc.array(number, { maxLength: 2 }) }));
  return fc.assert(
    fc.property(rows, fc.constantFrom(...changes), fc.nat(2), async (stored, change, at) => {
      const { json } = await updated(schema, stored, (value) => change(value, at, null));
      expect(json).toEqual(change(structuredClone(stored), at, null));
    }),
    { seed: 1, numRuns: isLong ? 1000 : 100 },
  );
});

/** Each has stored leaves that read differently from each other, and a new leaf. */
const replacing: [string, z.ZodType, unknown[], unknown][] = [
  ["lower case", z.string().trim().toLowerCase(), ["Red", " green", "blue", "GRAY "], "new"],
  ["dates", z.coerce.date(), ["2026-01-01", "2026-01-02T00:00:00Z", new Date(5).toJSON()], new Date(0).toJSON()],
  ["coerced numbers", z.coerce.number(), ["1", "2.50", 3, "#4.0"], 9],
  ["fallbacks", z.enum(["free", "pro", "max", "new"]).catch("free"), ["team", "pro", "max"], "new"],
];
const listChanges: Change[] = [
  (list, at, fresh) => list.toSpliced(at, 0, fresh),
  (list, at, fresh) => list.toSpliced(at, 1, fresh),
  (list, at) => list.toSpliced(at, 1),
  (list) => list.toReversed(),
  () => [],
];
const leafChanges: Change[] = [
  ...listChanges.flatMap((change): Change[] => [
    (old, at, fresh) => ({ ...old, list: change(old.list, at, fresh) }),
    (old, at, fresh) => ({ ...old, box: { leaf: old.box.leaf, list: change(old.box.list, at, fresh) } }),
  ]),
  (old, _, fresh) => ({ ...old, box: { leaf: fresh, list: [] } }),
  (old, _, fresh) => ({ ...old, rows: old.rows.map(() => ({ cell: fresh, count: 1 })) }),
];
const rebuilding = listChanges.slice(2).map((change): Change => (old, at) => ({
  ...old,
  rows: change(old.rows, at, null).map(({ cell, count }: Any, index: number) => ({ cell, count: count + index })),
}));

test.each(replacing)("with %s, an update equals the change of the stored JSON", (name, leaf, leaves, fresh) => {
  const schema = z.object({
    list: z.array(leaf),
    box: z.object({ leaf, list: z.array(leaf) }),
    rows: z.array(z.object({ cell: leaf, count: z.number() })),
  });
  const some = fc.shuffledSubarray(leaves);
  const rows = some.map((all) => all.map((cell) => ({ cell, count: 0 })));
  // A fallback in a rebuilt object does not tell from which object it comes.
  const isFallback = name === "fallbacks";
  const boxes = fc.record({ leaf: fc.constantFrom(...leaves), list: some });
  const values = fc
    .record({ list: some, box: boxes, rows })
    .filter(({ list, box }) => !isFallback || !list.includes("team") || !box.list.includes("team"));
  const steps = fc.array(fc.tuple(fc.constantFrom(...leafChanges, ...(isFallback ? [] : rebuilding)), fc.nat(4)), {
    minLength: 1,
    maxLength: 3,
  });
  return fc.assert(
    fc.property(values, steps, async (stored, chosen) => {
      const change = (first: Any) => chosen.reduce((value, [step, at]) => step(value, at, fresh), first);
      expect((await updated(schema, stored, change)).json).toEqual(change(stored));
    }),
    { seed: 1, numRuns: isLong ? 2000 : 150 },
  );
});

test("an update equals the change of the stored JSON for leaves that read alike, unless it refuses", async () => {
  const schema = z.array(z.enum(["free", "pro", "max"]).catch("free"));
  const lists = fc.array(fc.constantFrom("team", "gold", "free", "pro", "max"), { maxLength: 5 });
  // No list shows whether a leaf was replaced by one that reads alike, or has traded places with it.
  const changes = fc.constantFrom(...listChanges.filter((_, kind) => kind !== 1 && kind !== 3));
  let kept = 0;
  await fc.assert(
    fc.property(lists, changes, fc.nat(5), fc.constantFrom("free", "pro"), async (stored, change, at, fresh) => {
      const result = await updated(schema, stored, (list) => change(list, at, fresh)).catch((error: unknown) => {
        if (!hasCode(error, "hidden_data")) throw error;
      });
      if (result === undefined) return;
      expect(result.json).toEqual(change(stored, at, fresh));
      kept += 1;
    }),
    { seed: 1, numRuns: 300 },
  );
  expect(kept).toBeGreaterThan(240);
});

const item = z.object({ sku: z.string(), count: z.number() });
const items = z.array(item);
const [tea, jam] = [
  { sku: "tea", count: 0, note: 1 },
  { sku: "jam", count: 1, note: 2 },
];
const plans = z.array(z.enum(["free", "pro"]).catch("free"));
const [long, nextLong] = ["#1234567890123456789", "#1234567890123456790"];
const node: z.ZodType = z.object({ sku: z.string(), count: z.number(), inner: z.lazy(() => node).optional() });
class Item {
  sku = "x";
  count = 1;
}
type Case = [string, StandardSchema, unknown, (value: Any) => unknown];

test.each<Case>([
  ["copies a frozen element", items, [tea], (all) => all.map(Object.freeze).map(counted)],
  ["copies an element after an assignment", items, [tea], ([one]) => [{ ...Object.assign(one, { count: 5 }) }]],
  ["swaps elements that read alike", items, [tea, { ...tea, note: 2 }], (all) => all.toReversed()],
  ["copies one of two elements that read alike", items, [tea, { ...tea, note: 2 }], ([, one]) => [{ ...one }]],
  ["assigns an element to an instance", items, [tea], ([one]) => [Object.assign(new Item(), one, { count: 5 })]],
  ["merges two elements", items, [{ ...tea, more: 1 }, jam], ([one, other]) => [{ ...one, ...other }]],
  [
    "spreads the cells of nested arrays",
    z.array(items),
    [[tea], [jam]],
    (all) => all.map((row: Any) => row.map(counted)),
  ],
  ["moves a changed copy to another key", z.record(z.string(), item), { a: tea }, ({ a }) => ({ b: counted(a) })],
  ["puts a copy beside its original", items, [tea], ([one]) => [one, counted(one)]],
  [
    "swaps copies of two fields",
    boardOf(item),
    { open: tea, done: jam },
    ({ open, done }) => ({ open: { ...done }, done: { ...open } }),
  ],
  [
    "changes a field of a clone of the whole value",
    item.extend({ items }),
    { ...tea, items: [jam] },
    (old) => counted(structuredClone(old)),
  ],
  ["replaces the whole value with an object within it", node, { ...tea, inner: jam }, ({ inner }) => inner],
  [
    "compares equal elements",
    items,
    [tea, tea, { ...tea, note: 2 }],
    (all) => all.filter((one: Any) => isDeepStrictEqual(one, all[0])),
  ],
  ["adds to a list with several fallbacks", plans, ["team", "free", "gold"], (all) => [...all, "pro"]],
  [
    "adds a row to nested lists with fallbacks",
    z.array(plans),
    [["team"], ["pro"]],
    (all) => [["free", "pro"], ...all],
  ],
  [
    "rebuilds elements with lists in lower case",
    z.array(z.object({ tags: z.array(z.string().toLowerCase()) })),
    [{ tags: ["Red", "a"] }, { tags: ["B", "Red"] }],
    (all) => all.map(({ tags }: Any) => ({ tags: [...tags, "c"] })),
  ],
  [
    "changes a clone of a list with replaced leaves",
    z.array(z.object({ name: z.string().trim(), plan: plans.element })),
    [
      { name: " a", plan: "pro" },
      { name: " b", plan: "team" },
      { name: " c", plan: "pro" },
    ],
    (all) => structuredClone(all).with(0, { name: "d", plan: "pro" }),
  ],
  [
    "moves the whole value into a literal with another trimmed text",
    z.object({ name: z.string().trim(), former: z.object({ name: z.string().trim() }).optional() }),
    { name: " a" },
    (former) => ({ name: "b", former }),
  ],
  ["reverses long numbers", z.array(z.number()), ["#9007199254740993", "#-0", "#1E2"], (all) => all.toReversed()],
  ["adds to a list of long numbers", z.array(z.number()), [long, "#0.1234567890123456789012"], (all) => [1, ...all]],
  ["copies a long number to another field", z.any(), { id: long }, ({ id }) => ({ parent: id })],
  ["rebuilds an object with digits", items, [{ sku: "a", count: "#1.10" }], ([{ count }]) => [{ sku: "b", count }]],
  ["sets a count that equals a price", z.any(), { price: "#1.0", count: 0 }, counted],
  [
    "passes text that resembles numbers",
    items,
    [{ ...tea, '1.0"': '\\" 1.0', far: "#1e999" }],
    (all) => all.map(counted),
  ],
  [
    "passes fields named __proto__",
    items,
    JSON.parse('[{"sku":"a","count":0,"__proto__":{"a":"#1.0"}}]'),
    (all) => all.map(counted),
  ],
])("an update that %s keeps the hidden data", async (_, schema, stored, change) => {
  expect((await updated(schema, stored, change)).json).toEqual(change(structuredClone(stored)));
});

test.each<[...Case, field: string]>([
  ["changes a clone of an element", items, [tea], (all) => structuredClone(all).map(counted), "[0].note"],
  ["replaces an element with an instance", items, [tea], () => [new Item()], "[0].note"],
  [
    "moves an element into a set",
    z.object({ open: items, done: items.transform((all) => new Set(all)) }),
    { open: [tea], done: [] },
    ({ open }) => ({ open: [], done: new Set(open) }),
    "open[0].note",
  ],
  [
    "moves a clone to another list, and changes all its values",
    boardOf(items),
    { open: [tea], done: [] },
    ({ open }) => ({ open: [], done: [{ ...structuredClone(open[0]), sku: "x", count: 5 }] }),
    "open[0].note",
  ],
  [
    "moves a clone to another list, and keeps one of its values",
    z.object({ open: items, done: z.array(z.object({ sku: z.string(), at: z.number() })) }),
    { open: [tea], done: [] },
    ({ open }) => ({ open: [], done: [{ ...structuredClone(open[0]), at: 5 }] }),
    "open[0].note",
  ],
  ["puts a clone beside its original", items, [tea], ([one]) => [one, structuredClone(one)], "[0].note"],
  [
    "clones one of two equal elements, and repeats the other",
    items,
    [tea, tea],
    ([one, other]) => [one, one, counted(structuredClone(other))],
    "[1].note",
  ],
  [
    "fills a clone of an object that reads as empty",
    z.array(item.partial()),
    [{ note: 1 }],
    () => [{ count: 1 }],
    "[0].note",
  ],
  ["moves the whole value into a literal", node, tea, (old) => ({ sku: "x", count: 1, inner: old }), "note"],
  [
    "moves a field, and puts an equal literal in its place",
    boardOf(item.nullable()),
    { open: tea, done: null },
    ({ open }) => ({ open: { sku: "tea", count: 0 }, done: open }),
    "open.note",
  ],
  [
    "changes a list that the schema filters",
    items.transform((all) => all.filter(({ count }) => count > 0)),
    [tea, jam],
    (all) => all.map(counted),
    "",
  ],
  [
    "changes a list that the schema sorts",
    items.transform((all) => all.toSorted((one, other) => one.count - other.count)),
    [tea, jam],
    (all) => all.toReversed(),
    "[1].note",
  ],
  ["computes with a rounded number", z.any(), { id: long }, ({ id }) => ({ id: id + 1000 }), "id"],
  [
    "removes one of two numbers that are rounded alike",
    z.any(),
    { ids: [long, nextLong] },
    ({ ids }) => ({ ids: ids.slice(1) }),
    "ids[0]",
  ],
  [
    "adds to a bigint of a rounded number",
    z.object({ id: z.coerce.bigint() }),
    { id: long },
    ({ id }) => ({ id: id + 1n }),
    "id",
  ],
])("an update that %s is refused, and names the field", async (_, schema, stored, change, field) => {
  await expect(updated(schema, stored, change)).rejects.toMatchObject({
    code: "hidden_data",
    message: expect.stringMatching(/looseObject|as strings/),
    facts: { key: "k", field },
  });
});

const members = z.array(z.object({ name: z.string().toLowerCase(), plan: plans.element }));
const rebuilt = (all: Any[]) => all.map(({ name, plan }) => ({ name, plan }));
const upgraded = (all: Any[]) => all.map(({ name }) => ({ name, plan: "free" }));
const renamed = (all: Any[]) => all.map(({ plan }) => ({ name: "b", plan }));
const ada = { name: "Ada", plan: "pro" };

test.each<[...Case, field: string, remedy: string]>([
  ["removes one of two fallbacks", plans, ["team", "gold"], (all) => all.slice(1), "[0]", "all of them"],
  ["reorders two fallbacks", plans, ["team", "gold", "pro"], (all) => all.toReversed(), "[0]", "all of them"],
  ["changes a row with a fallback", z.array(plans), [["team"]], ([row]) => [[...row, "pro"]], "[0]", "all of them"],
  ["rebuilds an element with a fallback", members, [{ name: "a", plan: "team" }], renamed, "[0].plan", "spread"],
  ["rebuilds elements that read alike", members, [ada, { ...ada, name: "ADA" }], upgraded, "[0].name", "spread"],
  ["puts a literal beside its original", members, [ada], (all) => [...all, ...rebuilt(all)], "[0].name", "spread"],
])("an update that %s is refused, and advises no loose schema", async (_, schema, stored, change, field, remedy) => {
  const refusal: Any = await updated(schema, stored, change).catch((error: unknown) => error);
  expect(refusal).toMatchObject({ code: "hidden_data", message: expect.stringContaining(remedy), facts: { field } });
  expect(refusal.message).not.toContain("loose");
});

test("if nothing is hidden, the function gets objects without symbols", async () => {
  const { json } = await updated(z.array(item.loose()), [{ ...tea, count: "#1.0", id: long }], (all) => {
    expect(Object.getOwnPropertySymbols(all[0])).toEqual([]);
    return structuredClone(all).map((one: Any) => ({ ...one, sku: "x" }));
  });
  expect(json).toEqual([{ ...tea, sku: "x", count: "#1.0", id: long }]);
});
