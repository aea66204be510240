/** Tests which URLs effects may call. */

import { expect, test } from "vitest";
import { hostRefusal } from "../../../src/classes/effects/allowed-hosts.ts";

test.each([
  ["https://api.example.com/charges?x=1", ["api.example.com"]],
  ["https://API.example.com:443/", ["api.example.com"]],
  ["https://api.example.com:8443/", ["api.example.com:8443"]],
  ["https://eu.api.example.com/", ["*.example.com"]],
  ["http://localhost:8080/", ["localhost:8080"]],
  ["http://127.0.0.1:8080/", ["127.0.0.1:8080"]],
  ["http://[::1]:8080/", ["[::1]:8080"]],
])("%s may be called if %j may", (url, hosts) => {
  expect(hostRefusal(url, hosts)).toBeNull();
});

test.each([
  ["https://api.example.com/", [], "RAFT_EFFECT_HOSTS"],
  ["https://api.example.com:8443/", ["api.example.com"], "RAFT_EFFECT_HOSTS"],
  ["https://example.com/", ["*.example.com"], "RAFT_EFFECT_HOSTS"],
  ["https://badexample.com/", ["*.example.com"], "RAFT_EFFECT_HOSTS"],
  ["http://localhost:8080/", ["localhost"], "RAFT_EFFECT_HOSTS"],
  ["http://api.example.com/", ["api.example.com"], "https URLs only"],
  ["ftp://api.example.com/", ["api.example.com"], "https URLs only"],
  ["https://user:secret@api.example.com/", ["api.example.com"], "secretHeaders"],
  ["/charges", ["api.example.com"], "in full"],
])("%s may not be called if %j may", (url, hosts, reason) => {
  expect(hostRefusal(url, hosts)).toContain(reason);
});

// Addresses have many spellings, of which `URL` makes one.
const addresses = ["10.0.0.1", "192.168.1.1", "169.254.1.1", "127.0.0.2", "0x0a000001", "167772161", "012.0.0.1"];
const longAddresses = ["[fd00::1]", "[::ffff:10.0.0.1]", "[fe80::1]"];
const names = ["intranet", "db.internal", "db.internal.", "printer.local", "a.localhost"];
test.each([...addresses, ...longAddresses, ...names])("%s stays out, whatever the deployment lists", (name) => {
  const { host } = new URL(`https://${name}/`);
  expect(hostRefusal(`https://${name}/`, [name, host])).toContain("not a public host name");
});
