/** Tests the names that visitors can choose. */

import { expect, test } from "vitest";
import { raftStorage } from "../../../src/client/adapters/better-auth.ts";
import { connect } from "../../../src/client/index.ts";
import { TestWorker } from "../../group/test-worker.ts";

const worker = new TestWorker();
const raft = connect({ fetch: (input, init) => worker.send(init.method ?? "GET", input, init) });
const storage = raftStorage(raft);

test("a name that is no valid key works like any other", async () => {
  const names = ["x".repeat(3000), "x".repeat(3001), "ü".repeat(1500), "\uD800", "\uD801", "a\0b", ""];
  for (const [at, name] of names.entries()) {
    expect(await storage.get(name)).toBeNull();
    await storage.set(name, String(at), 60);
  }
  for (const [at, name] of names.entries()) {
    expect(await storage.increment(name, 60)).toBe(at + 1);
    expect(await storage.getAndDelete(name)).toBe(String(at + 1));
  }
});

test("the longest valid name keeps its key, and a hash does not lead to the value of its name", async () => {
  const longest = "y".repeat(2048 - "auth/".length);
  await Promise.all([storage.set(longest, "plain"), storage.set(`${longest}y`, "hashed")]);
  expect(await raft.getText(`auth/${longest}`)).toBe("plain");
  const { entries } = await raft.list({ prefix: "auth/sha256:" });
  expect(await Promise.all(entries.map(({ key }) => storage.get(key.slice("auth/".length))))).toEqual([null]);
});

test("getAndDelete keeps a byte order mark, as get does", async () => {
  await storage.set("marked", "\uFEFFx");
  expect(await storage.getAndDelete("marked")).toBe("\uFEFFx");
});
