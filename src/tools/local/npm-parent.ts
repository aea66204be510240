/** Detects the end of npm, which cannot notify this process if it is killed. */

import { readFileSync } from "node:fs";

const lookMs = 250;

/**
 * Calls back when npm or its shell has ended. It does nothing unless npm has started this process, because another
 * parent may end before this process does.
 */
export function onOrphaned(orphaned: () => void): void {
  if (process.env["npm_lifecycle_event"] === undefined) return;
  const first = ancestry();
  const timer = setInterval(() => {
    if (ancestry() === first) return;
    clearInterval(timer);
    orphaned();
  }, lookMs);
  timer.unref();
}

/**
 * Returns a text that changes when this process loses its parent. Debian's shell stays between npm and its script, so
 * the parent of that shell counts too. The shells of macOS replace themselves with the script.
 */
function ancestry(): string {
  try {
    const stat = readFileSync(`/proc/${process.ppid}/stat`, "utf8");
    return `${process.ppid} ${/\((?:da)?sh\) \S (\d+)/.exec(stat)?.[1]}`;
  } catch {
    return String(process.ppid);
  }
}
