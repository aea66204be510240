/** Tests that tenants and their readers can't tell a deployment from its twin while several of them move or roll back at once. */

import { expect, test } from "vitest";
import { isLong } from "../../../harness/extent.ts";
import { tellCrowdStory } from "./crowd-operator.ts";

test.each(Array.from({ length: isLong ? 24 : 2 }, (_, at) => at + 1))(
  "moves and rollbacks at once, and restores that fail and are repeated, change no key, result or watch, with seed %i",
  async (seed) => {
    const twin = await tellCrowdStory(seed, { isTwin: true });
    const operated = await tellCrowdStory(seed, { isTwin: false });
    expect(operated.differencesFrom(twin)).toEqual([]);
  },
);
