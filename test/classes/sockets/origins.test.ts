/** Tests which pages may open a WebSocket to a class with the user's cookies. */

import { expect, test, vi } from "vitest";
import { connectTo } from "../../../src/classes/sockets/connect.ts";
import type { Target } from "../../../src/group/base/target.ts";
import { readAccessSettings } from "../../../src/support/settings/access.ts";

const [own, listed] = ["https://app.example", "https://www.app.example"];
const target = { env: { RAFT_ACCESS: { origins: [listed] } } } as Target;
const others = ["https://other.example", "https://sub.app.example", "http://app.example", `${own}:8443`, "null"];

/** Invalid options are the next thing that `connectTo` checks. */
async function isAdmitted(headers: Record<string, string>, seen = own): Promise<boolean> {
  const request = new Request(`${seen}/chat`, { headers: { upgrade: "websocket", ...headers } });
  const outcome = await connectTo(target, request, { topics: "a" as never }).catch((error: unknown) => error);
  if (!(outcome instanceof Response)) return outcome instanceof TypeError;
  expect([outcome.status, await outcome.text()]).toEqual([403, expect.stringContaining("RAFT_ACCESS.origins")]);
  return false;
}

test.each(["cookie", "cf-access-jwt-assertion"])("only the own and listed origins connect with a %s", async (name) => {
  using _ = vi.spyOn(console, "log").mockReturnValue();
  const signedIn = { [name]: "session=ada" };
  for (const site of [{}, { "sec-fetch-site": "same-site" }, { "sec-fetch-site": "cross-site" }]) {
    for (const origin of others) {
      expect(await isAdmitted({ ...signedIn, ...site, origin })).toBe(false);
      expect(await isAdmitted({ ...site, origin })).toBe(true);
    }
    expect(await isAdmitted({ ...signedIn, ...site, origin: listed })).toBe(true);
  }
  expect(await isAdmitted({ ...signedIn, origin: own })).toBe(true);
  // A program sends no origin, and a proxy may change the host.
  expect(await isAdmitted(signedIn)).toBe(true);
  expect(await isAdmitted({ ...signedIn, origin: "https://front.example", "sec-fetch-site": "same-origin" })).toBe(
    true,
  );
});

test.each([
  ["a Worker that rewrites the URL", own, "https://room", {}],
  ["a Worker that rewrites the URL to http", own, "http://room", {}],
  ["a local Worker that rewrites the URL", "http://localhost:8787", "https://room", {}],
  ["a proxy that ends TLS", own, "http://app.example", { "x-forwarded-proto": "https" }],
  ["a local proxy that ends TLS", "https://localhost", "http://room", {}],
])("behind %s, only the site's own page connects", async (_name, site, seen, more) => {
  using _ = vi.spyOn(console, "log").mockReturnValue();
  const headers = { cookie: "session=ada", host: new URL(site).host, ...more };
  expect(await isAdmitted({ ...headers, origin: site }, seen)).toBe(true);
  for (const origin of [...others, "http://localhost", "http://localhost:5173"]) {
    expect([origin, await isAdmitted({ ...headers, origin }, seen)]).toEqual([origin, false]);
  }
});

test("an https page connects through a proxy that does not name the scheme", async () => {
  expect(await isAdmitted({ cookie: "session=ada", origin: own }, "http://app.example")).toBe(true);
});

test.each(["capacitor://localhost", "chrome-extension://abcdefgh"])("the origin %s can be listed", (origin) => {
  expect(readAccessSettings({ RAFT_ACCESS: { origins: [origin] } }).origins).toEqual([origin]);
  expect(() => readAccessSettings({ RAFT_ACCESS: { origins: [`${origin}/`] } })).toThrow("without a path");
});
