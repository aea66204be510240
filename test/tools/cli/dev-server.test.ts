/** Tests the command that `raftctl dev` runs beside the store. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { resolve } from "node:path";
import { expect, test, vi } from "vitest";
import { runDevServer } from "../../../src/tools/cli/commands/dev-server.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { prepareWords } from "../../../src/tools/cli/words.ts";

vi.setConfig({ testTimeout: 60_000 });

test("the command gets the environment of --env, and its exit code is returned", async () => {
  expect(await runDevServer(["sh", "-c", 'test "$CLOUDFLARE_ENV" = staging && exit 7'], "staging")).toBe(7);
});

test("a missing command is named", async () => {
  await expect(runDevServer(["no-such-server"])).rejects.toThrow("There is no command no-such-server.");
});

test("a flag behind the command needs --", () => {
  expect(() => prepareWords(createProgram(), ["dev", "vite", "--port", "3000"])).toThrow("to raftctl or to vite");
});

test("a server behind a shell ends with raftctl", async () => {
  const module = JSON.stringify(resolve(import.meta.dirname, "../../../src/tools/cli/commands/dev-server.ts"));
  const program = `process.on("SIGTERM", () => process.exit());
    require(${module}).runDevServer(["sh", "-c", "sleep 100 & echo started; wait"]);`;
  const raftctl = spawn(process.execPath, ["-e", program]);
  await once(raftctl.stdout, "data");
  raftctl.kill();
  // The output closes only when all processes that have inherited it have ended.
  expect(await once(raftctl, "close")).toEqual([0, null]);
});
