/** Ends all process groups and deletes all files of a run, however the run ends. */

import { type ChildProcess, spawn } from "node:child_process";
import { resolve } from "node:path";

export class Reaper {
  private readonly living = new Set<number>();
  private readonly child: ChildProcess;

  /** @param folder the folder of the processes' storage */
  constructor(folder: string) {
    // In its own group, so that killing the run's group does not kill this process too.
    this.child = spawn("sh", [resolve(import.meta.dirname, "reaper.sh"), folder], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    this.child.unref();
    this.child.stdin?.on("error", () => {});
    process.once("exit", () => this.killAll());
  }

  started(group: number): void {
    this.living.add(group);
    this.child.stdin?.write(`+${group}\n`);
  }

  ended(group: number): void {
    this.living.delete(group);
    this.child.stdin?.write(`-${group}\n`);
  }

  private killAll(): void {
    for (const group of this.living) killGroup(group, "SIGKILL");
  }
}

/** Signals all processes of a group. A group that has ended is ignored. */
export function killGroup(group: number, signal: NodeJS.Signals): void {
  try {
    process.kill(-group, signal);
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ESRCH")) throw error;
  }
}
