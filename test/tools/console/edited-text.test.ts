/** Tests the law of the console's editor: what the user did not edit stays byte for byte. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import { diffLines } from "../../../src/tools/console/data/diff.ts";
import { textToEdit, textToStore } from "../../../src/tools/console/data/edited-text.ts";
import { metadataIn, shownMetadata } from "../../../src/tools/console/data/properties.ts";

const mark = fc.constantFrom("", "\uFEFF");

/** What the user does to a line or a value. */
const fate = fc.constantFrom("keep", "keep", "keep", "change");

test("a text that was not edited is stored as it was", async () => {
  const unit = fc.constantFrom("\r", "\n", "\r\n", "\uFEFF", " ", "\t", "a", "1.10", '"', "[", "]", "{", "}", ",", "é");
  await fc.assert(
    fc.property(fc.oneof(fc.string({ unit }), fc.json()), (stored) => {
      expect(textToStore(textToEdit(stored), stored)).toBe(stored);
    }),
    { numRuns: 1000 },
  );
});

test("each line keeps its own end, and the text its byte order mark", async () => {
  const line = fc.record({
    end: fc.constantFrom("\n", "\r\n", "\r"),
    fate: fc.constantFrom("keep", "change", "delete", "add"),
  });
  await fc.assert(
    fc.property(mark, fc.array(line, { minLength: 1 }), fc.constantFrom("\n", "\r\n"), (start, lines, fixedEnd) => {
      // An unchanged line follows each edit, so that the model and the editor agree on what the edit was.
      const stored = lines.map(({ end }, at) => `old ${at}${end}fixed ${at}${fixedEnd}`).join("");
      const after = (endOf: (end: string) => string): string =>
        lines
          .map(({ end, fate: done }, at) => {
            const old = `old ${at}${endOf(end)}`;
            const added = `${old}added ${at}${endOf(lines[0]?.end ?? "")}`;
            const edited = { keep: old, change: `new ${at}${endOf(end)}`, delete: "", add: added }[done];
            return `${edited}fixed ${at}${endOf(fixedEnd)}`;
          })
          .join("");
      const typed = after(() => "\n");
      expect(textToStore(typed, start + stored)).toBe(start + after((end) => end));
    }),
  );
});

test("JSON of one line keeps its spaces, its digits and the order of its fields", async () => {
  const gap = fc.constantFrom("", " ", "  ", "\t");
  const value = fc.constantFrom("9007199254740993", "1.10", "1E5", "-0", String.raw`"\u00e9 \/"`, "[ ]", '{ "a" :1 }');
  const field = fc.record({ gaps: fc.tuple(gap, gap, gap, gap), value, fate });
  const end = fc.constantFrom("", "\n", " \r\n");
  await fc.assert(
    fc.property(mark, fc.array(field, { minLength: 1 }), end, (start, fields, last) => {
      const textWith = (word: string): string => {
        const members = fields.map(({ gaps: [a, b, c, d], ...own }, at) => {
          // A parser would sort these names.
          return `${a}"${100 - at}"${b}:${c}${own.fate === "keep" ? own.value : `"${word} ${at}"`}${d}`;
        });
        return `${start}{${members.join(",")}}${last}`;
      };
      const stored = textWith("old");
      expect(textToStore(textToEdit(stored).replaceAll("old", "new"), stored)).toBe(textWith("new"));
    }),
  );
});

test("fields that are added to JSON of one line are spaced like the others", async () => {
  const names = fc.subarray(Array.from("abcdefgh"), { minLength: 2 });
  const gap = fc.constantFrom("", " ");
  await fc.assert(
    fc.property(names, names, gap, gap, (before, after, inside, between) => {
      const textOf = (all: readonly string[]): string =>
        `{${inside}${all.map((name) => `"${name}":${between}"${name}!"`).join(`,${between}`)}${inside}}`;
      expect(textToStore(textToEdit(textOf(after)), textOf(before))).toBe(textOf(after));
    }),
  );
});

test("distant edits of a long text leave the ends of the lines between them", () => {
  const middle = Array.from({ length: 20_000 }, (_, at) => `${at}${at % 3 === 0 ? "\n" : "\r\n"}`).join("");
  expect(textToStore(`new\n${textToEdit(middle)}new`, middle)).toBe(`new\n${middle}new`);
});

test("an empty line after a carriage return stays a line", () => {
  expect(textToEdit(textToStore("a\nb\n\nc", "a\nb\rc"))).toBe("a\nb\n\nc");
});

test("JSON of several lines, and invalid JSON, are stored as they were typed", () => {
  expect(textToStore('{ "a": 2 }', '{\n\t"a": 1}')).toBe('{ "a": 2 }');
  expect(textToStore("{ 1 2", '{"a":1}')).toBe("{ 1 2");
});

test("metadata is stored as it was after it has been shown in a field", () => {
  const header = String.raw`{"2": 1.10,  "1": "\u00e4 \u00C4 \\u00e4 \u0041 \ud83d\ude00"}`;
  expect(shownMetadata(header)).toContain("ä");
  expect(metadataIn(shownMetadata(header))).toBe(header);
});

test("a difference has both texts, and as many unchanged lines as possible", async () => {
  const lines = fc.array(fc.constantFrom("a", "b", "c"), { minLength: 1, maxLength: 7 });
  const common = ([one, ...old]: readonly string[], fresh: readonly string[]): number => {
    if (one === undefined) return 0;
    const at = fresh.indexOf(one);
    return Math.max(common(old, fresh), at < 0 ? 0 : 1 + common(old, fresh.slice(at + 1)));
  };
  await fc.assert(
    fc.property(lines, lines, (old, fresh) => {
      const found = diffLines(old.join("\n"), fresh.join("\n"));
      const withSigns = (signs: string): string[] =>
        found.flatMap(({ sign, text }) => (signs.includes(sign) ? text : []));
      expect([withSigns(" -"), withSigns(" +"), withSigns(" ").length]).toEqual([old, fresh, common(old, fresh)]);
    }),
    { numRuns: 1000 },
  );
});
