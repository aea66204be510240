/** A new group runs the newest rules from its first entry, even while one of its nodes is away. */

import { afterEach, expect, test } from "vitest";
import { ApiClient } from "./api-client.ts";
import { faults } from "./faults.ts";
import { TestGroup } from "./test-group.ts";
import { reset } from "../../../src/tools/local/plugin-reset.ts";

afterEach(async () => {
  faults.clear();
  await reset();
});

test("a new group with one node away takes a counter with a lifetime", async () => {
  const group = new TestGroup();
  faults.silent.add(group.object("n3"));
  const client = new ApiClient(group);
  expect(await client.put("plain", "1")).toBe(201);
  const { status, body } = await client.call("POST", "kv/hits/increment?ttl=1m&max=100&timeout=8s");
  expect({ status, body }).toMatchObject({ status: 201, body: { value: "1" } });
});
