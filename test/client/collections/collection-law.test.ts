/** Tests the law of a collection's update: it stores what the same change would give on the stored JSON, or else it warns. */

import { type } from "arktype";
import * as fc from "fast-check";
import * as v from "valibot";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { KeySchema, type StandardSchema } from "../../../src/client/collections/collection-schema.ts";
import { updatedJson } from "../../../src/client/collections/collection-update.ts";
import { draftOf, valueText } from "../../../src/client/transactions/drafts.ts";
import { isLong } from "../../support/extent.ts";

/* oxlint-disable typescript/no-explicit-any, typescript/no-unsafe-argument, typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return -- The changes edit values of many schemas, and their stored JSON. */
/* oxlint-disable vitest/expect-expect -- The properties assert in `expectLaw`. */
type Any = any;

/** In these tests, text such as `#1.10` stands for a stored number with exactly these digits. */
async function updated(schema: StandardSchema, stored: unknown, change: (value: Any) => unknown) {
  const key = Uint8Array.of(107);
  const { entry } = draftOf(key, JSON.stringify(stored).replaceAll(/"#(.+?)"/g, "$1"), {});
  const warnings: string[] = [];
  const text = valueText(
    key,
    await updatedJson(new KeySchema(schema, "k"), entry, change, (one) => void warnings.push(one)),
  );
  const json = JSON.parse(text, (_, value, { source }: Any = {}) =>
    typeof value === "number" && String(value) !== source ? `#${source}` : value,
  );
  return { json, warnings };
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
  // A function sees the schema's output: a trimmed name, the fallback of an unknown colour, and a rounded number. A new object gets those values.
  const seen = {
    color: color === "blue" ? "red" : color,
    price: typeof price === "string" ? Number(price.slice(1)) : price,
  };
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
  readonly maxSteps?: number;
  readonly hasIds?: boolean;
  readonly hasFields?: boolean;
  /** `silent`: it equals the change of the stored JSON without a warning. `equal`: it may warn. `either`: it equals it or warns. */
  readonly promise: "silent" | "equal" | "either";
}

async function expectLaw(law: Law, schema: StandardSchema, settle = (list: Any[]) => list): Promise<void> {
  const { changes, maxSteps = 4, hasIds = false, promise } = law;
  const step = fc.tuple(fc.constantFrom(...Object.keys(changes)), fc.nat(2));
  const numbered = (card: Any, id: number) => ({ ...(hasIds && { id }), ...card, name: card.name + id });
  const settled = (board: Any) => ({ ...board, open: settle(board.open), done: settle(board.done) });
  let compared = 0;
  const property = fc.asyncProperty(
    cards,
    cards,
    fc.array(step, { minLength: 1, maxLength: maxSteps }),
    async (open, done, steps) => {
      const all = [...open, ...done].map(numbered);
      const stored = settled({ open: all.slice(0, open.length), done: all.slice(open.length), hidden: "#1e3" });
      if (law.hasFields) for (const name of ["pinned", "live"]) stored[name] = stored.done.pop() ?? null;
      if (law.hasFields) stored.orders = [];
      const change = (first: Any) =>
        steps.reduce((board, [name, at], count) => {
          return changes[name]?.(board, at, numbered({ name: "aa", count: 20, color: "gray", price: 7 }, 10 + count));
        }, first);
      const { json, warnings } = await updated(schema, stored, change);
      if (promise === "either" && warnings.length > 0) return;
      expect(json).toEqual(settled(change(structuredClone(stored))));
      expect(promise === "silent" ? warnings : []).toEqual([]);
      compared += 1;
    },
  );
  await fc.assert(property, { seed: 1, numRuns: isLong ? 1000 : 60 });
  // An update that always warned would keep the law too.
  expect(compared).toBeGreaterThan(15);
}

describe.each(schemas.map(([name, schema, settle]) => ({ name, schema, settle })))(
  "with $name",
  ({ schema, settle }) => {
    test.each<[string, Law]>([
      ["any changes without copies", { changes: withoutCopies, promise: "silent" }],
      ["any spreads of elements with ids", { changes: spreads, hasIds: true, promise: "silent" }],
      [
        "any changes of elements with ids",
        { changes: { ...everyChange, moveGaining, replaceBySimilar }, hasIds: true, promise: "equal" },
      ],
      [
        "any one change of elements without ids",
        { changes: { ...everyChange, moveGaining, replaceBySimilar }, maxSteps: 1, promise: "equal" },
      ],
      [
        "any changes of elements without ids, unless it warns",
        { changes: everyChange, maxSteps: 3, promise: "either" },
      ],
    ])("an update equals the change of the stored JSON for %s", (_, law) => expectLaw(law, schema, settle));
  },
);

