/**
 * Removes the path of a mount from a request, and keeps it for the responses that contain addresses.
 *
 * An application can serve the API below a path of its own, such as `/store`, which is called the mount. The routes
 * then see `/v1/kv` in place of `/store/v1/kv`. The console and the OpenAPI document need the removed path for their
 * links.
 */

import { rawPath } from "./group-request.ts";

/** The console's files by their paths. */
export type ConsoleFiles = Readonly<Record<string, { readonly type: string; readonly text: string }>>;

export interface MountPoint {
  /** Such as `/store`, or empty for the root. */
  readonly path: string;
  readonly console?: ConsoleFiles | undefined;
}

const root: MountPoint = { path: "" };
const points = new WeakMap<Request, MountPoint>();

export function mountPointOf(request: Request): MountPoint {
  return points.get(request) ?? root;
}

/** Returns the request as the API sees it, or undefined if its path is outside the mount. */
export function enterMount(request: Request, point: MountPoint): Request | undefined {
  if (!`${rawPath(request)}/`.startsWith(`${point.path}/`)) return undefined;
  const { url } = request;
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const rest = url.slice(start + point.path.length);
  const inner = new Request(url.slice(0, start) + (rest.startsWith("/") ? rest : `/${rest}`), request);
  points.set(inner, point);
  return inner;
}
