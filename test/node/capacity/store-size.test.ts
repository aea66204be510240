/** Tests what a leader knows about the storages of its peers. */

import { expect, test } from "vitest";
import { countsForMs, decodeStoreSize, encodeStoreSize, PeerSizes } from "../../../src/node/capacity/store-size.ts";

test("a size survives its header, and anything else counts as unknown", () => {
  expect(decodeStoreSize(encodeStoreSize({ bytes: 0, limit: 5 }))).toEqual({ bytes: 0, limit: 5 });
  for (const text of [null, "", "1", "1/0", "-1/2", "1/2/3", "a/b", `${"9".repeat(20)}/1`]) {
    expect(decodeStoreSize(text)).toBeNull();
  }
});

test("the calls of a peer that does not respond update its size, and do not make it count for longer", () => {
  const sizes = new PeerSizes();
  sizes.called("n2", "90/100");
  sizes.failed("n2", 1000);
  sizes.called("n2", "91/100");
  expect([sizes.of("n2", 2000)?.bytes, sizes.of("n2", 1000 + countsForMs)]).toEqual([91, null]);
});

test("a silent peer counts for a minute, and one that nobody calls counts on", () => {
  const sizes = new PeerSizes();
  sizes.heard("n2", "90/100");
  expect(sizes.of("n2", 1e9)).toEqual({ bytes: 90, limit: 100 });
  sizes.failed("n2", 1000);
  sizes.failed("n2", 50_000);
  expect(sizes.of("n2", 1000 + countsForMs - 1)).not.toBeNull();
  expect(sizes.of("n2", 1000 + countsForMs)).toBeNull();
  sizes.heard("n2", "80/100");
  expect(sizes.of("n2", 1e9)).toEqual({ bytes: 80, limit: 100 });
  sizes.heard("n2", null);
  expect(sizes.of("n2", 1e9)).toBeNull();
});
