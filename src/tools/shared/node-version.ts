/** Refuses an old Node, on which a missing feature would fail later, and hide the cause. */

const oldestMajor = 26;

export function requireNode(version: string): void {
  if (Number(version.split(".")[0]) >= oldestMajor) return;
  throw new Error(
    `durable-raft needs Node ${oldestMajor} or later, not ${version}. Update Node, and remove the package node if your project has it.`,
  );
}
