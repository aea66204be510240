/** What callers do with namespaces, stubs and results. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-argument, typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return

import type { Kind, Loose } from "./desk.ts";

export interface Caller {
  readonly kind: Kind;
  readonly namespace: Loose;
  readonly get: () => Loose;
  readonly reception: Loose;
}

/** Returns whether a call of `$admin` and a read of it succeed. */
export async function administer(stub: Loose): Promise<string[]> {
  return (await Promise.allSettled([stub.$admin.status(), stub.$admin])).map(({ status }) => status);
}

export const leaves = {
  text: () => "text",
  headers: () =>
    new Headers([
      ["set-cookie", "a=1"],
      ["set-cookie", "b=2"],
      ["x", "é"],
    ]),
  blob: () => new Blob(["a", new Uint8Array([0, 255])], { type: "image/png" }),
  emptyBlob: () => new Blob([]),
  json: () => Response.json({ a: 1 }, { status: 404, statusText: "Gone away" }),
  compressible: () => new Response("text", { status: 500, headers: { "content-encoding": "gzip" } }),
  noContent: () => new Response(null, { status: 204 }),
  emptyBody: () => new Response(""),
  redirect: () => Response.redirect("http://desk/next", 307),
  networkError: () => Response.error(),
  streamed: () => new Response(new Blob(["x".repeat(20_000)]).stream().pipeThrough(new TransformStream())),
  get: () => new Request("http://desk/a?b#c", { redirect: "manual", cache: "no-store", cf: { colo: "AMS" } }),
  post: () => new Request("http://desk/", { method: "POST", body: new URLSearchParams({ a: "1" }) }),
  range: () => Object.assign(new RangeError("far"), { code: 7 }),
  aborted: () => new DOMException("stop", "AbortError"),
  aggregate: () => new AggregateError([new TypeError("one"), 2], "all"),
} satisfies Record<string, () => unknown>;

export const containers = {
  list: (items: unknown[]) => items,
  twice: (items: unknown[]) => [...items, ...items],
  record: (items: unknown[]) => Object.fromEntries(items.map((item, at) => [`f${at}`, item])),
  map: (items: unknown[]) => new Map(items.entries()),
  set: (items: unknown[]) => new Set(items),
} satisfies Record<string, (items: unknown[]) => unknown>;

export type Plan = keyof typeof leaves | readonly [keyof typeof containers, readonly Plan[]];

function build(plan: Plan): unknown {
  return typeof plan === "string" ? leaves[plan]() : containers[plan[0]](plan[1].map(build));
}

const shownFields =
  "name message code errors remote durableObjectReset status statusText type url method redirect cache cf headers".split(
    " ",
  );

/** Returns all that a caller can see of a value, as JSON. */
async function show(value: Loose, seen: unknown[] = []): Promise<unknown> {
  if (Object(value) !== value) return value;
  if (seen.includes(value)) return { sameAs: seen.indexOf(value) };
  seen.push(value);
  const shown = [value.constructor.name, value.body === null];
  if (ArrayBuffer.isView(value) || "bytes" in value) {
    const bytes = ArrayBuffer.isView(value) ? value : await value.bytes();
    shown.push(new Uint32Array(await crypto.subtle.digest("SHA-1", bytes)).join());
  }
  if (ArrayBuffer.isView(value)) return shown;
  const names = value.constructor === Object ? Object.keys(value) : shownFields.filter((name) => name in value);
  for (const item of Symbol.iterator in value ? value : names.map((name) => [name, value[name]])) {
    shown.push(await show(item, seen));
  }
  return shown;
}

export const callerStories = {
  values: async ({ get }, [plan, waits]: [Plan, boolean]) => await show(await get().echo(build(plan), waits)),
  count: ({ get }) => get().count(0),
  unawaited: ({ get }) => void get().fetch("http://desk/", { method: "POST", body: "hit" }),
} satisfies Record<string, (caller: Caller, input: never) => unknown>;

