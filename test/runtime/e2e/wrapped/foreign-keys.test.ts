/** Tests that `PRAGMA foreign_keys` lasts in a wrapped class where it lasts in a plain object. */

import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { Random } from "../../../simulation/core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { drawStory, tables } from "./foreign-keys/story.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();
const miniflare = await startWorkers([
  {
    name: "forums",
    entry: "test/runtime/e2e/wrapped/foreign-keys/worker.ts",
    objects: { plain: "Plain", wrapped: "Wrapped" },
    variables: steady,
    compatibilityDate,
    compatibilityFlags,
  },
]);
afterAll(() => miniflare.dispose());

async function tell(kind: string, name: string, story: object): Promise<string[]> {
  const body = JSON.stringify({ kind, name, story });
  return await (await fetch(await miniflare.unsafeGetDirectURL("forums"), { method: "POST", body })).json();
}

test.each(seeds({ share: 6, all: 40 }))(
  "foreign keys cascade as in a plain object after constructors, caught errors, timers and waiting calls: seed %i",
  async (seed) => {
    const story = drawStory(new Random(seed, "foreign keys"), 20);
    expect(await tell("wrapped", `forum-${seed}`, story)).toEqual(await tell("plain", `forum-${seed}`, story));
  },
);

test.each(["timer", "unseen wait"])(
  "an OFF that follows a write holds for the rest of its turn alone: %s",
  async (wait) => {
    const family = "INSERT INTO users (id) VALUES (1); INSERT INTO posts VALUES (1)";
    const steps = [wait, family, "PRAGMA foreign_keys = OFF", "DELETE FROM users"];
    const seen = await tell("wrapped", wait, { construction: [tables], calls: [{ kind: "call", steps }] });
    expect(seen.at(-1)).toContain('{"foreign_keys":1,"posts":1}');
  },
);
