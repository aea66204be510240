/**
 * A Worker that hosts the store, and serves the files of the bucket `FILES` at `/files/NAME`.
 *
 * As written, anyone can read and replace the files. Check who is calling before you deploy it.
 *
 * Cloudflare refuses a request above 100 MB on its Free and Pro plans. Upload larger files with R2's multipart API, and then
 * write the pointer.
 */

import { createApp, type Env as StoreEnv, scheduled } from "durable-raft";
import { connect, RaftError } from "durable-raft/client";
import { dayMs, filesOf } from "./files.js";

export { KeyValueNode, KvNamespace, Raft } from "durable-raft";

interface Env extends StoreEnv {
  FILES: R2Bucket;
}

const store = createApp();
const raft = connect();
const { putFile, serveFile, sweepFiles } = filesOf(raft);

/** Browsers encode the same name in different ways. Returns null for an invalid encoding. */
function decoded(name: string): string | null {
  try {
    return decodeURIComponent(name);
  } catch {
    return null;
  }
}

export default {
  async fetch(request, env, ctx) {
    const { pathname, searchParams } = new URL(request.url);
    if (!pathname.startsWith("/files/")) return await store.fetch(request, env, ctx);
    const name = decoded(pathname.slice("/files/".length));
    if (name === null) return new Response("The name is not valid URL encoding.", { status: 400 });
    if (request.method === "GET" || request.method === "HEAD") return await serveFile(env.FILES, name, request.headers);
    if (request.method === "PUT") {
      if (!request.headers.has("Content-Length")) return new Response("Send a Content-Length.", { status: 411 });
      const ifAbsent = request.headers.get("If-None-Match") === "*";
      try {
        await putFile(env.FILES, name, request.body, {
          ifAbsent,
          ttlMs: Number(searchParams.get("ttlMs") ?? Infinity),
        });
      } catch (error) {
        if (!(error instanceof RaftError && error.code === "precondition_failed")) throw error;
        return new Response("The file exists.", { status: 412 });
      }
    } else if (request.method === "DELETE") {
      await raft.delete(`files/${name}`);
    } else {
      return new Response(null, { status: 405, headers: { Allow: "GET, HEAD, PUT, DELETE" } });
    }
    return new Response(null, { status: 204 });
  },

  /** The store's trigger fires each hour. The sweep runs once a day, and only after the backups have succeeded. */
  async scheduled(controller, env, ctx) {
    if (controller.cron !== "0 * * * *") return; // Handle your other triggers here.
    await scheduled(controller, env, ctx);
    const day = new Date(controller.scheduledTime).toISOString().slice(0, 10);
    await raft.once(`sweep-files/${day}`, { ttlMs: 2 * dayMs }, () => sweepFiles(env.FILES));
  },
} satisfies ExportedHandler<Env>;
