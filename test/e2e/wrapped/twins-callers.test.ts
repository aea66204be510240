/** Tests that the callers of a wrapped class see what those of a plain object see. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../scripts/lib/deployment.ts";
import { type LocalWorker, startWorkers } from "../../../src/local/local-worker.ts";
import { isLong } from "../../support/extent.ts";
import { projectPath } from "../../support/source-tree.ts";
import { steady } from "../../support/steady-timing.ts";
import { patience } from "../patience.ts";
import { alike, containers, leaves, type Plan } from "./twins/caller-stories.ts";
import { refusals } from "./twins/differences.ts";

const folder = mkdtempSync(join(tmpdir(), "durable-raft-callers-"));

async function start(worker: Pick<LocalWorker, "entry" | "script" | "objects">, statePath?: string) {
  const { compatibilityDate, compatibilityFlags } = readDeployment();
  const [variables, lines] = [{ ...steady, RAFT_PROFILE: "laptop" }, [] as string[]];
  const miniflare = await startWorkers(
    [{ name: "desks", compatibilityDate, compatibilityFlags, variables, ...worker }],
    { onLog: (line) => lines.push(line), ...(statePath !== undefined && { statePath }) },
  );
  const url = await miniflare.unsafeGetDirectURL("desks");
  const post = async (body: unknown): Promise<unknown> =>
    await (await fetch(url, { method: "POST", body: JSON.stringify(body) })).json();
  return { post, lines, stop: () => miniflare.dispose() };
}

const desks = await start({
  entry: "test/e2e/wrapped/twins/caller-worker.ts",
  objects: { plain: "PlainDesk", wrapped: "WrappedDesk", moving: "MovableDesk", moved: "MovedDesk" },
});
afterAll(async () => {
  await desks.stop();
  rmSync(folder, { recursive: true });
});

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
  const drawn = fc.sample(fc.tuple(plan, fc.boolean()), { seed: 1, numRuns: isLong ? 300 : 15 });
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

const plainClass = `import { DurableObject } from "cloudflare:workers";
  class Plain extends DurableObject {
    add() { const count = (this.ctx.storage.kv.get("count") ?? 0) + 1; this.ctx.storage.kv.put("count", count); return count; }
    counter() { return () => this.add(); }
    page() { return new Response("home"); }
    fail() { throw new DOMException("stop", "AbortError"); }
  }`;
const present = `import * as present from ${JSON.stringify(join(projectPath, "src/index.ts"))};`;

/** @param result an expression with `env` and the request's `input` */
function writeWorker(name: string, classes: string, result: string): string {
  const handler = `export default { async fetch(request, env) { const input = await request.json(); return Response.json(await ${result}); } };`;
  writeFileSync(join(folder, name), [plainClass, classes, handler].join("\n"));
  return join(folder, name);
}

test("a class that is wrapped under its old name warns of each plain object with data, and leaves that data", async () => {
  const [objects, state] = [{ ROOM: "Room" }, join(folder, "state")];
  const plain = writeWorker("plain.js", "export class Room extends Plain {}", "env.ROOM.getByName(input).add()");
  const entry = writeWorker(
    "wrapped.js",
    `${present} export class Room extends present.replicate(Plain) {}`,
    "present.replicas(env.ROOM).getByName(input, { timeoutMs: 40000 }).add()",
  );
  const names = ["lobby", "/pricing"];
  const addInPlain = async (): Promise<unknown> => {
    const { post, stop } = await start({ entry: plain, objects }, state);
    try {
      return await Promise.all(names.map(post));
    } finally {
      await stop();
    }
  };
  await addInPlain();
  const { post, lines, stop } = await start({ entry, objects }, state);
  try {
    for (const name of ["unused", ...names, ...names]) await post(name);
    const warned = (): unknown[] =>
      lines
        .filter((line) => line.includes("movable"))
        .map((line) => /"plain_data_left","class":"Room","name":"(.*?)"/.exec(line)?.[1] ?? line)
        .toSorted();
    await expect.poll(warned, patience).toEqual(names.toSorted());
  } finally {
    await stop();
  }
  expect(await addInPlain()).toEqual([2, 2]);
});
