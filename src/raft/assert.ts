/** Assertions of the protocol's invariants. */

/**
 * A condition that the protocol guarantees did not hold. The turn is rolled back, and the node restarts from its
 * storage.
 */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}
