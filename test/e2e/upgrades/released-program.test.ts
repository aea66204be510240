/** Tests that a program written for the first release compiles and runs unchanged. */

import { afterAll, beforeAll, expect, test } from "vitest";
import { type LocalCluster, startTestCluster } from "../../support/test-cluster.ts";

let cluster: LocalCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ entry: "test/support/released-program.ts" });
});

afterAll(() => cluster.stop());

async function send(path: string, body?: string): Promise<string> {
  const response = await fetch(new URL(path, cluster.url), body === undefined ? {} : { method: "POST", body });
  const text = await response.text();
  expect([response.status, text]).toEqual([200, text]);
  return text;
}

test("commands return the results of apply or foresee", async () => {
  expect([await send("/", "one"), await send("/", "two")]).toEqual(["1", "2"]);
  expect(JSON.parse(await send("/batch", "three\nfour"))).toEqual(["3", "4"]);
  expect(await send("/")).toBe("one\ntwo\nthree\nfour");
  expect(Number(await send("/?query=predictions"))).toBeGreaterThan(0);
});

test("a stream goes on while owesMessages returns true", async () => {
  expect(await send("/read?notes=4")).toBe("one\ntwo\nthree\nfour");
});

test("nodes understand the released calls", async () => {
  const { role, refusal } = JSON.parse(await send("/status")) as { readonly role: string; readonly refusal: string };
  expect([role, refusal]).toEqual(["voter", "bad_request"]);
});
