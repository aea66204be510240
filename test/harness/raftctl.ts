/** Builds `raftctl` from its source, and runs it as a process. */

import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { transformSync } from "esbuild";
import { bundleRaftctl } from "../../src/tools/bundles/raftctl.ts";

export interface Result {
  readonly code: number | null;
  readonly output: string;
  readonly errors: string;
}

export interface Running {
  readonly child: ChildProcess;
  readonly result: Promise<Result>;
}

let builtPath: string | undefined;

/** Returns the path of the program, which is built once for all tests of a process. */
export function raftctlProgram(): string {
  return (builtPath ??= writeProgram());
}

/** Puts the command into a folder for the PATH. */
export function buildRaftctl(folder: string): void {
  const program = raftctlProgram();
  const command = `NODE_COMPILE_CACHE='${dirname(program)}' exec '${process.execPath}' '${program}' "$@"`;
  writeFileSync(join(folder, "raftctl"), `#!/bin/sh\n${command}\n`, { mode: 0o755 });
}

/** Tests start it hundreds of times, so its comments and indentation go, and Node keeps what it has compiled beside it. */
function writeProgram(): string {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-program-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, "raftctl.cjs");
  writeFileSync(path, transformSync(bundleRaftctl().text, { minifyWhitespace: true, legalComments: "none" }).code);
  return path;
}

export class Raftctl {
  private readonly folder: string;
  private readonly url: string;
  private readonly children: ChildProcess[] = [];

  /** Scripts run in `folder`, and find the command by its name. */
  constructor(folder: string, url: string) {
    this.folder = folder;
    this.url = url;
    buildRaftctl(folder);
  }

  /** Starts a script of bash in a session of its own. */
  start(script: string, input = ""): Running {
    const env = {
      PATH: `${this.folder}:${process.env["PATH"]}`,
      XDG_CONFIG_HOME: join(this.folder, "settings"),
      RAFT_URL: this.url,
    };
    const child = spawn("bash", ["--norc", "-c", script], { cwd: this.folder, env, detached: true });
    this.children.push(child);
    const texts = { output: "", errors: "" };
    child.stdout.setEncoding("utf8").on("data", (text: string) => (texts.output += text));
    child.stderr.setEncoding("utf8").on("data", (text: string) => (texts.errors += text));
    child.stdin.on("error", () => {}).end(input);
    return { child, result: new Promise((resolve) => child.on("close", (code) => resolve({ code, ...texts }))) };
  }

  /** Ends the scripts that a failed test has left running. */
  stop(): void {
    for (const { pid, exitCode, signalCode } of this.children) {
      if (pid !== undefined && exitCode === null && signalCode === null) process.kill(-pid, "SIGKILL");
    }
  }

  async run(script: string, input = ""): Promise<Result> {
    return await this.start(script, input).result;
  }
}
