/** Reads a request body as JSON. */

import { ApiError } from "../../../group/base/errors.ts";
import { largeValueAdvice } from "../../model/large-values.ts";
import { readText } from "./body-text.ts";
import { maxJsonBytes, parseJsonText } from "./json-fields.ts";

/** Parses the body. Refuses an empty one, which a failed command before `curl --data-binary @-` leaves. */
export async function readJsonBody(request: Request, advice = largeValueAdvice): Promise<unknown> {
  const text = await readJsonText(request, maxJsonBytes, ` ${advice}`);
  if (text.trim() === "") throw new ApiError("invalid_body", "The body must be a JSON object, but it is empty.");
  return parseJsonText(text, "The body");
}

/** Parses the body. An empty one counts as an empty object. */
export async function readOptionalJsonBody(request: Request, maxBytes = maxJsonBytes): Promise<unknown> {
  const text = await readJsonText(request, maxBytes);
  return text.trim() === "" ? {} : parseJsonText(text, "The body");
}

function readJsonText(request: Request, maxBytes: number, advice = ""): Promise<string> {
  return readText(request, { maxBytes, message: `The JSON body must be at most ${maxBytes} bytes long.${advice}` });
}
