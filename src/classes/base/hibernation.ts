/**
 * Finds and refuses the platform's hook `[onHibernate]`.
 *
 * The platform calls the hook of an object that it has already closed to requests, after canceling its timers and open
 * calls (workerd, 2027-01). A node in that state can't be relied on to commit a write. Its attempt would also wake
 * the group just before its leader leaves, so that each hibernation would cost an election and all sockets.
 */

/** The symbol is recognized by its description, because older runtimes have no module to import it from. */
const description = "cloudflare:durable-objects:onHibernate";

/** Returns the key of the hook, if the object has or inherits it. */
export function hibernationKeyOf(object: object | null): symbol | undefined {
  if (object === null) return undefined;
  const key = Object.getOwnPropertySymbols(object).find((one) => one.description === description);
  return key ?? hibernationKeyOf(Object.getPrototypeOf(object) as object | null);
}

export function hibernationError(object: object): TypeError | null {
  const key = hibernationKeyOf(object);
  if (key === undefined || typeof Reflect.get(object, key) !== "function") return null;
  return new TypeError(
    `[onHibernate]() of ${object.constructor.name} can't be used in a replicated object, because durable-raft can't commit ` +
      "a write while the node hibernates. Remove it, and store each change in its call or in an alarm.",
  );
}
