/** Tests that the first lesson can be read without knowing Raft, and that its claims match the nodes. */

import { expect, test } from "vitest";
import { startOf } from "../../../src/tools/lab/run/plan.ts";
import { Run } from "../../../src/tools/lab/run/run.ts";
import { newWordsOf } from "../../../src/tools/lab/run/story.ts";
import { stories, stepOf } from "./stories.ts";

const [lesson] = stories;

/** Words that need no introduction. A term of Raft or of distributed systems does not belong here. */
const everyday = new Set(
  `a acts added adds again agree algorithm all alone along always an and any are as asks at back be because
  becomes behind big both but by called can carries choose click comes computer copies copy could cuts dashed
  did disk do does down during each earlier empty ends enough equal even every figure first for from get gets
  give goal has have hear hears helps here if in inside is it its itself keep keeps lacks last later left
  length list look lost luck matters may message messages missed more must needs network never new next no not
  nothing now number numbered of off ok on one only opens or orders other others out outcome outer own per
  period prevent promise random reach reaches refuses regular replace replies reports restart restarts ring rule runs
  second sees sends settles share shorter show shows single so sometimes start starts still store stored stores story such
  survive survived that the theirs then these they this those three to too tries turn two unfinished unknown
  usually value vanish waits was we when whenever where which while whose why will winner with without your`.split(
    /\s+/,
  ),
);

const wordsOf = (text: string): string[] =>
  text
    .toLowerCase()
    .replaceAll(/'s\b|\bs\d\b/g, "")
    .match(/[a-z][a-z-]*/g) ?? [];
const nodesAt = (step: number) => new Run(stories, { ...startOf("lesson"), step }).scene.nodes;
const stemOf = (word: string): string => word.replace(/(?:ies|y|ted|ed|es|e|s)$/, "");

test("the page opens with the lesson, which uses no word before it has introduced it", () => {
  const known = new Set<string>();
  const unknown = lesson!.steps.flatMap(({ caption }) => {
    for (const word of newWordsOf(caption).flatMap(wordsOf)) known.add(stemOf(word));
    return wordsOf(caption).filter((word) => !everyday.has(word) && !known.has(stemOf(word)));
  });
  expect(lesson!.isLesson).toBe(true);
  expect(unknown).toEqual([]);
  expect(lesson!.steps.map(({ caption }) => caption).join(" ")).not.toMatch(/pre-vote/i);
});

test.each([
  ["gets the 5 back", "S1 leader 5", "ok 5"],
  ["out of reach", "S1 down 5", "ok 5 -"],
  ["becomes a *candidate*", "S1 candidate -, S2 follower -, S3 follower -", ""],
  ["is called *replication*", "S1 leader -, S2 follower -, S3 follower -", "-"],
  ["it is *committed*", "S1 leader 5, S2 follower -, S3 follower -", "ok"],
  ["S2 refuses its vote", "S1 down 5, S2 follower -, S3 candidate -", "ok"],
  ["and the 5 along with it", "S1 down 5, S2 leader 5, S3 follower -", "ok"],
  ["applies the 5 too", "S1 down 5, S2 leader 5, S3 follower 5", "ok"],
  ["still acts as a leader", "S1 leader 9, S2 leader 5, S3 follower 9", "ok - ok"],
  ["this is consensus", "S1 leader 9, S2 follower 9, S3 follower 9", "ok - ok"],
])("where the lesson says “%s”, the nodes are %s", (words, nodes, answers) => {
  const { scene } = new Run(stories, { ...startOf("lesson"), step: stepOf("lesson", words) });
  expect(scene.nodes.map(({ id, state, value }) => `${id} ${state} ${value ?? "-"}`).join(", ")).toBe(nodes);
  expect(scene.requests.map(({ answer }) => answer ?? "-").join(" ")).toBe(answers);
});

test("where the lesson says that a majority is not enough, all nodes store an earlier term's entry that the leader has not committed", () => {
  const nodes = nodesAt(stepOf("lesson", "a majority is not enough"));
  expect(nodes.map(({ entries }) => entries[1]?.term)).toEqual([1, 1, 1]);
  expect(nodes.find(({ state }) => state === "leader")).toMatchObject({ term: 3, commitIndex: 1 });
});

test("once the lesson has a leader, at most three steps in a row leave all nodes unchanged", () => {
  const pictures = lesson!.steps.map((_, step) => JSON.stringify(nodesAt(step)));
  const marks = pictures.map((picture, step) => (picture === pictures[step - 1] ? "=" : "x"));
  expect(marks.slice(stepOf("lesson", "are a *majority*")).join("")).not.toContain("====");
});
