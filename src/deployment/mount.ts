/** Serves the HTTP API below a path of an application's own Worker. */

import { type ConsoleFiles, enterMount } from "../store/http/mount-point.ts";
import { createApp } from "./app.ts";

export interface MountOptions {
  /** `consoleFiles` of "durable-raft/console". Browsers then get the console at the path of the mount. */
  readonly console?: ConsoleFiles;
}

type Execution = Pick<ExecutionContext, "waitUntil">;

/** The part of Hono's context that all its versions have. The application's Hono may be another copy than this package's. */
interface HonoContext {
  readonly req: { readonly raw: Request };
  readonly env: unknown;
  readonly executionCtx: Execution;
}

export interface MountedStore {
  /** Serves a request at or below the path. Returns undefined for any other request, and leaves its body unread. */
  readonly handle: (request: Request, env: unknown, context: Execution) => Promise<Response> | undefined;
  /** The same as a middleware of Hono: `app.use(store.middleware)`. */
  readonly middleware: (c: HonoContext, next: () => Promise<void>) => Promise<Response | void>;
}

/**
 * The paths that were passed to `mountStore`. A local cluster, which runs the user's Worker on a developer's machine,
 * looks for the HTTP API below them.
 */
export const mountedPaths = new Set<string>();

/**
 * Call it once, at the top level of the Worker's module, because the store remembers the leaders of groups. Throws a `TypeError`
 * for a pattern or a relative path.
 *
 * A proxy in front of the Worker must pass the path on unchanged.
 *
 * @param path the full path in the Worker's address, such as `/store`
 */
export function mountStore(path: string, options: MountOptions = {}): MountedStore {
  if (!/^(?:\/(?!\.+(?:\/|$))[\w.~@-]+)*\/?$/.test(path)) {
    throw new TypeError(`mountStore needs a plain path such as "/store", not ${JSON.stringify(path)}.`);
  }
  const point = { path: path.replace(/\/$/, ""), console: options.console };
  mountedPaths.add(point.path);
  const app = createApp();
  const serve = async (inner: Request, env: unknown, context: Execution): Promise<Response> =>
    await app.fetch(inner, env as object, context as ExecutionContext);
  return {
    handle: (request, env, context) => {
      const inner = enterMount(request, point);
      return inner && serve(inner, env, context);
    },
    middleware: (c, next) => {
      // `executionCtx` throws in tests of the application's own routes, which pass none.
      const inner = enterMount(c.req.raw, point);
      return inner === undefined ? next() : serve(inner, c.env, c.executionCtx);
    },
  };
}
