/**
 * Reads `RAFT_MOVE_BACK`.
 *
 * `movable` moves the objects of a plain Durable Object class into a replicated one. This variable lists the bindings
 * for which the operator wants the opposite direction.
 */

/** Returns the bindings whose objects move back. The dashboard and `--var` give a text in place of a list. */
export function movingBack(env: object): readonly string[] {
  const names: unknown = Reflect.get(env, "RAFT_MOVE_BACK") ?? [];
  return JSON.stringify(names).match(/[^\s,"\\[\]]+/g) ?? [];
}
