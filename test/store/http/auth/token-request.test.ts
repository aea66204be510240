/** Tests that a stored token can't pass for the secret of the deployment. */

import { expect, test } from "vitest";
import { readRights, warningOf } from "../../../../src/store/http/auth/token-request.ts";
import { authorOf } from "../../../../src/group/base/log.ts";

test("a token named API_TOKEN gets a warning, and another author in the log", () => {
  expect(warningOf(readRights({ name: "API_TOKEN", role: "admin" }, ["*"])).warning).toContain("API_TOKEN");
  expect(authorOf({ name: "API_TOKEN", scope: "1" }).by).not.toBe(authorOf(undefined).by);
});
