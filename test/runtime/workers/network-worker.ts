/** The Worker of the tests, under the rules of Cloudflare's network. */

import { controlPath } from "../../../src/tools/emulator/control-path.ts";
import { controlNetwork } from "../../../src/tools/emulator/network/control.ts";
import { serveAtEdge } from "../../../src/tools/emulator/network/edge.ts";
import { nodeOnNetwork } from "../../../src/tools/emulator/network/node.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { KeyValueNode as TestNode } from "./worker.ts";

export const KeyValueNode = nodeOnNetwork(TestNode);

export default {
  fetch(request: Request, env: Env, context: ExecutionContext): Promise<Response> {
    return new URL(request.url).pathname === `${controlPath}network`
      ? controlNetwork(request)
      : serveAtEdge(request, env, context);
  },
};
