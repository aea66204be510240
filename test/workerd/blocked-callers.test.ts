/** Tests calls of a replicated object from plain ones whose input gates are closed. */

import { reset, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test } from "vitest";
import type { Sink } from "./gate-objects.ts";
import { lab } from "./lab.ts";

const { SINK } = env as unknown as { readonly SINK: DurableObjectNamespace<Sink> };

afterEach(() => reset());

test("objects that call together in blockConcurrencyWhile all get their results", async () => {
  const object = lab(crypto.randomUUID(), "CREATE TABLE calls (a)");
  await object.exec("SELECT 1");
  const callers = Array.from({ length: 12 }, (_, at) => at);
  const results = callers.map((at) =>
    runInDurableObject(SINK.getByName(`blocked-${at}`), (_, state) =>
      state.blockConcurrencyWhile(() => object.exec("INSERT INTO calls VALUES (?) RETURNING a", at)),
    ),
  );
  expect(await Promise.all(results)).toEqual(callers.map((at) => [[at]]));
});
