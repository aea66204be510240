/** Tests the command that `watch` runs for each change. */

import { expect, test } from "vitest";
import { runFor, splitOperands } from "../../../src/tools/cli/commands/watch-command.ts";
import type { Change } from "../../../src/client/index.ts";

function split(text: string): ReturnType<typeof splitOperands> {
  const line = text.split(" ");
  return splitOperands(
    line.filter((word) => word !== "--"),
    line,
  );
}

test.each([
  ["a -- sh", ["a"], ["sh"]],
  ["a b -- sh -c x", ["a", "b"], ["sh", "-c", "x"]],
  ["-- a sh", ["a", "sh"], []],
  ["+a -- -z", ["+a", "-z"], []],
])("watch %s has the keys %j and the command %j", (text, keys, command) => {
  expect(split(text)).toEqual({ keys, command });
});

test("a word after -- that is no program is refused", () => {
  expect(() => split("a/1 -- a/9")).toThrow("The command a/9 was not found.");
});

test.each([
  ["a small value in a variable", "a\nb", String.raw`test "$ETCD_WATCH_VALUE$RAFTCTL_VALUE_FILE" = '"a\nb"'`, 0],
  [
    "a large value in a file",
    "\0".repeat(1e6),
    'test -z "$ETCD_WATCH_VALUE" && test $(wc -c < "$RAFTCTL_VALUE_FILE") = 1000000',
    1,
  ],
])("the command of a watch gets %s", async (_, text, script, count) => {
  const change = { type: "put", entry: { key: "a", modRevision: 2, value: new TextEncoder().encode(text) } } as Change;
  const warnings: string[] = [];
  await runFor(change, ["sh", "-c", script], new AbortController().signal, (one) => void warnings.push(one));
  expect(warnings).toHaveLength(count);
});
