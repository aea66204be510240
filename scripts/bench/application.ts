/** An application's Worker after `raftctl add`: each request calls the store through `connect()`. */

import { connect } from "../../src/client/index.ts";

export { KeyValueNode, Raft } from "../../src/index.ts";

const root = "/v1/kv/";

export default {
  async fetch(request: Request): Promise<Response> {
    const key = request.url.slice(request.url.indexOf(root) + root.length);
    if (request.method === "PUT") return Response.json(await connect().put(key, await request.text()));
    return new Response(await connect().getText(key));
  },
};
