/** Detects the end of npm, which cannot notify this process if it is killed. */

import { readFileSync } from "node:fs";

const lookMs = 250;

/** Calls back when npm or its shell has ended. If another program started this process, that program may end first. */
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

/** Debian's shell stays between npm and its script, so the parent of that shell counts too. Those of macOS make way. */
function ancestry(): string {
  try {
    const stat = readFileSync(`/proc/${process.ppid}/stat`, "utf8");
    return `${process.ppid} ${/\((?:da)?sh\) \S (\d+)/.exec(stat)?.[1]}`;
  } catch {
    return String(process.ppid);
  }
}
