/** Runs `npm start` as a terminal does: in its own process group, with its output. */

import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { vi } from "vitest";
import { patience } from "./patience.ts";
import { projectPath } from "../../harness/source-tree.ts";

export class StartProcess {
  output = "";
  private readonly child: ChildProcess;
  private readonly exited: Promise<number | null>;

  constructor(words: readonly string[], cwd = projectPath) {
    // As npm runs it, without npm's own half second.
    this.child = spawn(process.execPath, ["scripts/start.ts", ...words], {
      cwd,
      detached: true,
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const stream of [this.child.stdout, this.child.stderr]) {
      stream?.setEncoding("utf8").on("data", (text: string) => {
        this.output += text;
      });
    }
    this.exited = new Promise((resolve) => {
      this.child.on("close", (code) => resolve(code));
    });
  }

  /** Waits until the cluster serves, and gives its address. */
  async ready(): Promise<string> {
    const address = /on (http:\/\/\S+), (\S+) leads in term \d+/;
    await vi.waitUntil(() => this.output.includes("Ctrl-C stops.") || this.child.exitCode !== null, patience);
    const match = address.exec(this.output);
    if (match?.[1] === undefined) throw new Error(`npm start named no address or no leader: ${this.output}`);
    return match[1];
  }

  /** The exit code; null when a signal ended it. */
  exit(): Promise<number | null> {
    return this.exited;
  }

  async kill(signal: NodeJS.Signals): Promise<number | null> {
    this.child.kill(signal);
    return this.exited;
  }

  /** The processes of its group that still run: itself, workerd, and whatever else it started. */
  async survivors(): Promise<string[]> {
    const living = (): string[] =>
      execFileSync("ps", ["-eo", "pgid=,stat=,args="], { encoding: "utf8" })
        .split("\n")
        .filter((line) => new RegExp(`^\\s*${this.child.pid} +[^Z]`).test(line));
    // The kernel takes a moment to end what was killed.
    await vi.waitUntil(() => living().length === 0, patience).catch(() => {});
    return living();
  }
}
