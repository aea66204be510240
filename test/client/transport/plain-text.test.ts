/** Tests that a token is sent without TLS only on request, and then with a warning. */

import { expect, test, vi } from "vitest";
import { connect, type Fetch } from "../../../src/client/index.ts";

test.each([
  [{ url: "http://a.example:8080" }, 1],
  [{ url: "a.example:8080" }, 0],
  [{ url: "http://localhost.example" }, 1],
  [{ url: "https://b.example" }, 0],
  [{ url: "localhost:8787" }, 0],
  [{ url: "http://[::1]" }, 0],
  [{ url: "c.example", token: undefined }, 0],
  [{ url: "http://binding", fetch: { fetch } }, 0],
])("%j gets %i warnings", (options, count) => {
  using warn = vi.spyOn(console, "warn").mockReturnValue();
  connect({ token: "secret", ...options });
  expect(warn).toHaveBeenCalledTimes(count);
});

test.each([
  ["store.invalid", "https://store.invalid"],
  ["192.0.2.1:8787", "https://192.0.2.1:8787"],
  ["localhost.invalid", "https://localhost.invalid"],
  ["localhost:8787@store.invalid", "https://store.invalid"],
  ["store.invalid/a.localhost", "https://store.invalid"],
  ["store.invalid\\.localhost", "https://store.invalid"],
  ["127.0.0.1.invalid", "https://127.0.0.1.invalid"],
  ["localhost:8787", "http://localhost:8787"],
  ["shop.localhost", "http://shop.localhost"],
  ["127.0.0.1:8787", "http://127.0.0.1:8787"],
  ["[::1]:8787", "http://[::1]:8787"],
])("the token for %s goes to %s", async (url, origin) => {
  const fetch = vi.fn<Fetch>(() => Promise.resolve(new Response(null, { status: 400 })));
  await expect(connect(url, { token: "secret", fetch }).get("a")).rejects.toThrow("unexpected_response");
  expect(fetch.mock.calls.map(([address]) => new URL(address).origin)).toEqual([origin]);
});
