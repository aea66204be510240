/**
 * Connects clients of a Worker to the copy of a replicated object that is nearest to it.
 *
 * The request comes from a browser that uses `durable-raft/live`. The Worker joins the application's options with the
 * client's own parameters, such as the last message that it has seen, and opens a WebSocket to a node. There `Live`
 * serves the connection.
 */

import { sha256 } from "../../support/bytes/digest.ts";
import { isFromOtherOrigin } from "../../support/origin.ts";
import { readAccessSettings } from "../../support/settings/access.ts";
import { logAccess } from "../../group/base/log.ts";
import { log } from "../../node/metrics/log-lines.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { wholeJsonUpTo } from "../codec/bounded-json.ts";
import { encodeLiveRequest, type LiveRequest } from "./live-request.ts";
import { liveModule } from "./live-module.ts";
import { checkTopic } from "./messages.ts";
import { clientOf } from "../../group/client/binding-clients.ts";

export interface ConnectOptions {
  /** The topics whose messages the client gets. */
  readonly topics: readonly string[];
  /** What `onMessage` learns about this connection, such as the user's id. No client sees it. It must be serializable as JSON. */
  readonly data?: unknown;
  /**
   * What `connected()` and **all clients of its topics** see of this connection, such as `{ name }`. `true` lists a
   * connection that has no `data`. Default: false, which does not list it, and costs nothing while no message is sent.
   */
  readonly present?: boolean | object;
  /** A read method without arguments, whose result the client gets first. */
  readonly state?: string;
}

/**
 * The node keeps the encoded request with its WebSocket while it hibernates, and the platform stores only so much
 * there.
 */
const maxRequestBytes = 14_000;

/**
 * Opens a connection for a WebSocket request of `durable-raft/live`. Any other request gets the JavaScript source of
 * that client module.
 */
export async function connectTo(target: Target, request: Request, options: ConnectOptions): Promise<Response> {
  if (request.headers.get("upgrade")?.toLowerCase() !== "websocket") {
    const headers = { "content-type": "text/javascript; charset=utf-8", "cache-control": "max-age=300" };
    return new Response(liveModule, { headers });
  }
  // Any page can open a WebSocket with the user's cookies. Cloudflare Access makes its header from one.
  const isSignedIn = request.headers.has("cookie") || request.headers.has("cf-access-jwt-assertion");
  if (isSignedIn && isFromOtherOrigin(request, () => readAccessSettings(target.env).origins)) {
    // A page can't read the response to a WebSocket request, so the log has the reason too.
    logAccess({ event: "forbidden", reason: "other_origin", origin: request.headers.get("origin") });
    const advice = "To allow it, list the origin in RAFT_ACCESS.origins.";
    return new Response(`A page of another origin may not connect with your cookies. ${advice}`, { status: 403 });
  }
  const encoded = encodeLiveRequest(await requestOf(new URL(request.url).searchParams, options));
  if (encoded.length > maxRequestBytes) {
    throw new RangeError(
      `The topics, the data and the public value of a connection can have at most ${maxRequestBytes} bytes.`,
    );
  }
  clientOf(target).locate(request);
  try {
    const { webSocket } = await clientOf(target).subscribeSocket(target, { request: encoded });
    return new Response(null, { status: 101, webSocket });
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    log({ event: "connection_refused", group: target.group, node: "", reason: error.message });
    // The client tries again by itself.
    return new Response(error.message, { status: 503 });
  }
}

async function requestOf(parameters: URLSearchParams, options: ConnectOptions): Promise<LiveRequest> {
  const { topics, data = null, present = false, state = null, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw new TypeError(`Unknown option \`${unknown}\`. Use topics, data, present, state.`);
  // Each character of a string would become a topic.
  if (typeof topics !== "object") throw new TypeError('`topics` must be an array, such as ["news"].');
  for (const topic of topics) checkTopic(topic);
  const key = parameters.get("key") ?? crypto.randomUUID();
  const after = Number(parameters.get("after") ?? Number.NaN);
  return {
    id: await publicId(key),
    key,
    data: wholeJsonUpTo(data, maxRequestBytes, "The data of a connection") ?? "null",
    topics: [...new Set(topics)],
    shown: shownOf(present, data),
    state,
    after: Number.isSafeInteger(after) && after >= 0 ? after : null,
    ...(parameters.has("lines") && { takesLines: true }),
  };
}

function shownOf(present: unknown, data: unknown): string | null {
  if (present === false) return null;
  if (present === true && data === null) return "null";
  if (typeof present === "object" && present !== null) {
    return wholeJsonUpTo(present, maxRequestBytes, "The option `present`") ?? "null";
  }
  const problem =
    present === true ? "`present: true` does not say which part of `data` is public" : "`present` is invalid";
  throw new TypeError(
    `${problem}. Pass what all clients and connected() may see, such as \`present: { name }\`, or \`present: {}\` for nothing.`,
  );
}

/**
 * Returns the id by which others see this connection. It is a hash, because the key would let them speak for this
 * client.
 */
async function publicId(key: string): Promise<string> {
  return (await sha256(`id:${key}`)).subarray(0, 8).toHex();
}
