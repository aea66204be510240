/** Replays the stories of the laboratory, with all rules and with each broken one. */

import { afterEach, describe, expect, test } from "vitest";
import { readStoryFiles } from "../../../src/tools/bundles/lab.ts";
import { brokenRules } from "../../../src/tools/lab/engine/broken-rules.ts";
import { replayFile } from "../../../src/tools/lab/engine/scenario-file.ts";
import { startOf } from "../../../src/tools/lab/run/plan.ts";
import { Run } from "../../../src/tools/lab/run/run.ts";
import { mutants } from "../../simulation/core/mutants.ts";
import { damages, stepOf, stories } from "./stories.ts";

const files = readStoryFiles();
const play = (id: string, step: number, isBroken: boolean): Run => new Run(stories, { ...startOf(id), step, isBroken });

let undo: (() => void) | undefined;

afterEach(() => undo?.());

test.each(Object.entries(files))("%s gives its recorded trace, and violates nothing", (_, recorded) => {
  // If the protocol has changed on purpose, review the difference: node scripts/scenarios.ts --update
  expect(replayFile(recorded)).toBe(recorded);
});

test.each(stories)("each step of $id has one short sentence", ({ steps }) => {
  const captions = steps.flatMap(({ caption, brokenCaption }) => [caption, brokenCaption ?? caption]);
  expect(steps.length).toBeGreaterThan(4);
  expect(captions.filter((caption) => !/^[A-Z][^.]+\.$/.test(caption.replaceAll("*", "")))).toEqual([]);
  const lengths = captions.map((caption) => caption.split(" ").length);
  expect(Math.max(...lengths)).toBeLessThanOrEqual(17);
  expect(lengths.reduce((sum, length) => sum + length) / lengths.length).toBeLessThan(13);
});

test("a leader that was replaced answers no read, and its client gets the new value from the next one", () => {
  const { requests } = play("read", stepOf("read", "tries again"), false);
  const reads = requests.all.filter(({ name }) => name.startsWith("Read"));
  expect(reads.map(({ state, answer }) => `${state} ${answer}`)).toEqual(["done 5", "failed null", "done 8"]);
});

test("a caption that compares the terms of last entries names the log, because the node shows another term", () => {
  const captions = stories.flatMap(({ steps }) => steps.map(({ caption }) => caption));
  expect(captions.filter((caption) => /(?<!log of )S\d ends with/.test(caption))).toEqual([]);
});

test("each rule that can be broken has one story", () => {
  expect(stories.flatMap(({ rule }) => rule ?? []).sort()).toEqual(Object.keys(brokenRules).sort());
});

describe.each(damages)("without the rule of $id", ({ id, properties, harm }) => {
  const { steps } = stories.find((story) => story.id === id)!;

  test("a client is harmed, and the checker names the properties", () => {
    const { violations, requests } = play(id, steps.length - 1, true);
    expect(violations.map(({ rule }) => rule)).toEqual(properties);
    const harmed = requests.all.filter(({ state }) => state === "lost" || state === "stale");
    expect(harmed.map(({ name, text }) => `${name} ${text}`)).toEqual([expect.stringContaining(harm)]);
  });

  test("a step keeps its caption only if its roles, terms and logs stay the same, or the damage is done already", () => {
    const differing = steps.flatMap(({ brokenCaption }, step) => {
      const [kept, broken] = [play(id, step, false), play(id, step, true)].map(({ group, violations }) => ({
        picture: JSON.stringify(group.ids.map((node) => ({ ...group.look(node), commitIndex: 0, vote: null }))),
        isDamaged: violations.length > 0,
      }));
      return brokenCaption === null && !broken!.isDamaged && kept!.picture !== broken!.picture ? [step + 1] : [];
    });
    expect(differing).toEqual([]);
  });
});

describe("a trace", () => {
  test.each([
    ["5-figure-8-d.txt", "a leader commits an entry of an earlier term by counting replicas", "leader completeness"],
    ["4-figure-7.txt", "a follower does not compare the term of the previous entry", "log matching"],
    ["6-figure-8-e.txt", "a node votes for a candidate with an outdated log", "leader completeness"],
    ["7-partition.txt", "one node less than a majority commits", "leader completeness"],
  ])("of %s ends in a violation when %s", (file, name, property) => {
    undo = mutants.find((each) => each.name === name)!.install!();
    expect(() => replayFile(files[file]!)).toThrow(property);
  });

  test("does not depend on the recorded trace", () => {
    const recorded = files["4-figure-7.txt"]!;
    const commands = recorded.replaceAll(/^----(?:\n.+)*/gm, "");
    expect(commands).not.toContain("AppendEntries");
    expect(replayFile(commands)).toBe(recorded);
  });

  test("rejects unknown commands", () => {
    expect(() => replayFile("# a title\n\nsleep S1\n")).toThrow("unknown command: sleep S1");
    expect(() => replayFile("campaign S1\n")).toThrow("no node S1");
  });
});
