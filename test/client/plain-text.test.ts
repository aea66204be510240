/** Tests that no token is sent unencrypted to a public host, with a mock as `fetch`. */

import { BlockList } from "node:net";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { isExposed } from "../../src/client/base/plain-text.ts";
import { connect } from "../../src/client/index.ts";
import { checkExposure } from "../../src/tools/cli/settings.ts";
import { Random } from "../simulation/core/random.ts";

const fetch = vi.fn(() => Promise.reject(new Error("not sent")));
beforeEach(() => {
  vi.stubGlobal("fetch", fetch);
  vi.spyOn(console, "warn").mockReturnValue();
});
afterEach(() => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
});

test.each([
  "http://shop.example.com",
  " HTTP://Shop.Example.com.:8787/raft",
  "http:shop.example.com",
  "http://localhost.example.com",
  "http://10.0.0.1.example.com",
  "http://shop.internal.example.com",
  "http://localhost:pw@example.com",
  "http://shop.xn--p1ai",
  "http://203.0.113.7",
  "http://3405803783",
  "http://[2001:db8::1]",
  "http://[::ffff:203.0.113.7]",
  "http://[fc::1]",
])("%s gets no credentials", (url) => {
  for (const options of [{}, { fetch }]) expect(() => connect(url, { token: "t", ...options })).toThrow("Use https://");
  for (const secret of [{ token: "t" }, { user: "ann:p" }]) {
    expect(() => checkExposure({ url, ...secret })).toThrow("Use https://");
  }
  expect(() => [connect(url), connect(url, { token: "t", fetch: { fetch } })]).not.toThrow();
});

test.each([
  "https://shop.example.com",
  "shop.example.com",
  "http://localhost:8787",
  "http://store:8787",
  "http://host.docker.internal",
  "http://store.flycast",
  "http://etcd.default.svc",
  "http://etcd.default.svc.cluster.local.",
  "http://etcd-0.etcd-headless:2379",
  "http://etcd-0.etcd:2379",
  "http://[::1]",
  "http://[fd12::1]",
])("%s may get a token", (url) => {
  for (const options of [{}, { fetch }]) expect(() => connect(url, { token: "t", ...options })).not.toThrow();
});

test("an IPv4 address is public unless it is in a private network", () => {
  const networks = new BlockList();
  const ranges = "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.168.0.0/16";
  for (const [start = "", bits] of ranges.split(" ").map((one) => one.split("/"))) {
    networks.addSubnet(start, Number(bits));
  }
  const random = new Random(1);
  const addresses = Array.from({ length: 5000 }, () => {
    const first = random.pick([10, 100, 169, 172, 192, random.below(256)]);
    return [first, random.below(256), random.below(256), random.below(256)].join(".");
  });
  expect(addresses.filter((address) => isExposed(`http://${address}`) === networks.check(address))).toEqual([]);
});
