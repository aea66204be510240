/** Finds a binding by its name, for a framework whose configuration can hold only JSON. */

import { invalid } from "../base/arguments.ts";
import { isBinding, type RaftBinding } from "../transport/default-store.ts";
import { workersModule } from "../base/runtime.ts";

type Bindings = Readonly<Record<string, unknown>>;

/**
 * Returns the binding, or for a name an object that stands in for it. That object looks the name up for each request,
 * because Nitro creates its drivers before it has bindings.
 */
export function bindingOf(given: string | RaftBinding): RaftBinding {
  if (isBinding(given)) return given;
  if (typeof given !== "string") throw invalid("`binding` must be a service binding or its name.");
  return {
    async fetch(input, init) {
      const found = await lookUp(given);
      if (isBinding(found)) return await found.fetch(input, init);
      // This returns an error response instead of throwing. After an exception, the client would retry, and report that
      // a write may have taken effect.
      const message = `There is no service binding ${given}. Check the Wrangler configuration, and that Nitro has the preset cloudflare_module.`;
      return Response.json({ error: { code: "invalid_parameter", message, ambiguous: false } }, { status: 400 });
    },
    connect() {},
  };
}

/** Nitro provides `__env__` for unstorage's Cloudflare drivers. It is a promise while the dev server starts. */
async function lookUp(name: string): Promise<unknown> {
  const ofNitro = await (Reflect.get(globalThis, "__env__") as Bindings | Promise<Bindings> | undefined);
  return ofNitro?.[name] ?? (await workersModule()).env?.[name];
}
