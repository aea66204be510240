/** Tests the parameter that libraries add to bypass caches. */

import { expect, test } from "vitest";
import { Parameters, refuseParameters } from "../../../src/store/http/parameters.ts";

const requestOf = (method: string, query: string) => new Request(`https://example.com/?${query}`, { method });

test.each(["GET", "HEAD"])("%s may have _, but no other unknown parameter", (method) => {
  expect(new Parameters(requestOf(method, "prefix=n&_=1700000000"), ["prefix"]).text("prefix")).toBe("n");
  expect(() => refuseParameters(requestOf(method, "_=1"))).not.toThrow();
  expect(() => refuseParameters(requestOf(method, "_=1&_x=1"))).toThrow("no parameters");
});

test("a deletion refuses it, because it may be the rest of a prefix", () => {
  expect(() => new Parameters(requestOf("DELETE", "prefix=a&_=1"), ["prefix"])).toThrow("Unknown parameter _");
});
