/** Reaches Cloudflare's runtime from code that also runs, and is bundled, elsewhere. */

interface WorkersModule {
  readonly env?: Readonly<Record<string, unknown>>;
  readonly exports?: Readonly<Record<string, unknown>>;
  readonly waitUntil?: (work: Promise<unknown>) => void;
}

declare const process: { readonly env: { readonly NODE_ENV?: string } };

let workers: WorkersModule | undefined;

export function isWorkerd(): boolean {
  // A Worker with a compatibility date before 2022-03-21 has no `navigator`.
  if (typeof navigator === "undefined") return "WebSocketPair" in globalThis;
  return navigator.userAgent === "Cloudflare-Workers";
}

/** Empty outside Workers. */
export async function workersModule(): Promise<WorkersModule> {
  try {
    // Bundlers for other runtimes fail on a module that they cannot resolve, and Miniflare on a name in a variable.
    return (workers ??= (await import(
      // oxlint-disable-next-line no-useless-concat
      /* webpackIgnore: true */ /* @vite-ignore */ "cloudflare:" + "workers"
    )) as WorkersModule);
  } catch {
    return {};
  }
}

/** Whether a dev server or a test has built this Worker. Wrangler and Vite replace the expression when they bundle. */
export function isDevelopment(): boolean {
  try {
    return ["development", "test"].includes(process.env.NODE_ENV ?? "");
  } catch {
    return false;
  }
}
