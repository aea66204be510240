/** Tests that each node of a drawn state machine holds what a plain SQLite database holds, after drawn stories. */

// oxlint-disable vitest/expect-expect -- the oracle asserts

import { test } from "vitest";
import { Random } from "../../core/random.ts";
import { isLong, seeds } from "../../../harness/extent.ts";
import { DrawnMachine, type TraitName, traits } from "./drawn-machine.ts";
import { type EpisodeName, episodes } from "./episodes.ts";
import { Oracle } from "./oracle.ts";
import { inScene } from "./scene.ts";

const allTraits = Object.keys(traits) as TraitName[];
const allEpisodes = Object.keys(episodes) as EpisodeName[];

function play(seed: number, names: readonly TraitName[], story: readonly EpisodeName[]): Promise<void> {
  const oracle = new Oracle(seed, new DrawnMachine(names));
  return inScene(oracle.scene, async () => {
    await oracle.check();
    for (const name of story) {
      try {
        await episodes[name](oracle);
        await oracle.check();
      } catch (error) {
        if (error instanceof Error) error.message = `In "${name}", with ${names.join(", ")}: ${error.message}`;
        throw error;
      }
    }
  });
}

/** The two stories of a seed have all traits between them. */
function drawTraits(seed: number, half: number): readonly TraitName[] {
  const shuffled = new Random(seed, "traits").shuffle(allTraits.filter((name) => name !== "predicted results"));
  return shuffled.filter((_, at) => at % 2 === half);
}

const drawStory = (seed: number) => new Random(seed, "episodes").shuffle(allEpisodes);

test.each(seeds({ share: 2, all: 120 }))("each node holds what a plain database holds (seed %i)", (seed) =>
  play(seed, drawTraits(Math.ceil(seed / 2), seed % 2), drawStory(seed)),
);

test.each(seeds({ share: 1, all: 30 }))("the same holds for plain commands with predicted results (seed %i)", (seed) =>
  play(seed, [...drawTraits(seed, 0), "predicted results"], drawStory(seed)),
);

test.each(isLong ? allTraits : allTraits.slice(0, 1))("the same holds for a machine with only %s", (name) =>
  play(1, [name], allEpisodes),
);
