/**
 * Notices parameters that a request has in its body, where they have no effect.
 *
 * A caller may send `DELETE /kv?prefix=a` with the body `{"dry_run": true}`. The route reads only the query, so it
 * would really delete the keys. `ignoringBody` refuses such a request, and adds a warning to the response for any other
 * body. `misplacedParameters` gives a similar warning for locks and elections, whose body is stored as a value.
 */

import { ApiError } from "../../cluster/base/errors.ts";
import { readBody } from "./body.ts";

/** Some clients send empty JSON with each request. */
const empty = /^(?:\{\s*\}|null|""|)$/;
/** The names in JSON and in a form. */
const fieldNames = /(?<=")[\w-]{1,32}(?="\s*:)|(?<=^|&)[\w-]{1,32}(?==)/g;
const narrowing = /^(?:dry[_-]?run|keys|if(?:[_-]?(?:match|revision|absent|present))?)$/i;
const advice = "Give parameters in the query.";

/**
 * Runs `serve` for a route that reads no body. If the request has one, a `warning` is added to the response. Throws
 * instead if the body has a parameter or a condition, because without it the request could change too much.
 *
 * @param known the parameters of the route
 */
export async function ignoringBody(
  request: Request,
  known: readonly string[],
  serve: () => Response | Promise<Response>,
): Promise<Response> {
  const text = new TextDecoder().decode(await readBody(request)).trim();
  if (empty.test(text)) return await serve();
  const query = new URL(request.url).searchParams;
  for (const [name] of text.matchAll(fieldNames)) {
    if (query.has(name) || !(known.includes(name) || narrowing.test(name))) continue;
    throw new ApiError("invalid_body", `This request takes no body, so ${name} would be ignored. ${advice}`);
  }
  const response = await serve();
  if (!response.ok || response.headers.get("content-type") !== "application/json") return response;
  // The warning is inserted into the text, because parsing would round the numbers in metadata. If the route has a
  // warning of its own, that one takes precedence.
  const json = await response.text();
  const warning = json.includes('"warning":') ? "" : `,"warning":"The body was ignored. ${advice}"`;
  const warned = new Response(json.replace(/\}\s*$/, `${warning}$&`), response);
  warned.headers.delete("content-length");
  return warned;
}

/** A longer body is a real value, and is not worth a search. */
const maxParametersBytes = 4096;

/** For a route that stores its body as a value. Returns a `warning` if the body names parameters that the query lacks. */
export function misplacedParameters(
  request: Request,
  body: Uint8Array,
  known: readonly string[],
): { warning?: string } {
  if (body.length > maxParametersBytes) return {};
  const names = new TextDecoder().decode(body).trim().match(fieldNames) ?? [];
  const query = new URL(request.url).searchParams;
  // Other services and the client spell them as `TTL`, `ttl_ms` or `waitMs`.
  const meant = new Set(names.map((name) => name.toLowerCase().replace(/_?ms$/, "")));
  const misplaced = known.filter((name) => meant.has(name) && !query.has(name));
  if (misplaced.length === 0) return {};
  return {
    warning: `The body is only stored as the value, so its ${misplaced.join(" and ")} had no effect. ${advice}`,
  };
}
