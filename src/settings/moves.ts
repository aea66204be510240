/** Reads `RAFT_MOVE_BACK`. */

/** Returns the bindings whose objects move back. The dashboard and `--var` give a text in place of a list. */
export function movingBack(env: object): readonly string[] {
  const names: unknown = Reflect.get(env, "RAFT_MOVE_BACK") ?? [];
  return JSON.stringify(names).match(/[^\s,"\\[\]]+/g) ?? [];
}
