/** `GET /` for a browser: the console, whose files contain no data and need no token. */

import { Hono } from "hono";
import type { ApiContext, ApiEnvironment } from "../group-request.ts";

/** The page loads nothing from elsewhere, and nothing that users stored can run in it. */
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

export function consoleRoutes(): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/", async (c, next) => {
    if (c.req.header("accept")?.includes("text/html") !== true) return await next();
    if (typeof c.env.RAFT_CONSOLE !== "string") return (await fileOf(c, pagePath)) ?? (await next());
    c.header("vary", "accept");
    return c.redirect(c.env.RAFT_CONSOLE);
  });
  // Cloudflare serves these files itself. Only a local cluster asks the Worker for them.
  routes.get(`${pagePath}*`, async (c, next) => (await fileOf(c, c.req.path)) ?? (await next()));
  return routes;
}

async function fileOf({ env: { RAFT_CONSOLE: files }, req }: ApiContext, path: string): Promise<Response | undefined> {
  if (files === undefined || typeof files === "string") return undefined;
  const file = await files.fetch(new URL(path, req.url));
  if (!file.ok) return undefined;
  const response = new Response(file.body, file);
  response.headers.set("content-security-policy", consolePolicy);
  response.headers.set("x-content-type-options", "nosniff");
  response.headers.set("referrer-policy", "no-referrer");
  response.headers.set("cache-control", "no-cache");
  response.headers.append("vary", "accept");
  return response;
}
