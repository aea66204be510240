/**
 * Notices parameters that a request has in its body, where they would have no effect.
 *
 * A caller may send `DELETE /kv?prefix=a` with the body `{"only": ["a1"]}`. The route reads only the query, so it would
 * delete the whole prefix. `refuseBody` refuses such a request. Locks and elections store their body as a value, so
 * `refuseMisplaced` refuses only one that names a parameter.
 */

import { isObject, parseJson } from "../../../support/json/json.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { readBody } from "./body.ts";

/** Some clients send empty JSON with each request. */
const empty = /^(?:\{\s*\}|null|""|)$/;
/** The names in JSON and in a form. */
const fieldNames = /(?<=")[\w-]{1,32}(?="\s*:)|(?<=^|&)[\w-]{1,32}(?==)/g;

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

/**
 * For a route that stores its body as a value. Throws if the body names a parameter that the query lacks.
 *
 * @param known the parameters. Those of one list are alternatives, of which the query needs only one
 */
export function refuseMisplaced(request: Request, body: Uint8Array, known: readonly (readonly string[])[]): void {
  if (body.length === 0 || body.length > maxParametersBytes) return;
  // A field deeper in JSON belongs to the value.
  const json = parseJson(body);
  const names =
    json === undefined
      ? new TextDecoder().decode(body).trim().match(fieldNames)
      : isObject(json)
        ? Object.keys(json)
        : [];
  // Other services and the client spell them as `TTL`, `ttl_ms` or `waitMs`.
  const meant = new Set(names?.map((name) => name.toLowerCase().replace(/_?ms$/, "")));
  const query = new URL(request.url).searchParams;
  const missing = known.filter((alternatives) => !alternatives.some((name) => query.has(name))).flat();
  const misplaced = missing.filter((name) => meant.has(name)).join(" and ");
  if (misplaced === "") return;
  const problem = `The body is only stored as the value, so its ${misplaced} would have no effect.`;
  throw new ApiError("invalid_body", `${problem} Give ${misplaced} in the query. The body can then stay as it is.`);
}
