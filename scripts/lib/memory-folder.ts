/** Finds a place for the temporary files of tests. */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const memoryPath = "/dev/shm";
const minFreeBytes = 6e9;

/**
 * Creates a folder in memory, which is deleted when this process exits. Returns null where there is no such file system, where it
 * is small, or where programs can't run from it.
 *
 * workerd waits for the disk in its only thread. On a busy disk all nodes of a test stand still for longer than an election timeout.
 */
export function createMemoryFolder(): string | null {
  try {
    const { bavail, bsize } = statfsSync(memoryPath);
    if (bavail * bsize < minFreeBytes) return null;
    const folder = mkdtempSync(join(memoryPath, "durable-raft-"));
    process.on("exit", () => rmSync(folder, { recursive: true, force: true, maxRetries: 3 }));
    const program = join(folder, "program");
    writeFileSync(program, "#!/bin/sh\n", { mode: 0o700 });
    execFileSync(program);
    return folder;
  } catch {
    return null;
  }
}
