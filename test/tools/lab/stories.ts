/** The stories of the laboratory, and the damage that each broken rule does in its story. */

import { readStoryFiles } from "../../../src/tools/bundles/lab.ts";
import { storyOf } from "../../../src/tools/lab/run/story.ts";

export const stories = Object.entries(readStoryFiles()).map(([name, text]) => storyOf(name, text));

/** Returns the position of the step whose caption has these words. */
export function stepOf(id: string, words: string): number {
  const step = stories.find((story) => story.id === id)!.steps.findIndex(({ caption }) => caption.includes(words));
  if (step < 0) throw new Error(`no caption of ${id} has "${words}"`);
  return step;
}

export const damages = [
  {
    id: "stored-vote",
    harm: "Write y lost",
    properties: ["one vote a term", "election safety", "log matching", "state-machine safety"],
  },
  { id: "figure-8-d", harm: "Write x lost", properties: ["leader completeness", "state-machine safety"] },
  { id: "figure-8-e", harm: "Write x lost", properties: ["leader completeness", "state-machine safety"] },
  { id: "read", harm: "Read at S1 returns 5, although", properties: ["linearizable reads"] },
];
