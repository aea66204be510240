/** Tests the names of clients by their IP addresses. */

import { expect, test } from "vitest";
import { ipName } from "../../../src/client/adapters/hono.ts";

test.each([
  ["192.0.2.7", ["192.0.2.7", " 192.0.2.7:443", "::ffff:192.0.2.7", "::FFFF:c000:207", "64:ff9b::192.0.2.7"]],
  [
    "2001:db8:0:1::/64",
    ["2001:db8:0:1::", "2001:0DB8:0000:0001:a:b:c:d", "2001:db8::1:2:3:4:5", "[2001:db8:0:1::9]:80"],
  ],
  ["2001:db8:0:0::/64", ["2001:db8::1", "2001:db8::ffff:192.0.2.7", "2001:db8::1%eth0"]],
  ["unknown", [undefined, null, "", "cafe", "300.1.1.1", "1::2::3", "192.0.2.7, 192.0.2.8"]],
])("all spellings of a client have the name %s", (name, addresses) => {
  expect(addresses.map(ipName)).toEqual(addresses.map(() => name));
});
