/** Reads the body of an internal call, which 0.9.0 may have put into a header. */

import { decodeBase64 } from "../../support/bytes/base64.ts";
import { MalformedError } from "../../support/bytes/records.ts";
import { internalHeader } from "./calls.ts";

/**
 * A caller of 0.9.0 sends a short body in the header of a GET request if the object's last response had that header.
 * Today's responses have none, but a deploy can replace the object between two calls.
 *
 * Throws a `MalformedError` for an invalid header.
 */
export async function readCallBody(request: Request): Promise<Uint8Array> {
  const text = request.method === "GET" ? request.headers.get(internalHeader.shortBody) : null;
  if (text === null) return new Uint8Array(await request.arrayBuffer());
  const body = decodeBase64(text);
  // An empty body in its place would be a different command.
  if (body === undefined) throw new MalformedError("the header with the body is invalid");
  return body;
}
