/** Tests the overwrite of a file that has a second name, which no rename can replace. */

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { expect, onTestFinished, test, vi } from "vitest";
import type { CliError } from "../../../../src/tools/cli/exit.ts";
import { writePath } from "../../../../src/tools/cli/files/paths.ts";

const [long, short] = ["l".repeat(3_000_000), "short"];

/** Returns both names. */
function linked(content: string): [string, string] {
  const folder = fs.mkdtempSync(join(tmpdir(), "durable-raft-paths-"));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const names: [string, string] = [join(folder, "one"), join(folder, "two")];
  fs.writeFileSync(names[0], content);
  fs.linkSync(...names);
  return names;
}

test.each([
  { name: "longer", before: short, after: long },
  { name: "shorter", before: long, after: short },
])("the handler of Ctrl-C finds the old content or the $name one", async ({ before, after }) => {
  const [one, two] = linked(before);
  const sizes = new Set<number>();
  const look = (): void => {
    sizes.add(fs.statSync(two).size);
    turn = setImmediate(look);
  };
  let turn = setImmediate(look);
  await writePath(one, Readable.from([after])).finally(() => clearImmediate(turn));
  expect([...sizes]).toEqual([before.length]);
  expect(fs.readFileSync(two, "utf8") === after).toBe(true);
});

test("a full disk leaves the old content, and the error names a file with the new one", async () => {
  const [one, two] = linked(short);
  const { writeSync } = fs;
  const spy = vi
    .spyOn(fs, "writeSync")
    .mockImplementationOnce(writeSync)
    .mockImplementationOnce(() => {
      throw Object.assign(new Error("no space left on device"), { syscall: "write" });
    });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  const { hint } = (await writePath(one, Readable.from([long])).catch((error: unknown) => error)) as CliError;
  const [, draft = ""] = /is in (.*)\.$/.exec(hint) ?? [];
  onTestFinished(() => fs.rmSync(draft));
  expect([fs.readFileSync(two, "utf8"), fs.statSync(draft).size]).toEqual([short, long.length]);
});
