/** Makes Miniflare start workerd through workerd-guard.sh, so that workerd ends with this process. */

import { accessSync, constants } from "node:fs";
import { join } from "node:path";
import { loadTool, packagePath } from "./tools.ts";

const guardPath = join(packagePath, "src/tools/local/workerd-guard.sh");

/** Call this before Miniflare starts. Without a POSIX shell it has no effect. */
export function guardWorkerd(projectPath?: string): void {
  if (process.platform === "win32" || process.env["DURABLE_RAFT_WORKERD"] !== undefined || !canRunGuard()) return;
  process.env["DURABLE_RAFT_WORKERD"] =
    process.env["MINIFLARE_WORKERD_PATH"] ?? loadTool("workerd", projectPath).default;
  process.env["MINIFLARE_WORKERD_PATH"] = guardPath;
}

/** Some package managers install files without their modes. */
function canRunGuard(): boolean {
  try {
    accessSync(guardPath, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
