/** Runs a command of this project with its output on the terminal. */

import { spawn } from "node:child_process";
import { getPriority, setPriority } from "node:os";
import { createInterface } from "node:readline";
import { projectPath } from "../../test/harness/deployment.ts";
import { quietEnvironment } from "../../test/harness/quiet.ts";

export interface CommandResult {
  /** 1 if a signal ended the command. */
  readonly exitCode: number;
  readonly output: string;
}

export interface RunOptions {
  /** By default the root of this project. */
  readonly cwd?: string;
  /** The lines to hide. */
  readonly noise?: RegExp;
  readonly variables?: NodeJS.ProcessEnv;
  /** Lets other processes go first, like `nice -n 5`. */
  readonly isNice?: boolean;
}

/** Runs the program at `path` with this version of Node.js. */
export function runNode(path: string, words: readonly string[], options: RunOptions = {}): Promise<CommandResult> {
  const { cwd = projectPath, noise = /(?!)/, variables = {}, isNice = false } = options;
  const child = spawn(process.execPath, [path, ...words], {
    cwd,
    env: { ...process.env, ...quietEnvironment, ...variables, ...(process.stdout.isTTY && { FORCE_COLOR: "1" }) },
    stdio: ["ignore", "pipe", "pipe"],
  });
  if (isNice && child.pid !== undefined) setPriority(child.pid, Math.min(getPriority() + 5, 19));
  let output = "";
  createInterface(child.stdout).on("line", (line) => {
    if (noise.test(line)) return;
    output += `${line}\n`;
    process.stdout.write(`${line}\n`);
  });
  createInterface(child.stderr).on("line", (line) => {
    if (!noise.test(line)) process.stderr.write(`${line}\n`);
  });
  return new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (exitCode) => resolve({ exitCode: exitCode ?? 1, output }));
  });
}
