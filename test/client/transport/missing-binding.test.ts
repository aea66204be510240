/** Tests the errors of a client that got neither a binding nor a URL. */

import { afterEach, expect, test, vi } from "vitest";
import { connect } from "../../../src/client/index.ts";

afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
  vi.useRealTimers();
});

test.each([
  ["no server", () => Promise.reject(new Error("Network connection lost."))],
  ["a proxy's refusal", () => Promise.resolve(new Response("error code: 1003", { status: 403 }))],
  ["another application", () => Promise.resolve(new Response("Hello"))],
])("after %s, the error names the missing binding", async (_, fetch) => {
  vi.stubGlobal("fetch", fetch);
  vi.useFakeTimers();
  const stores = [{}, "http://localhost:8787"];
  const errors = Promise.all(
    stores.map((store) =>
      connect(store as never)
        .get("a")
        .then(() => "", String),
    ),
  );
  await vi.advanceTimersByTimeAsync(20_000);
  expect((await errors).map((error) => error.includes("got no binding or URL"))).toEqual([true, false]);
});