test.each<[string, Law]>([
  ["moves of objects with ids", { changes: { ...everyChange, ...throughFields }, hasIds: true, promise: "equal" }],
  [
    "a moved copy with an id that loses, gains and changes fields",
    { changes: { moveCompleting, afterReading: afterReading(moveCompleting) }, hasIds: true, promise: "equal" },
  ],
  [
    "an object of another kind that has the id and the count of one that stays",
    { changes: { quote: afterReading(quoteOfCard) }, hasIds: true, maxSteps: 1, promise: "equal" },
  ],
  ["a copy of a field with an id", { changes: { copyField }, hasIds: true, maxSteps: 1, promise: "equal" }],
  ["a copy without an id into an empty field", { changes: copiesIntoEmptyField, maxSteps: 1, promise: "equal" }],
  [
    "an id that an object of another kind has had",
    { changes: { orderOfCard, clone: keepingNames.clone }, hasIds: true, promise: "equal" },
  ],
  [
    "copies of fields and literals from a sibling, unless it warns",
    { changes: { ...withoutCopies, ...throughFields, copyField, literalOfSibling }, maxSteps: 2, promise: "either" },
  ],
  [
    "changes of texts after reading everything, unless it warns",
    {
      changes: { ...withoutCopies, replace: afterReading(replaceBySimilar), rename: afterReading(rename), renameAll },
      maxSteps: 2,
      promise: "either",
    },
  ],
])("with nullable fields, an update equals the change of the stored JSON for %s", (_, law) =>
  expectLaw(
    { ...law, hasFields: true },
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

test("an update that makes no copies equals the change of the stored JSON, although elements read as one fallback object", async () => {
  const { assign: _, ...changes } = withoutCopies;
  const card = zodCard.extend({ color: z.enum(["green", "gray"]) });
  await expectLaw(
    { changes, promise: "silent" },
    boardOf(z.array(card.catch({ name: "unknown", count: 0, color: "gray", price: 0 }))),
  );
});

test("an id that is renumbered or reused in its array takes its hidden data along, and no other", () =>
  fc.assert(
    fc.asyncProperty(cards, fc.constantFrom(...Object.values(renumbering)), fc.nat(2), async (all, change, at) => {
      const open = all.map((card, id) => ({ ...card, id }));
      const fresh = { name: "new", count: 1, color: "red", price: 1 };
      const { json } = await updated(schemas[0]![1], { open, done: [] }, (board) => change(board, at, fresh));
      for (const { id, hidden } of json.open) expect(hidden).toBe(open[id]?.hidden);
    }),
    { seed: 1, numRuns: 60 },
  ));

const item = z.object({ sku: z.string(), count: z.number() });
const items = z.array(item);
const [tea, jam] = [
  { sku: "tea", count: 0, note: 1 },
  { sku: "jam", count: 1, note: 2 },
];
const plans = z.array(z.enum(["free", "pro"]).catch("free"));
type Case = [string, StandardSchema, unknown, (value: Any) => unknown];

test.each<Case>([
  ["spreads the only element", items, [tea], (all) => all.map(counted)],
  ["copies a frozen element", items, [tea], (all) => all.map(Object.freeze).map(counted)],
  ["copies an element after an assignment", items, [tea], ([one]) => [{ ...Object.assign(one, { count: 5 }) }]],
  ["swaps elements that read alike", items, [tea, { ...tea, note: 2 }], (all) => all.toReversed()],
  ["copies one of two elements that read alike", items, [tea, { ...tea, note: 2 }], ([, one]) => [{ ...one }]],
  ["adds a similar element to a clone", items, [tea, jam], (all) => [...structuredClone(all), { sku: "x", count: 1 }]],
  [
    "spreads the cells of nested arrays",
    z.array(items),
    [[tea], [jam]],
    (all) => all.map((row: Any) => row.map(counted)),
  ],
  ["moves a changed copy to another key", z.record(z.string(), item), { a: tea }, ({ a }) => ({ b: counted(a) })],
  [
    "copies an element after deleting a field",
    z.array(item.partial()),
    [tea],
    ([one]) => [delete one.count && { ...one }],
  ],
  ["repeats an element by a copy", items, [tea, jam], (all) => [...all, { ...all[0] }]],
  [
    "reads every field in two loops, and replaces an element",
    items,
    [tea, jam],
    (all) => {
      const count = Math.max(...all.map((one: Any) => one.count));
      return [...all.filter(({ sku }: Any) => sku !== "jam"), { sku: "x", count }];
    },
  ],
  ["appends to fallbacks", plans, ["team", "free"], (all) => [...all, "free"]],
  ["reverses long numbers", z.array(z.number()), ["#9007199254740993", "#-0", "#1E2"], (all) => all.toReversed()],
  [
    "passes text that resembles numbers",
    items,
    [{ ...tea, '1.0"': '\\" 1.0', far: "#1e999" }],
    (all) => all.map(counted),
  ],
])("an update that %s keeps the hidden data", async (_, schema, stored, change) => {
  expect((await updated(schema, stored, change)).json).toEqual(change(structuredClone(stored)));
});

const remedies = [expect.stringMatching(/`id`.*loose schema/)];

test.each<Case>([
  ["changes every field of a copy", items, [tea, jam], ([one, other]) => [{ ...one, sku: "x", count: 9 }, other]],
  [
    "reorders and renumbers copies",
    items,
    [tea, jam],
    (all) => all.toReversed().map((one: Any, count: number) => ({ ...one, count })),
  ],
  [
    "filters by every field, and appends a new element",
    items,
    [jam, tea],
    (all) => [...all.filter(({ sku, count }: Any) => count >= 0 && sku !== "jam"), { sku: "x", count: 1 }],
  ],
  ["renames a copy of the only element", items, [tea], ([one]) => [{ ...one, sku: "x" }]],
  [
    "moves a copy with an id that gains a field and loses one",
    z.object({
      open: z.array(item.extend({ id: z.number() })),
      done: z.array(item.partial().extend({ id: z.number(), at: z.number() })),
    }),
    { open: [{ ...tea, id: 1 }], done: [] },
    ({ open: [one] }) => ({ open: [], done: [{ ...(delete one.count && one), at: 5 }] }),
  ],
  [
    "moves a changed copy with an id that gains a field",
    boardOf(z.array(item.extend({ id: z.number(), at: z.number().optional() }))),
    { open: [{ ...tea, id: 1 }], done: [] },
    ({ open }) => ({ open: [], done: open.map((one: Any) => ({ ...one, count: 9, at: 5 })) }),
  ],
  [
    "moves a copy that gains a field, and of which only the id stays",
    boardOf(z.array(item.extend({ id: z.number(), at: z.number().optional() }))),
    { open: [{ ...tea, id: 1 }], done: [] },
    ({ open }) => ({ open: [], done: open.map((one: Any) => ({ ...one, sku: "x", count: 9, at: 5 })) }),
  ],
  ["removes one of several fallbacks", plans, ["team", "pro", "gold"], (all) => all.slice(1)],
])("an update that %s keeps the hidden data, and warns of its guess", async (_, schema, stored, change) => {
  expect(await updated(schema, stored, change)).toEqual({ json: change(structuredClone(stored)), warnings: remedies });
});

test.each<Case>([
  ["removes one of two adjacent fallbacks", plans, ["team", "gold"], (all) => all.slice(1)],
  [
    "moves a fallback to another list",
    boardOf(plans),
    { open: ["team"], done: [] },
    ({ open }) => ({ open: [], done: [...open] }),
  ],
  [
    "searches by every field, and adds a similar element",
    items,
    [tea, jam],
    (all) => [...all.filter((one: Any) => one.sku !== "jam" || one.count !== 1), { sku: "x", count: 1 }],
  ],
  [
    "replaces a field by a changed copy of another",
    boardOf(item),
    { open: tea, done: jam },
    ({ done }) => ({ open: counted(done), done }),
  ],
  [
    "swaps copies of two fields of an element with an id",
    z.array(boardOf(item).extend({ id: z.number() })),
    [{ id: 1, open: tea, done: jam }],
    ([one]) => [{ ...one, open: { ...one.done }, done: { ...one.open } }],
  ],
  [
    "swaps the fields of two elements in a clone",
    z.array(z.object({ id: z.number(), item })),
    [
      { id: 1, item: tea },
      { id: 2, item: { ...jam, count: 7 } },
    ],
    (all) => structuredClone(all).map(({ id }: Any, at: number, copies: Any) => ({ id, item: copies[1 - at].item })),
  ],
  [
    "puts a copy with a further field beside its original",
    z.object({ open: item, done: item.extend({ at: z.number() }).nullable() }),
    { open: tea, done: null },
    ({ open }) => ({ open, done: { ...open, at: 5 } }),
  ],
  ["puts a copy beside its original", items, [tea], ([one]) => [one, counted(one)]],
  [
    "swaps copies of two fields",
    boardOf(item),
    { open: tea, done: jam },
    ({ open, done }) => ({ open: { ...done }, done: { ...open } }),
  ],
])("an update that %s warns, and names the remedies", async (_, schema, stored, change) => {
  expect((await updated(schema, stored, change)).warnings).toEqual(remedies);
});

test("an update that changes a list which the schema filters warns of the dropped elements", async () => {
  const schema = items.transform((all) => all.filter(({ count }) => count > 0));
  const { warnings } = await updated(schema, [tea, jam], (all) => all.map(counted));
  expect(warnings).toContainEqual(expect.stringMatching(/dropped what the schema leaves out.*`id`.*loose schema/));
});

test.each([
  ["a spread", ({ open }: Any) => ({ ...open })],
  ["a literal", ({ open }: Any) => ({ sku: open.sku, count: open.count })],
])("a field that gets %s of its sibling keeps its own hidden data, takes none, and warns", async (_, fill) => {
  const result = await updated(boardOf(item), { open: tea, done: jam }, (board) => ({ ...board, done: fill(board) }));
  expect(result).toEqual({ json: { open: tea, done: { ...tea, note: jam.note } }, warnings: remedies });
});

test("with a loose schema, the function gets plain fields, and no copy causes a warning", async () => {
  const result = await updated(z.array(item.loose()), [tea], ([one]) => {
    expect(Object.getOwnPropertyDescriptor(one, "sku")).toHaveProperty("value", "tea");
    return [one, counted(one)];
  });
  expect(result).toEqual({ json: [tea, counted(tea)], warnings: [] });
});
