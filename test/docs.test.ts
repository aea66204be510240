/** Compares the names in the documentation with those in the source. */

import { expect, test } from "vitest";
import { readTree } from "./support/source-tree.ts";

const tree = readTree();
const textOf = (wanted: string): string => tree.find(({ path }) => path === wanted)?.text ?? "";
const sources = tree.filter(({ path }) => path.startsWith("src/"));

test("docs/configuration.md has exactly the settings that the source names", () => {
  const settingsIn = (text: string): string[] => text.match(/\b(?:RAFT_[A-Z][A-Z_]*|API_TOKEN)\b/g) ?? [];
  const inSource = new Set(sources.flatMap(({ text }) => settingsIn(text)));
  expect(inSource).toContain("RAFT_MEMBERS");
  expect(new Set(settingsIn(textOf("docs/configuration.md")))).toEqual(inSource);
});
