/** The store's Worker, with a route that puts a large value through the client in the same isolate. */

import { connect, type RaftError } from "../../../../src/client/index.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import store from "../../../../src/worker.ts";

export * from "../../../../src/worker.ts";

const mebibyte = 2 ** 20;

function valueAs(form: string | null): Uint8Array | Blob | ReadableStream<Uint8Array> {
  if (form === "bytes") return new Uint8Array(100 * mebibyte);
  const chunks = Array.from({ length: 100 }, () => new Uint8Array(mebibyte));
  if (form === "blob") return new Blob(chunks);
  return new ReadableStream({ pull: (to) => (chunks.length > 0 ? to.enqueue(chunks.pop()) : to.close()) });
}

// oxlint-disable-next-line import/no-default-export -- A Worker is the default export of its module.
export default {
  /** `POST /upload/put` and `/upload/transaction` put 100 MiB `?as=` a stream, bytes or a blob. */
  async fetch(request: Request, env: Env, ctx: ExecutionContext): Promise<Response> {
    const { origin, pathname, searchParams } = new URL(request.url);
    if (!pathname.startsWith("/upload/")) return await store.fetch(request, env, ctx);
    const raft = connect(origin, { fetch: async (...call) => await store.fetch(new Request(...call), env, ctx) });
    const value = valueAs(searchParams.get("as"));
    const put = pathname.endsWith("put")
      ? raft.put("upload", value)
      : raft.transaction((tx) => tx.put("upload", value));
    return new Response(await put.then(() => "stored").catch((error: unknown) => (error as RaftError).code));
  },
};
