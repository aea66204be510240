/** `GET /` for a browser: the console, whose files contain no data and need no token. */

import { Hono } from "hono";
import type { ApiContext, ApiEnvironment } from "../../store/http/group-request.ts";
import { mountPointOf } from "../../store/http/mount-point.ts";

/**
 * The console's `Content-Security-Policy`. The page loads nothing from other origins, and nothing that users have
 * stored can run in it.
 */
export const consolePolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self' blob:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join("; ");

const pagePath = "/console/";

/**
 * The path of the laboratory, a page that teaches Raft. Only the static assets have it. It lies below the console, so
 * that it hides no route of an application.
 */
export const labPath = `${pagePath}lab/`;

/**
 * The laboratory has inline code, and allows that with a policy in a `meta` element. Such an element can't forbid
 * frames, so this header does.
 */
export const labPolicy = "frame-ancestors 'none'";

export function consoleRoutes(): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/", async (c, next) => {
    if (c.req.header("accept")?.includes("text/html") !== true) return await next();
    const page = await fileOf(c, pagePath);
    if (page !== undefined || typeof c.env.RAFT_CONSOLE !== "string") return page ?? (await next());
    c.header("vary", "accept");
    return c.redirect(c.env.RAFT_CONSOLE);
  });
  // Cloudflare normally serves static assets itself. These requests reach the Worker only if the API is mounted below
  // another path, and in a local cluster.
  routes.get(`${pagePath}*`, async (c, next) => (await fileOf(c, c.req.path)) ?? (await next()));
  return routes;
}

async function readFile(
  { env: { RAFT_CONSOLE: assets }, req }: ApiContext,
  path: string,
): Promise<Response | undefined> {
  const bundled = mountPointOf(req.raw).console?.[path === pagePath ? `${path}index.html` : path];
  if (bundled !== undefined) return new Response(bundled.text, { headers: { "content-type": bundled.type } });
  return typeof assets === "string" ? undefined : await assets?.fetch(new URL(path, req.url));
}

async function fileOf(c: ApiContext, path: string): Promise<Response | undefined> {
  const file = await readFile(c, path);
  if (file?.ok !== true) return undefined;
  const isLab = path === labPath;
  const isPage = !isLab && file.headers.get("content-type")?.startsWith("text/html") === true;
  const { path: mount } = mountPointOf(c.req.raw);
  // A proxy may have removed a prefix from the path.
  const mounted = (mount === "" && c.req.path === "/" ? "." : mount) + pagePath;
  const response = new Response(isPage ? (await file.text()).replaceAll(pagePath, mounted) : file.body, file);
  response.headers.set("content-security-policy", isLab ? labPolicy : consolePolicy);
  response.headers.set("x-content-type-options", "nosniff");
  response.headers.set("referrer-policy", "no-referrer");
  response.headers.set("cache-control", "no-cache");
  response.headers.append("vary", "accept");
  return response;
}
