/** `GET /stream`: a WebSocket on which the leader takes many commands. */

import { ApiError } from "../../cluster/errors.ts";
import { isHeaderText, maxIdempotencyKeyLength } from "../../kv/limits.ts";
import type { GroupRequest } from "../group-request.ts";
import { inGroup, streamResource } from "./resource.ts";

export const streamRoutes = [streamResource("/stream", inGroup(openStream))];

async function openStream({ cluster, headers, target, parameters }: GroupRequest): Promise<Response> {
  const session = parameters.text("session");
  if (session === "" || !isHeaderText(session ?? "", maxIdempotencyKeyLength)) {
    throw new ApiError("invalid_parameter", "session must be the id of a session from POST /v1/sessions.");
  }
  if (headers.get("upgrade")?.toLowerCase() !== "websocket") {
    throw new ApiError("invalid_header", "A stream of commands is a WebSocket: send Upgrade: websocket.");
  }
  return await cluster.openCommands(target, session ?? "");
}
