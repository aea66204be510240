/** Tests that `PRAGMA foreign_keys` lasts in a wrapped class where it lasts in a plain object. */

import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../scripts/lib/deployment.ts";
import { startWorkers } from "../../src/local/local-worker.ts";
import { Random } from "../sim/random.ts";
import { seeds } from "../support/extent.ts";
import { steady } from "../support/steady-timing.ts";
import { drawStory } from "./foreign-keys/story.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();
const miniflare = await startWorkers([
  {
    name: "forums",
    entry: "test/e2e/foreign-keys/worker.ts",
    objects: { plain: "Plain", wrapped: "Wrapped" },
    variables: { ...steady, RAFT_FORMAT: "0.5" },
    compatibilityDate,
    compatibilityFlags,
  },
]);
afterAll(() => miniflare.dispose());

test.each(seeds({ share: 6, all: 40 }))(
  "foreign keys cascade as in a plain object after constructors, caught errors, timers and waiting calls: seed %i",
  async (seed) => {
    const story = drawStory(new Random(seed, "foreign keys"), 20);
    const tell = async (kind: string): Promise<unknown> => {
      const body = JSON.stringify({ kind, name: `forum-${seed}`, story });
      return await (await fetch(await miniflare.unsafeGetDirectURL("forums"), { method: "POST", body })).json();
    };
    expect(await tell("wrapped")).toEqual(await tell("plain"));
  },
);
