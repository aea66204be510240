/**
 * Takes the place of the main export in a test runner, so that existing tests reach a wrapped class as a plain Durable Object.
 *
 * It imports nothing, because those tests often run in Node, or in a runtime that is too old for the library.
 */

/**
 * Throws if this module runs in a deployed Worker, which would serve without replication, and on other data. The test
 * uses only globals, because a deployment can have any variable. Every version of vitest sets its global before it
 * loads a module.
 */
function refuseDeployment(): void {
  if ("__vitest_worker__" in globalThis || !("WebSocketPair" in globalThis && "HTMLRewriter" in globalThis)) return;
  throw new Error(
    "durable-raft/plain replicates nothing, so it runs only in tests. Remove its alias or condition from the build of this Worker.",
  );
}

refuseDeployment();

/** Returns the class as it is. */
export function replicate<Class>(plain: Class): Class {
  // A minifier inlines a function that only returns its argument, and then drops this module with its check.
  refuseDeployment();
  return plain;
}

/** Returns the class as it is, so its objects never move. */
export function movable<Class>(plain: Class, _options?: unknown): Class {
  return replicate(plain);
}

/** Returns the binding with the members that `replicas` adds. Its stubs are those of the platform, or of the test's mock. */
export function replicas<Binding>(binding: Binding, _env?: object): Binding {
  if (Object(binding) !== binding) return binding;
  const namespace = binding as DurableObjectNamespace;
  const added: Readonly<Record<string | symbol, unknown>> = {
    __proto__: null,
    // Objects stay in the old class, where the tests look for them.
    movingFrom: (old: unknown) => replicas(old),
    move: () => Promise.resolve("plain"),
    ...namedStubs(namespace),
  };
  return new Proxy(namespace, {
    get(target, name) {
      const member: unknown = added[name] ?? Reflect.get(target, name);
      // The platform's methods refuse a proxy as their `this`.
      return typeof member === "function" && name !== "constructor" && isOfPlatform(target)
        ? (member.bind(target) as unknown)
        : member;
    },
  }) as Binding;
}

/** The platform's `get` takes no name, and old runtimes have no `getByName`. The ids of a mock are often strings, so it keeps its `get`. */
function namedStubs(namespace: DurableObjectNamespace): object {
  type Options = DurableObjectNamespaceGetDurableObjectOptions;
  const getByName = (name: string, options?: Options): unknown => namespace.get(namespace.idFromName(name), options);
  const get = (which: string | DurableObjectId, options?: Options): unknown =>
    typeof which === "string" ? getByName(which, options) : namespace.get(which, options);
  return { ...(!("getByName" in namespace) && { getByName }), ...(isOfPlatform(namespace) && { get }) };
}

function isOfPlatform(namespace: object): boolean {
  const prototype = Object.getPrototypeOf(namespace) as { readonly constructor?: { readonly name: string } } | null;
  return /^(?:Loopback)?DurableObjectNamespace$/.test(prototype?.constructor?.name ?? "");
}
