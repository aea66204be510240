/** Lets work outlive the request of a Worker, which Cloudflare cancels without running `finally` when its visitor leaves. */

interface Platform {
  waitUntil?: ((work: Promise<unknown>) => void) | undefined;
}

/** Empty outside Workers, and before the first call. An emulation of the platform sets its own function. */
export const platform: Platform = {};

/** Returns `work`. In a Worker, the present request then lasts until it settles, for up to 30 seconds after a cancellation. */
export function outlive<Result>(work: Promise<Result>): Promise<Result> {
  void extendRequest(work.catch(() => {}));
  return work;
}

async function extendRequest(work: Promise<unknown>): Promise<void> {
  try {
    if (platform.waitUntil === undefined && navigator.userAgent === "Cloudflare-Workers") {
      // Bundlers for other runtimes fail on a module that they cannot resolve, and Miniflare on a name in a variable.
      // oxlint-disable-next-line no-useless-concat
      const workers = (await import(/* webpackIgnore: true */ /* @vite-ignore */ "cloudflare:" + "workers")) as Platform;
      platform.waitUntil = workers.waitUntil;
    }
    platform.waitUntil?.(work);
  } catch {
    // Node 20 has no `navigator`, and a Worker that is loading its modules has no request. The work runs in any case.
  }
}
