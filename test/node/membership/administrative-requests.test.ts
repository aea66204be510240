/** Tests valid and invalid bodies of administrative calls. */

import { describe, expect, test } from "vitest";
import { readJoinRequest } from "../../../src/node/membership/administrative-requests.ts";

const bytes = (value: unknown): Uint8Array =>
  new TextEncoder().encode(typeof value === "string" ? value : JSON.stringify(value));
const noJson = ["", "{", "null", "[]", "7", '"x"', "\ufeff{}", "{}"];

describe("a request to join", () => {
  const request = {
    groupId: "f00d",
    first: { voters: ["n1"], learners: ["n2"] },
    storageIds: { n1: "a" },
    appliedIndex: 7,
    force: false,
    locationHint: null,
  };

  test("comes out as it went in", () => {
    expect(readJoinRequest(bytes(request))).toEqual(request);
  });

  test.each([
    ...noJson,
    { ...request, groupId: "" },
    { ...request, first: { voters: [], learners: ["n2"] } },
    { ...request, first: { voters: ["n1"], learners: "n2" } },
    { ...request, first: { voters: ["a/b"], learners: [] } },
    { ...request, storageIds: { n1: 7 } },
    { ...request, storageIds: ["a"] },
    { ...request, appliedIndex: -1 },
    { ...request, appliedIndex: 0.5 },
    { ...request, force: 1 },
    { ...request, locationHint: "a/b" },
  ])("is not %j", (body) => {
    expect(readJoinRequest(bytes(body))).toBeNull();
  });
});
