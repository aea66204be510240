/** The Worker of `npm start -- --network`: that of `npm start`, under the rules of Cloudflare's network. */

import { isFromFirstAdmin } from "../../src/api/auth/auth.ts";
import { livePath } from "../live/stage.ts";
import live, { KeyValueNode as LiveNode, type LiveEnv } from "../live/worker.ts";
import { controlNetwork, controlPath } from "./control.ts";
import { serveAtEdge } from "./edge.ts";
import { nodeOnNetwork } from "./node.ts";

export { KvNamespace, PlainObject, Raft } from "../live/worker.ts";

export const KeyValueNode = nodeOnNetwork(LiveNode);

export default {
  async fetch(request: Request, env: LiveEnv, context: ExecutionContext): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname === controlPath && (await isFromFirstAdmin(request, env))) return await controlNetwork(request);
    return await (pathname.startsWith(livePath)
      ? live.fetch(request, env, context)
      : serveAtEdge(request, env, context));
  },
};
