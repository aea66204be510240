/** Lets the client run as it does in a browser. */

import { onTestFinished, vi } from "vitest";

/** Hides `AsyncLocalStorage` from the library until the test ends. */
export function withoutAsyncStorage(): void {
  const hooks = process.getBuiltinModule("node:async_hooks");
  const hidden = vi.spyOn(hooks, "AsyncLocalStorage", "get").mockReturnValue(undefined as never);
  onTestFinished(() => hidden.mockRestore());
}
