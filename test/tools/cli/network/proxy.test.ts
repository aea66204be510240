/** Tests which addresses go through a proxy. */

import { expect, test } from "vitest";
import { proxyFor } from "../../../../src/tools/cli/network/proxy.ts";

test.each([
  ["a.example", "", true],
  ["a.example", "*", false],
  ["a.example", "b.example, A.example", false],
  ["x.a.example", ".a.example", false],
  ["x.a.example", "*.a.example", false],
  ["xa.example", "a.example", true],
  ["a.example", "a.example:443", false],
  ["a.example:8443", "a.example:443", true],
  ["192.0.2.7", "192.0.2.0/24", false],
  ["a.example", "192.0.2.0/24,::1", true],
  ["[2001:db8::1]", "2001:db8::1", false],
  ["localhost:8787", "", false],
  ["127.0.0.1.example", "", true],
])("%s with NO_PROXY=%s: %s", (host, rules, isProxied) => {
  const proxy = proxyFor(new URL(`https://${host}`), { HTTPS_PROXY: "ann:secret@proxy:3128", NO_PROXY: rules });
  expect(proxy?.name).toBe(isProxied ? "proxy http://proxy:3128 (HTTPS_PROXY)" : undefined);
});
