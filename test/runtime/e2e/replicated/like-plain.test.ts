/** Tests that both kinds of class treat bindings, names, the order of calls and deleteAll() as a plain object does. */

import { afterAll, describe, expect, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { Random } from "../../../simulation/core/random.ts";
import type { Place } from "../../../harness/places.ts";
import { steady } from "../../../harness/steady-timing.ts";

const miniflare = await startWorkers([
  {
    name: "twins",
    entry: "test/runtime/e2e/replicated/like-plain/worker.ts",
    objects: { plain: "Plain", wrapped: "Wrapped", own: "Own", quiet: "Quiet" },
    buckets: ["bucket"],
    namespaces: ["kv"],
    variables: steady,
    compatibilityDate: readDeployment().compatibilityDate,
    compatibilityFlags: ["nodejs_compat"],
  },
]);
afterAll(() => miniflare.dispose());
const url = await miniflare.unsafeGetDirectURL("twins");

async function ask(...order: unknown[]): Promise<{ value?: unknown; error?: string }> {
  return await (await fetch(url, { method: "POST", body: JSON.stringify(order) })).json<object>();
}

const bindings = ["data", "bucket", "savedBucket", "kv", "namespace", "stub", "upload", "env"];
const places: Place[] = ["field", "frozenField", "arrayItem", "mapKey", "mapValue", "setItem", "errorCause"];
const positions = {
  wrapped: ["result", "put", "putAll", "kvPut", "putInInstance", "argument", "attachment"],
  own: ["result", "put", "putAll", "kvPut", "putInInstance", "argument", "schedule", "message", "effect"],
};

describe.each(["wrapped", "own"] as const)("a class of the kind %s", (twin) => {
  test("refuses each binding at each position where a plain object does, and takes data there", async () => {
    const [random, differences] = [new Random(1), [] as string[]];
    for (const binding of bindings) {
      for (const position of positions[twin]) {
        const path = Array.from({ length: random.below(3) }, () => random.pick(places));
        // A plain object has no schedules or effects, which store their values.
        const plain = await ask(
          "plain",
          "call",
          "a",
          "place",
          binding,
          positions.wrapped.includes(position) ? position : "put",
          path,
        );
        const own = await ask(twin, "call", "a", "place", binding, position, path);
        // The platform's RPC passes its own stubs, as the manual's table says.
        const isRefused = "error" in plain || binding === "stub";
        const holds = isRefused ? /copied|plain data|serializ|clone/.test(own.error ?? "") : "value" in own;
        if (!holds) differences.push(JSON.stringify({ binding, position, path, plain, own }));
      }
    }
    expect(differences).toEqual([]);
  }, 120_000);

  test.each(["stub", "duplicate", "object", "function"])("fails a call that uses its own RpcStub: %s", async (use) => {
    const { value: before } = await ask(twin, "heard");
    expect((await ask(twin, "call", "a", "useStub", use)).error).toContain("Use the target or function itself.");
    expect(await ask(twin, "call", "a", "useStub", "target")).toEqual({ value: null });
    expect(await ask(twin, "heard")).toEqual({ value: Number(before) + 1 });
    expect(await ask("plain", "call", "a", "useStub", use)).toEqual({ value: null });
  });

  test("deletes nothing with deleteAll() in a transaction", async () => {
    for (const way of ["handle", "storage", "nested", "uncaught", "afterwards"]) {
      expect([way, await ask(twin, "call", "b", "erase", way)]).toEqual([
        way,
        await ask("plain", "call", "b", "erase", way),
      ]);
    }
    // In a plain object, this one ends in an internal error.
    const value = [{ error: "Cannot call deleteAll() within a transaction" }, 1];
    expect(await ask(twin, "call", "b", "erase", "sync")).toEqual({ value });
  });

  test.each(["u1", "user:1/n1"])("has the name %s in ctx.id, also after deleteAll()", async (name) => {
    const plain = await ask("plain", "call", name, "names");
    expect(await ask(twin, "call", name, "names")).toEqual(plain);
    await ask(twin, "call", name, "erase", "afterwards");
    expect(await ask(twin, "call", name, "names")).toEqual(plain);
  });

  test("keeps its own name when it is restored from another object", async () => {
    await ask(twin, "call", "from:1", "add", 1);
    expect(await ask(twin, "copy", "from:1", "to:1")).toEqual({ value: null });
    expect(await ask(twin, "call", "to:1", "names")).toEqual({ value: ["to:1", "to:1"] });
  });

  test("takes the calls of a stub from get(name) in their order", async () => {
    expect(await ask(twin, "addAll", "ordered", 60)).toEqual(await ask("plain", "addAll", twin, 60));
  }, 60_000);
});

test("a message for clients is refused if it contains a binding", async () => {
  expect((await ask("own", "call", "a", "place", "bucket", "send", ["arrayItem"])).error).toContain("a binding");
});

test("scheduled methods and requests have the name, however the object was first reached", async () => {
  await ask("quiet", "call", "by:call", "start");
  await ask("quiet", "call", "by:call", "tell", "by:effect");
  for (const name of ["by:call", "by:effect"]) {
    await expect.poll(() => ask("quiet", "call", name, "noted"), { timeout: 20_000 }).toEqual({ value: [name] });
  }
  expect(await ask("quiet", "request", "by:request")).toEqual({ value: "by:request" });
}, 60_000);