/** Each has the same result with a plain object. */
export const alike: Readonly<Record<string, (caller: Caller) => Promise<unknown>>> = {
  "long bodies in a result": async ({ get }) => await show(await get().large()),
  "a returned response that never ends": async ({ get }) => {
    const reader = (await get().follow()).body.getReader();
    const [{ value }] = await Promise.all([reader.read(), get().publish("n")]);
    await reader.cancel();
    return await show(value);
  },
  "headers that change after their call": async ({ get }) => {
    const headers = new Headers({ a: "before" });
    const call = get().echo(headers);
    headers.set("a", "after");
    return await show(await call);
  },
  "the order of calls with and without bodies": async ({ get }) => {
    const stub = get();
    return (await Promise.all([stub.echo(leaves.post()), stub.count()]))[1];
  },
  "properties of a call's promise": async ({ get }) => {
    const call = get().echo({ isBanned: true, next: 2, _id: 3, user: { name: "Ada", length: 4 } });
    const failed = get().fail("throw", leaves.range(), false).a.b.catch(String);
    return await Promise.all([
      call.isBanned,
      call.next,
      call["_id"],
      call.user.name,
      call.user.length,
      failed,
      get().count(),
    ]);
  },
  "using, for a call and its result": async ({ get }) => {
    using call = get().echo({ a: 1 });
    using result = await call;
    return [result, Reflect.ownKeys({ ...result }).length];
  },
  "the kinds and marks of errors": async ({ get }) => {
    const shown = [await get().fetch("http://desk/", { method: "DELETE" }).catch(show)];
    for (const waits of [false, true]) {
      for (const make of [leaves.range, leaves.aborted, leaves.aggregate]) {
        shown.push(await get().fail("throw", make(), waits).catch(show));
      }
      for (const how of ["abort", "block"]) {
        shown.push(await get().fail(how, new RangeError("reset"), waits).catch(show));
      }
    }
    const id = await get()
      .fail("throw", leaves.range())
      .catch((error: Loose) => error.durableObjectId);
    return [shown, id === String(get().id)];
  },
  "the stack of an error names the caller": async ({ get }) => {
    async function checkOut(call: () => unknown): Promise<void> {
      await call();
    }
    const calls = [
      () => get().fail("throw", leaves.range(), false),
      () => get().fail("throw", leaves.range(), true),
      () => get().fail("abort", leaves.range(), false),
    ];
    const named = [];
    for (const call of calls) {
      named.push(await checkOut(call).catch((error: unknown) => (error as Error).stack?.includes("checkOut")));
    }
    return named;
  },
  "a stub that an entrypoint returns or receives": async ({ get, reception, kind }) => {
    const found = await reception.find(kind, "found");
    return [
      await found.count(),
      await (await found.fetch("http://desk/")).text(),
      await reception.find(kind, "found").count(),
      await reception.count(get()),
    ];
  },
  "the receiver of a stub can't administer the object": async ({ get, reception, kind }) => [
    await administer(await reception.find(kind, "found")),
    await administer(reception.find(kind, "found")),
    await reception.administer(get()),
    await get().lend(kind),
  ],
  "the keys of a stub": async ({ get }) => [
    Object.keys(get()).toSorted(),
    Object.assign(get(), { label: "mine" }).label,
  ],
  "calls from another object": ({ get, kind }) => get().ask(kind),
  "names, ids and the options of a stub": async ({ namespace }) => {
    const options = {
      locationHint: "weur",
      routingMode: "primary-only",
      retry: { maxRetries: 1, timeoutMs: 9000 },
      timeoutMs: 40_000,
    };
    const [named, unique] = [namespace.idFromName("a b"), namespace.newUniqueId({ jurisdiction: null })];
    const stubs = [
      namespace.get(named, options),
      namespace.jurisdiction(undefined).getByName("a b", options),
      namespace.get(unique, options),
      namespace.get(namespace.idFromString(unique.toString()), options),
    ];
    const shown = [];
    for (const stub of stubs) {
      shown.push([
        await stub.count(),
        String(stub),
        stub.name,
        stub.id.name,
        stub.id.jurisdiction,
        stub.id.equals(named),
        "fetch" in stub,
      ]);
    }
    return shown;
  },
};

/** The members that `alike` uses. */
export const callerMembers = [
  ...["get", "getByName", "idFromName", "idFromString", "newUniqueId"].map((name) => `DurableObjectNamespace.${name}`),
  ...["equals", "jurisdiction", "name", "toString"].map((name) => `DurableObjectId.${name}`),
  ...["fetch", "id", "name"].map((name) => `DurableObjectStub.${name}`),
];

/** What programs can do with a call, although a plain stub does not allow it. */
export async function releasedHabits({ get }: Caller): Promise<unknown> {
  const call = get().echo(1);
  console.log(call, get());
  call.cancel?.();
  return {
    isNative: call instanceof Promise && Promise.resolve(call) === call,
    texts: [JSON.stringify(call), String(call), Object.keys(call), "status" in call],
    isStream: typeof call.pipe === "function",
    raced: await Promise.race([call, new Promise(() => undefined)]),
    tagged: Object.assign(call, { label: "mine" }).label,
    bound: await get().echo.bind(null, 2)(),
    dup: await get().dup(),
    fields: await get().fail("throw", leaves.range()).catch(Object.keys),
  };
}
