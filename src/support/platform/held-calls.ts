/**
 * Lets a method of a replicated class call the store and state machines, as it calls a binding.
 *
 * Such a call must not leave before the method's commit, and its retries need timers, which a method can't have. So the
 * client and `raftGroup` first offer each whole call to the classes. Their function is a global, because the client knows
 * no classes, and a framework's build has its own copy of it.
 */

export const callHolder = Symbol.for("durable-raft.callHolder");

/** Returns a binding of Durable Objects whose calls count towards those that the node may make at once. */
type Limit = <Namespace>(namespace: Namespace) => Namespace;

/** `call` gets the arguments as they are now, with the real bindings among them. */
export type CallHolder = <Args extends readonly unknown[], Result>(
  args: Args,
  call: (args: Args, limit: Limit) => Promise<Result>,
) => Promise<Result> | undefined;

const globals = globalThis as { readonly [callHolder]?: CallHolder };

/** Makes the call after the commit of the running method. Returns undefined, and makes no call, if none is running. */
export const heldCall: CallHolder = (args, call) => globals[callHolder]?.(args, call);

/** Offers the calls of all methods of a class, which return promises, unless they are named in `local`. */
export function holdMethods({ prototype }: { readonly prototype: object }, local: readonly string[]): void {
  for (const [name, member] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
    if (typeof member.value !== "function" || name === "constructor" || local.includes(name)) continue;
    const method = member.value as (...args: unknown[]) => Promise<unknown>;
    const { [name]: value } = {
      [name](this: object, ...args: unknown[]): unknown {
        return heldCall(args, (given) => method.apply(this, given)) ?? method.apply(this, args);
      },
    };
    Object.defineProperty(prototype, name, { value });
  }
}
