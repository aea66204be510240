/** Lets Node.js load modules with imports that only workerd has. */

import { registerHooks } from "node:module";

const url = new URL("durable-object.ts", import.meta.url).href;

/** Call this before loading any of them. */
export function provideWorkerdModules(): void {
  registerHooks({
    resolve: (specifier, context, next) =>
      specifier === "cloudflare:workers" ? { url, shortCircuit: true } : next(specifier, context),
  });
}
