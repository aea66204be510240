/**
 * Notices parameters that a request has in its body, where they would have no effect.
 *
 * A caller may send `DELETE /kv?prefix=a` with the body `{"only": ["a1"]}`. The route reads only the query, so it would
 * delete the whole prefix. `refuseBody` refuses such a request. `misplacedParameters` can only warn for locks and
 * elections, because their body is stored as a value.
 */

import { ApiError } from "../../../group/base/errors.ts";
import { readBody } from "./body.ts";

/** Some clients send empty JSON with each request. */
const empty = /^(?:\{\s*\}|null|""|)$/;
/** The names in JSON and in a form. */
const fieldNames = /(?<=")[\w-]{1,32}(?="\s*:)|(?<=^|&)[\w-]{1,32}(?==)/g;
const advice = "Give parameters in the query.";

/**
 * Throws if a request has a body, for a route that reads none.
 *
 * @param remedy ends the message
 */
export async function refuseBody(request: Request, remedy: string): Promise<void> {
  if (request.body === null || request.headers.get("content-length") === "0") return;
  const text = new TextDecoder().decode(await readBody(request)).trim();
  if (empty.test(text)) return;
  const [name = "it"] = text.slice(0, maxParametersBytes).match(fieldNames) ?? [];
  throw new ApiError("invalid_body", `This request takes no body, so ${name} would be ignored. ${remedy}`);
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
