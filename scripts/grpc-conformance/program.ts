/** Runs other programs, none of which outlives this process. */

import assert from "node:assert/strict";
import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { eventually } from "./suite.ts";

const running = new Set<Program>();
process.on("exit", () => void endPrograms());

/** Programs get no settings of the user, which could name other servers. */
const environment = { PATH: process.env["PATH"], ETCDCTL_API: "3", NO_COLOR: "1" };
const runTimeoutMs = 120_000;

export class Program {
  /** Standard output. */
  output = "";
  /** Both outputs. */
  log = "";
  /** The exit code; null after a signal. */
  readonly ended: Promise<number | null>;
  private readonly child: ChildProcessWithoutNullStreams;

  constructor(command: string, words: readonly string[], variables: Readonly<Record<string, string>> = {}) {
    this.child = spawn(command, words, { env: { ...environment, ...variables } });
    running.add(this);
    this.child.stdin.on("error", () => {});
    this.child.stdout.setEncoding("utf8").on("data", (text: string) => (this.output += text));
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => (this.log += text));
    }
    this.ended = new Promise<number | null>((resolve) => this.child.on("close", resolve)).finally(() =>
      running.delete(this),
    );
  }

  write(text: string): void {
    this.child.stdin.write(text);
  }

  /** Waits until the program has printed this. */
  prints(pattern: RegExp, timeoutMs?: number): Promise<RegExpExecArray> {
    return eventually(
      () => pattern.exec(this.log) ?? assert.fail(`no ${pattern} in: ${this.log.slice(-2000)}`),
      timeoutMs,
    );
  }

  /** Returns the standard output. Throws an error with the end of both outputs if the program fails. */
  async finish(input = ""): Promise<string> {
    const timer = setTimeout(() => void this.kill(), runTimeoutMs);
    this.child.stdin.end(input);
    const code = await this.ended.finally(() => clearTimeout(timer));
    if (code !== 0) throw new Error(`exit code ${code}: ${this.log.slice(-2000)}`);
    return this.output;
  }

  kill(signal: NodeJS.Signals = "SIGKILL"): Promise<number | null> {
    this.child.kill(signal);
    return this.ended;
  }
}

export async function endPrograms(): Promise<void> {
  await Promise.all([...running].map((program) => program.kill()));
}

export function isInstalled(command: string): boolean {
  return spawnSync(command, ["--help"], { stdio: "ignore" }).error === undefined;
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}
