/** Tests the code that the console offers for copying. */

import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { snippetsFor } from "../../../src/tools/console/snippets.ts";

const local = { url: "http://localhost:8787", group: "default", needsToken: false, prefix: "", mayWrite: true };

test("a local cluster needs neither a group nor a token", () => {
  expect(snippetsFor(local)["curl"]).toBe(
    "curl -X PUT http://localhost:8787/v1/kv/hello -d world\ncurl http://localhost:8787/v1/kv/hello",
  );
});

test("a reader gets a read of its own keys in its group", () => {
  const snippets = snippetsFor({ ...local, group: "shop", needsToken: true, prefix: "a/", mayWrite: false });
  expect(Object.keys(snippets)).toHaveLength(4);
  expect(snippets["Worker"]).toContain('connect({ group: "shop" })');
  for (const code of Object.values(snippets)) {
    expect(code).toMatch(/shop[^]*a(?:\/|%2F)hello/);
    expect(code).not.toMatch(/put/i);
  }
  expect(snippets["JavaScript"]).toContain("process.env.RAFT_TOKEN");
});

test("a shell takes a group and a prefix as words", () => {
  const odd = 'it\'s $HOME; "x"';
  const { raftctl } = snippetsFor({ ...local, group: odd, prefix: odd, mayWrite: false });
  const words = execFileSync("sh", ["-c", `printf '%s\\n' ${raftctl}`], { encoding: "utf8" });
  expect(words.trimEnd().split("\n").slice(-3)).toEqual([odd, "get", `${odd}hello`]);
});
