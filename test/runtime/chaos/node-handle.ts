/** Controls a node's process group: starts, kills, pauses and resumes it, and reads its output. */

import { type ChildProcess, spawn } from "node:child_process";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { projectPath } from "../../harness/deployment.ts";
import { quietEnvironment } from "../../harness/quiet.ts";
import type { ReadyLine } from "./node-process.ts";
import type { NodeSettings } from "./node-server.ts";
import { killGroup, type Reaper } from "./reaper.ts";

export type NodeState = "down" | "starting" | "up" | "paused";

const startWithinMs = 60_000;

export class NodeHandle {
  state: NodeState = "down";
  /** The address of the current or last process. */
  url: string | null = null;
  /** Describes an unexpected end of the process. */
  endedByItself: string | null = null;
  private readonly settings: NodeSettings;
  private readonly word: string;
  private readonly reaper: Reaper;
  private readonly onLine: (line: string) => void;
  private child: ChildProcess | null = null;
  private isKilled = false;
  private exited: Promise<void> = Promise.resolve();

  /** @param word prefix of all paths that the process serves */
  constructor(settings: NodeSettings, word: string, reaper: Reaper, onLine: (line: string) => void) {
    this.settings = settings;
    this.word = word;
    this.reaper = reaper;
    this.onLine = onLine;
  }

  get id(): string {
    return this.settings.node;
  }

  /** The id of its process group, while it runs. */
  get group(): number | undefined {
    return this.child?.pid;
  }

  /** Starts the process and waits until it serves. */
  async start(): Promise<void> {
    if (this.state !== "down") return;
    this.state = "starting";
    this.isKilled = false;
    const child = spawn(
      process.execPath,
      [resolve(projectPath, "test/runtime/chaos/node-process.ts"), JSON.stringify(this.settings)],
      {
        cwd: projectPath,
        env: { ...process.env, ...quietEnvironment },
        // A separate process group, so that workerd is killed and paused with its parent.
        detached: true,
        stdio: ["pipe", "pipe", "pipe"],
      },
    );
    this.child = child;
    const group = child.pid ?? 0;
    this.reaper.started(group);
    let said = "";
    child.stderr.setEncoding("utf8").on("data", (text: string) => (said = (said + text).slice(-4000)));
    this.exited = new Promise((done) => {
      child.once("close", (code, signal) => {
        if (!this.isKilled) this.endedByItself = `${this.id} ended with ${signal ?? code}: ${said}`;
        // The rest of the group has lost its parent.
        killGroup(group, "SIGKILL");
        this.reaper.ended(group);
        if (this.child === child) {
          this.state = "down";
          this.child = null;
        }
        done();
      });
    });
    this.url = `${await untilReady(child, this.onLine, () => said)}/${this.word}`;
    // The process may have been killed as soon as it was ready.
    if (this.child === child) this.state = "up";
  }

  /** Kills all processes of the node at once, like a power failure. */
  async kill(): Promise<void> {
    this.interrupt();
    await this.exited;
  }

  /** Kills without waiting for the end. */
  interrupt(): void {
    this.isKilled = true;
    if (this.child?.pid !== undefined) killGroup(this.child.pid, "SIGKILL");
  }

  pause(): void {
    if (this.state !== "up" || this.child?.pid === undefined) return;
    killGroup(this.child.pid, "SIGSTOP");
    this.state = "paused";
  }

  wake(): void {
    if (this.state !== "paused" || this.child?.pid === undefined) return;
    killGroup(this.child.pid, "SIGCONT");
    this.state = "up";
  }
}

/** Resolves with the address of the process. Rejects if the process ends first. */
function untilReady(child: ChildProcess, onLine: (line: string) => void, said: () => string): Promise<string> {
  return new Promise((done, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`a node did not start in ${startWithinMs / 1000} s`)),
      startWithinMs,
    );
    child.once("error", reject);
    child.once("close", (code, signal) => {
      clearTimeout(timer);
      reject(new Error(`a node's process ended with ${signal ?? code}: ${said()}`));
    });
    if (child.stdout === null) throw new Error("a process has no output");
    createInterface(child.stdout).on("line", (line) => {
      const url = readyUrl(line);
      if (url === null) return onLine(line);
      clearTimeout(timer);
      done(url);
    });
  });
}

function readyUrl(line: string): string | null {
  if (!line.includes('"process ready"')) return null;
  return (JSON.parse(line) as ReadyLine).url;
}
