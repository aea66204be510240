/** Tests that the callers of a wrapped class see what those of a plain object see. */

import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { type LocalWorker, startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { isLong } from "../../../harness/extent.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { patience } from "../patience.ts";
import { alike, containers, leaves, type Plan } from "./twins/caller-stories.ts";
import { refusals } from "./twins/differences.ts";

async function start(worker: Pick<LocalWorker, "entry" | "objects">) {
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const variables = { ...steady, RAFT_PROFILE: "laptop" };
  const miniflare = await startWorkers([
    { name: "desks", compatibilityDate, compatibilityFlags, variables, ...worker },
  ]);
  const url = await miniflare.unsafeGetDirectURL("desks");
  const post = async (body: unknown): Promise<unknown> =>
    await (await fetch(url, { method: "POST", body: JSON.stringify(body) })).json();
  return { post, stop: () => miniflare.dispose() };
}

const desks = await start({
  entry: "test/runtime/e2e/wrapped/twins/caller-worker.ts",
  objects: { plain: "PlainDesk", wrapped: "WrappedDesk", moving: "MovableDesk", moved: "MovedDesk" },
});
afterAll(desks.stop);

const tell = (kind: string, story: string, input?: unknown, name = "shared"): Promise<unknown> =>
  desks.post({ kind, story, name, input });

/** Returns what the wrapped and the moved object have shown, and the same from the plain one. */
async function tellAll(story: string, input?: unknown): Promise<readonly [found: unknown, wanted: unknown]> {
  const [plain, wrapped, moving] = [
    await tell("plain", story, input),
    await tell("wrapped", story, input),
    await tell("moving", story, input),
  ];
  expect(plain).not.toHaveProperty("threw");
  return [
    { wrapped, moving },
    { wrapped: plain, moving: plain },
  ];
}

test.each(Object.keys(alike))("as with a plain object: %s", async (story) => {
  const [found, wanted] = await tellAll(story);
  expect(found).toEqual(wanted);
});

test("responses, requests, headers, blobs and errors pass to a method and back, however they are nested", async () => {
  const names = Object.keys(leaves) as Plan[];
  const { plan } = fc.letrec((tie) => ({
    plan: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(...names),
      fc.tuple(fc.constantFrom(...Object.keys(containers)), fc.array(tie("plan"), { minLength: 1, maxLength: 3 })),
    ),
  }));
  const drawn = await fc.sample(fc.tuple(plan, fc.boolean()), { seed: 1, numRuns: isLong ? 300 : 15 });
  for (const input of [[["twice", names], false], ...drawn]) {
    const [found, wanted] = await tellAll("values", input);
    expect({ input, found }).toEqual({ input, found: wanted });
  }
});

test("a request arrives although its Worker responds without awaiting it", async () => {
  for (let sent = 0; sent < 3; sent += 1) await tell("wrapped", "unawaited", null, "hits");
  await expect.poll(() => tell("wrapped", "count", null, "hits"), patience).toBe(3);
});

test("a call is still a native promise, which a program can log, race and inspect", async () => {
  expect(await tell("wrapped", "releasedHabits", null, "hits")).toEqual({
    isNative: true,
    texts: ["{}", "[object Promise]", [], false],
    isStream: false,
    raced: 1,
    tagged: "mine",
    bound: 2,
    dup: "of the class",
    fields: ["code"],
  });
});

test.each(
  Object.values(refusals).flatMap(({ remedy, attempts }) => Object.keys(attempts).map((name) => [name, remedy])),
)("the refusal names the library and the remedy: %s", async (name, remedy) => {
  const outcome = await tell("wrapped", name, null, "refusals");
  expect(outcome).toEqual({ threw: expect.stringContaining(remedy) as unknown });
  expect(outcome).toEqual({ threw: expect.stringContaining("durable-raft") as unknown });
});
