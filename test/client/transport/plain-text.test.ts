/** Tests the warning about a token that is sent without TLS. */

import { expect, test, vi } from "vitest";
import { connect } from "../../../src/client/index.ts";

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
