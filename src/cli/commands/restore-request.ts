/** Sends a restore from the bucket, so that the server notices when this process has left. */

import { errorOf } from "../../client/errors.ts";
import { parseEvents } from "../../client/events.ts";
import { decoded, jsonWith } from "../../client/http.ts";
import { RaftError } from "../../client/index.ts";
import { type ApiCall, type Connection, withOptions } from "../connection.ts";
import type { ImportResponse } from "./backup-file.ts";

/** A server of an earlier release responds with JSON in place of the stream. */
export async function requestRestore(connection: Connection, call: ApiCall): Promise<ImportResponse> {
  const headers = { ...call.headers, accept: "text/event-stream" };
  const response = await connection.open("/restore", { ...call, method: "POST", headers });
  const text = await response.text().catch(incomplete);
  if (response.headers.get("content-type") !== "text/event-stream") {
    return decoded(true, () => jsonWith<ImportResponse>(text, "created"));
  }
  const { event, data } = decoded(true, () => parseEvents(text))[0] ?? incomplete();
  if (event === "restored") return data as ImportResponse;
  const failure = data as Readonly<Record<string, unknown>>;
  throw errorOf({ ...failure, message: withOptions(String(failure["message"])) });
}

function incomplete(cause?: unknown): never {
  throw new RaftError("unreachable", "The server did not send a complete response.", { ambiguous: true, cause });
}
