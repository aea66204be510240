/**
 * Divides a scenario file into the steps of a story.
 *
 * The comments of the file are the captions, and the commands below a comment are what happens in that step.
 * `../stories/README.md` describes the format.
 */

import { type BrokenRule, brokenRuleOf } from "../engine/broken-rules.ts";
import { type Paragraph, paragraphsOf, titleOf } from "../engine/scenario-file.ts";

export interface Step {
  /** The heading of the part of the story to which the step belongs; empty if it has no parts. */
  readonly chapter: string;
  /** A short text on what happens and why. A word that it introduces stands between asterisks. */
  readonly caption: string;
  /**
   * The caption to show instead while the nodes break the story's rule (`Story.rule`). Null if the step is the same
   * either way.
   */
  readonly brokenCaption: string | null;
  readonly commands: Paragraph[];
}

export interface Story {
  readonly id: string;
  readonly title: string;
  /** The rule without which this story loses a committed write or returns an old value. */
  readonly rule: BrokenRule | null;
  /**
   * Whether the story is an introduction, in which the picture hides each concept until a caption has introduced its
   * word.
   */
  readonly isLesson: boolean;
  readonly steps: readonly Step[];
}

/** A step begins at each comment. The number at the start of the file's name gives only the order of the stories. */
export function storyOf(fileName: string, text: string): Story {
  const [header, ...paragraphs] = paragraphsOf(text);
  const heading = header?.comments.join("\n") ?? "";
  const rule = /^# Rule: (.*)$/m.exec(heading)?.[1];
  const steps: Step[] = [];
  for (const paragraph of paragraphs) {
    const lines = (mark: string): string[] =>
      paragraph.comments.filter((line) => line.startsWith(mark)).map((line) => line.slice(mark.length));
    const chapter = lines("## ")[0] ?? steps.at(-1)?.chapter ?? "";
    const comment = lines("# ").join(" ");
    const [caption = "", brokenCaption = null] = comment.split(" Broken: ");
    if (caption !== "") steps.push({ chapter, caption, brokenCaption, commands: [] });
    steps.at(-1)?.commands.push(paragraph);
  }
  const id = fileName.replaceAll(/^\d+-|\.txt$/g, "");
  return {
    id,
    title: titleOf(text).trim(),
    rule: rule === undefined ? null : brokenRuleOf(rule),
    isLesson: /^# Lesson$/m.test(heading),
    steps,
  };
}

/** Returns the words that a caption introduces. */
export function newWordsOf(caption: string): readonly string[] {
  return caption.split("*").filter((_, at) => at % 2 === 1);
}

/** Returns a story of one step, which starts a new group with the settings of a deployment. */
export function freePlay(size: number, seed: number): Story {
  const ids = Array.from({ length: size }, (_, at) => `S${at + 1}`);
  const text = `# Free play with ${size} nodes

# These ${size} nodes have no leader yet, and will elect one as soon as you let time run.
real-time seed=${seed}

add-nodes ${ids.join(" ")} voters=(${ids.join(",")}) prevote=true checkquorum=true`;
  return storyOf(`free-${size}`, text);
}
