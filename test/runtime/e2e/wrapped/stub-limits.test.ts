/** Tests that a stub reaches only the methods of its class, and that no open stream holds it up. */

import { newHttpBatchRpcSession } from "capnweb";
import { afterAll, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { erasingStep } from "../../../harness/erasing-step.ts";
import { libraryMethods } from "../../../harness/library-methods.ts";
import { steady } from "../../../harness/steady-timing.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();
const miniflare = await startWorkers([
  {
    name: "tallies",
    entry: "test/runtime/e2e/wrapped/stub-limits/worker.ts",
    objects: { plain: "Plain", wrapped: "Wrapped", own: "Own", movable: "Movable", moved: "Moved" },
    variables: steady,
    compatibilityDate,
    compatibilityFlags,
  },
]);
afterAll(() => miniflare.dispose());
const url = await miniflare.unsafeGetDirectURL("tallies");

async function call(binding: string, way: string, method: string, name = way.replaceAll(/\W/g, "")): Promise<unknown> {
  if (way === "Cap'n Web") {
    const session: object = newHttpBatchRpcSession(new URL(`/${binding}/${name}`, url).href);
    return await (Reflect.get(session, method) as (given: unknown) => Promise<unknown>)(erasingStep).catch(String);
  }
  const body = JSON.stringify({ binding, name, way, method });
  return await (await fetch(url, { method: "POST", body })).json();
}

const ways = ["stub", "stale", "duplicate", "another object", "Cap'n Web", "effect"];

test.each(["wrapped", "own"].flatMap((binding) => ways.map((way) => [binding, way])))(
  "the library's commands are missing methods, and change nothing: %s class, %s",
  async (binding, way) => {
    const [names, object] = [libraryMethods("add"), way.replaceAll(/\W/g, "")];
    expect(names).toContain("#import");
    await call(binding, way, "add");
    const outcomes = [];
    for (const name of names) outcomes.push(await call(binding, way, name));
    expect(outcomes).toEqual(
      names.map((name) => `TypeError: There is no method ${name}() that can be called from elsewhere.`),
    );
    expect(await call(binding, "stub", "add", object)).toBe(2);
  },
);

test.each(["wrapped", "own"])("a method of the class can have another name that begins with #: %s", async (binding) => {
  expect(await call(binding, "stub", "#tag", "tagged")).toBe("own");
});

test("the stub of an object that is still plain does not reach the command that moves it", async () => {
  expect(await call("moved", "unmoved", "add")).toBe(1);
  expect(await call("moved", "unmoved", "$move")).toContain("There is no method $move()");
});

test.concurrent.for(["silent", "second", "response", "fetch"])(
  "a call whose stream stays open times out without running, cancels the stream, and lets the next call go: %s",
  async (kind) => {
    expect(await call("wrapped", "open", kind, kind)).toEqual([
      expect.stringMatching(/stream.*3000 ms.*has not run/),
      2,
    ]);
  },
);

test.concurrent.for(["fetch", "measure"])(
  "an upload can take longer than the timeout while it makes progress: %s",
  async (method) => {
    expect(await call("wrapped", "upload", method, `${method}Upload`)).toBe(80);
  },
);

test("the streams of a call are read one after another, also with an endless timeout", async () => {
  expect(await call("wrapped", "sections", "")).toEqual(["aaa", "bbb"]);
});

test("if one stream of a call is too large, the later ones can be sent again", async () => {
  expect(await call("wrapped", "afterFailure", "")).toEqual([expect.stringContaining("at most 1 MiB"), ["later"]]);
});

test("a returned stub of a function has call, apply and bind", async () => {
  expect(await call("wrapped", "stubOfFunction", "")).toEqual([11, 12, 13, 14]);
});

test("RxJS does not take the promise of a call for an observable", async () => {
  expect(await call("wrapped", "observable", "")).toEqual([false, 1]);
});

test("a method of a stub or of a target works as a value, through Cap'n Web and from a wrapped class", async () => {
  expect(await call("wrapped", "methodAsValue", "")).toEqual([1, 2, 3, 4, 1]);
});

test("Cap'n Web is refused a target's getter, and gets its method", async () => {
  expect(await call("wrapped", "getterOfTarget", "")).toEqual([expect.stringContaining("Make it a method"), 1]);
});
