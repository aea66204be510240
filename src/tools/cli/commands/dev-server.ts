/** Runs the application's dev server for as long as `raftctl dev` runs. */

import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { constants } from "node:os";
import { spawn } from "cross-spawn";
import { listProcesses } from "../lock/processes.ts";

/** Returns the exit code of the command, which gets the terminal. Throws an `Error` if it does not start. */
export async function runDevServer([program = "", ...words]: readonly string[], environment?: string): Promise<number> {
  const env = { ...process.env, ...(environment !== undefined && { CLOUDFLARE_ENV: environment }) };
  const child = spawn(program, words, { stdio: "inherit", env });
  const end = (): void => {
    if (child.pid !== undefined) terminate(child.pid);
  };
  process.once("exit", end);
  try {
    const [code, signal] = (await once(child, "exit")) as [number | null, NodeJS.Signals];
    return code ?? 128 + constants.signals[signal];
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    throw new Error(`There is no command ${program}.`, { cause: error });
  } finally {
    process.off("exit", end);
  }
}

/**
 * The shell between npm and its script does not pass signals on, so each descendant gets its own. A process in another
 * session, such as a browser that the dev server has opened, keeps running.
 */
function terminate(command: number): void {
  if (process.platform === "win32") return void spawnSync("taskkill", ["/pid", String(command), "/t", "/f"]);
  const all = listProcesses(0) ?? [];
  const ownSession = all.find(({ pid }) => pid === process.pid)?.session;
  const found = new Set([command]);
  // The iteration also visits what it adds.
  for (const member of found) {
    for (const { pid, parent, session } of all) if (parent === member && session === ownSession) found.add(pid);
    try {
      process.kill(member, "SIGTERM");
    } catch {
      // It has ended since the listing.
    }
  }
}
