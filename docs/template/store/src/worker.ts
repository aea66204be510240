/** Your own routes, and the store: its HTTP API and console, its backups, and the entrypoints for other Workers. */

import { createApp, type Env, scheduled } from "durable-raft";
import { connect } from "durable-raft/client";

export { KeyValueNode, KvNamespace, Raft } from "durable-raft";

/** The store's HTTP API and console. In a deployment, the API requires a token. */
const serveStore = createApp().fetch;

export default {
  async fetch(request, env, ctx) {
    // Add your own routes here. They are public, and `connect()` needs no token, so check who may call each one.
    const { pathname } = new URL(request.url);
    if (request.method === "GET" && pathname === "/greeting") {
      return Response.json({ greeting: await connect().getText("greeting") });
    }
    return await serveStore(request, env, ctx);
  },
  scheduled,
} satisfies ExportedHandler<Env>;
