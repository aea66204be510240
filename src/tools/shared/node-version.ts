/** Refuses an old Node, on which a missing feature would fail later, and hide the cause. */

const oldestMajor = 26;

export function requireNode(): void {
  const { node } = process.versions;
  if (Number(node.split(".")[0]) < oldestMajor)
    throw new Error(`durable-raft needs Node ${oldestMajor} or later, not ${node}. Update Node.`);
}
