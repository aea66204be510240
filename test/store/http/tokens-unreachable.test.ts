/** Tests what a token opens while the group with the tokens is out of reach. */

import { expect, test } from "vitest";
import { defaultTimeoutMs } from "../../../src/group/base/target.ts";
import { systemGroup } from "../../../src/support/settings/env.ts";
import { faults } from "../../group/faults.ts";
import { elapse, useVirtualTime } from "../../group/virtual-time.ts";
import { failure, TestClient } from "./client.ts";

useVirtualTime();

test("nothing, and the client learns that it may try again", async () => {
  const client = new TestClient(undefined, { API_TOKEN: "first-admin" });
  client.nodes.group(systemGroup).fail(faults.throwing);
  const authorization = `Bearer dr_${"0".repeat(16)}_${"0".repeat(40)}`;
  const { value, elapsedMs } = await elapse(client.get("/v1/kv", { authorization }));
  expect(value.headers.get("retry-after")).toBe("1");
  expect(await failure(value)).toEqual({ status: 503, code: "unavailable", ambiguous: false });
  expect(elapsedMs).toBeLessThanOrEqual(defaultTimeoutMs);
  expect((await elapse(client.get("/v1/kv", { authorization: "Bearer first-admin" }))).value.status).toBe(200);
});
