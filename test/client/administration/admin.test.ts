/** Tests how `RaftAdmin` fails. */

import { expect, onTestFinished, test, vi } from "vitest";
import { connect, type Fetch, RaftAdmin } from "../../../src/client/index.ts";

const adminWith = (fetch: Fetch): RaftAdmin => new RaftAdmin(connect({ fetch }));
const silent: Fetch = (_, { signal }) =>
  new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(new Error("aborted"))));

test.each([
  ["a sign-in page", () => new Response("<h1>Sign in</h1>"), "unexpected_response"],
  ["the JSON of another API", () => new Response("{}"), "unexpected_response"],
  ["the error of a proxy", () => new Response("Bad gateway", { status: 502 }), "unreachable"],
  [
    "a broken body",
    () => new Response(new ReadableStream({ pull: (body) => body.error(new Error("lost")) })),
    "unreachable",
  ],
])("after %s only a change is ambiguous, and nothing is retried", async (_, respond, code) => {
  const fetch = vi.fn<Fetch>(async () => respond());
  const admin = adminWith(fetch);
  await expect(admin.listTokens()).rejects.toMatchObject({ code, ambiguous: false });
  await expect(admin.rotateToken("1")).rejects.toMatchObject({ code, ambiguous: true });
  await expect(admin.restore({ into: "a" })).rejects.toMatchObject({ code, ambiguous: true });
  expect(fetch).toHaveBeenCalledTimes(3);
});

test("a sign-in page does not pass for an export", async () => {
  const admin = adminWith(async () => new Response("<h1>Sign in</h1>", { headers: { "content-type": "text/html" } }));
  await expect(admin.exportKeys()).rejects.toMatchObject({ code: "unexpected_response", ambiguous: false });
});

test.each(["", ".", ".."])("the name %j reaches no other route", async (name) => {
  const fetch = vi.fn<Fetch>();
  const admin = adminWith(fetch);
  for (const method of ["deleteGroup", "revokeToken", "removeMember"] as const) {
    await expect(admin[method](name)).rejects.toMatchObject({ code: "not_found" });
  }
  expect(fetch).not.toHaveBeenCalled();
});

test("a setting that is not a number does not become null, which would reset it", async () => {
  const fetch = vi.fn<Fetch>(async () => Response.json({ group: "a" }));
  await adminWith(fetch).putGroup("a", { max_bytes: Number.NaN, keep_seconds: null });
  expect(fetch.mock.calls[0]?.[1].body).toBe('{"max_bytes":"NaN","keep_seconds":null}');
});

test("a call ends after its time limit, and a backup only by its signal", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const admin = adminWith(silent);
  const end = new AbortController();
  const status = admin.status().catch((error: unknown) => error);
  const backup = admin.createBackup({ signal: end.signal }).catch((error: unknown) => error);
  await vi.advanceTimersByTimeAsync(3_600_000);
  end.abort();
  expect(await status).toMatchObject({ code: "unreachable", ambiguous: false });
  expect(await backup).toMatchObject({ code: "aborted", ambiguous: true });
});

test.each([
  { only: null },
  { only: false },
  { time: null },
  { dry_run: null },
  { prefix: Uint8Array.of(97) },
  { only: "\uD800" },
])("a restore with %j is refused, because a query cannot express it", async (options: object) => {
  const fetch = vi.fn<Fetch>();
  const restore = adminWith(fetch).restore({ into: "a", exact: true, ...options });
  await expect(restore).rejects.toMatchObject({ code: "invalid_parameter", ambiguous: false });
  expect(fetch).not.toHaveBeenCalled();
});

test("a list of members without the new one is no success, as behind a redirect that turns POST into GET", async () => {
  const admin = new RaftAdmin(connect({ fetch: async () => Response.json({ members: [{ id: "n1" }] }) }));
  await expect(admin.addMember({ id: "n4" })).rejects.toMatchObject({ code: "unexpected_response" });
});
