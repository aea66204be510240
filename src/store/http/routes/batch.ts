/**
 * `POST /batch` and `GET /stream`: many independent commands, as one JSON object per line.
 *
 * A batch is one request with a line for each operation, and its response has a line for each result. Unlike those of a
 * transaction, the operations succeed or fail separately. A stream is a WebSocket for such lines. The Worker only opens
 * it, and the leader reads its messages (`streamed-commands.ts`).
 */

import { objectBytes } from "../../../support/json/json-limits.ts";
import { maxBatchBytes, maxBatchCommands } from "../../../node/protocol/batch.ts";
import { isHeaderText, maxIdempotencyKeyLength } from "../../model/limits.ts";
import { mapYielding } from "../../../support/time/time.ts";
import type { GroupRequest } from "../group-request.ts";
import { linesOf, type NumberedLine, readText } from "../body/body-text.ts";
import { Batch, type BatchLine } from "../../service/batch.ts";
import { nameOfWrite } from "../../service/idempotency.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { parseJsonText } from "../body/json-fields.ts";
import { idempotencyOf } from "../headers.ts";
import { operationsIn, readLine } from "../operations.ts";
import { lineJson } from "../operation-results.ts";
import { headersWith, jsonLinesBody, uncached } from "../respond.ts";
import { largeValueAdvice } from "../../model/large-values.ts";
import { inGroup, resource, streamResource } from "./resource.ts";
import { errorJson } from "../advice.ts";

/** The limit of the body is twice that of the encoded commands, because JSON takes more bytes. */
const maxBodyBytes = 2 * maxBatchBytes;
/**
 * The most operations and compares in a batch. The limit of bytes does not bound their memory, because each one becomes
 * an object in the Worker and at the leader, however short its JSON is.
 */
export const maxBatchOperations = 200_000;
const limits = `A batch must have at most ${maxBatchCommands} lines, ${maxBatchOperations} operations and ${maxBodyBytes} bytes.`;
/** The memory that a line takes until the response, however short it is: its operation, its command and its result. */
const lineBytes = 2048;
/** The longest idempotency key of a batch. It leaves space for the number that is appended to it for each line. */
const maxKeyLength = maxIdempotencyKeyLength - 5;

export const batchRoutes = [
  resource("/batch", { POST: { hasBody: true, handle: writeAll } }),
  streamResource("/stream", { query: ["session"], handle: inGroup(openStream) }),
];

/**
 * Each line has an operation in the format of transactions, and the response has its result or error on the same line.
 * An invalid line fails the whole request before any write.
 */
async function writeAll({ cluster, request, headers, target }: GroupRequest): Promise<Response> {
  const idempotency = idempotencyOf(headers, maxKeyLength);
  const lines = await readLines(request);
  // Each line has a key of its own, so that a client can retry the whole batch.
  const keyOf = (at: number) => idempotency && { ...idempotency, key: `${idempotency.key}/${at + 1}` };
  const batch = lines.map((line, at) => ({ ...line, idempotencyKey: keyOf(at) }));
  const name = idempotency === null ? undefined : await nameOfWrite(idempotency);
  const answers = await new Batch(cluster, target, batch, name).run();
  const positions = answers.flatMap(({ position }) => position ?? []);
  const last = positions.toSorted((one, other) => Number(one.index) - Number(other.index)).at(-1);
  const all = headersWith(last, { "content-type": "application/x-ndjson", "cache-control": uncached });
  function* results(): Generator<object, void> {
    for (const [at, answer] of answers.entries()) {
      yield answer instanceof ApiError ? { error: errorJson(answer) } : lineJson(answer, lines[at]?.build(0));
    }
  }
  return new Response(jsonLinesBody(results()), { headers: all });
}

type Line = Omit<BatchLine, "idempotencyKey">;

/** Reads and validates the lines of a batch, and skips empty ones. A line may end with LF, CRLF or CR. */
async function readLines(request: Request): Promise<readonly Line[]> {
  const builtBytesOf = (body: string): number => objectBytes(body) + lineBytes * (split(body)?.length ?? 0);
  const limit = { maxBytes: maxBodyBytes, message: `${limits} ${largeValueAdvice}` };
  const given = split(await readText(request, limit, builtBytesOf));
  if (given === undefined) throw new ApiError("too_large", limits);
  if (given.length === 0) throw new ApiError("invalid_body", "The body must have one or more lines of JSON.");
  if (given[0]?.line.trimStart().startsWith("[") === true) {
    throw new ApiError("invalid_body", "The body must have one operation per line, not a list.");
  }
  let operations = 0;
  const counted = (numbered: NumberedLine): Line => {
    const line = checkedLine(numbered);
    operations += operationsIn(line.build(0));
    if (operations > maxBatchOperations) throw new ApiError("too_large", limits);
    return line;
  };
  return await mapYielding(given, counted, ({ length }) => length);
}

function split(text: string): NumberedLine[] | undefined {
  return linesOf(text, maxBatchCommands, text.includes("\n") ? "\n" : "\r");
}

function checkedLine({ line: given, number }: NumberedLine): Line {
  // If several files were joined, the first line of each may begin with a byte order mark.
  const line = given.replace(/^\uFEFF/, "");
  return { length: line.length, build: readLine(parseLine(line, number), line, `Line ${number}`) };
}

function parseLine(line: string, number: number): unknown {
  try {
    return parseJsonText(line, `Line ${number}`);
  } catch (error) {
    if (/\}\s*\{/.test(line)) {
      const advice = "Write one on each line, and send them with curl's --data-binary, because -d removes line breaks";
      throw new ApiError("invalid_body", `Line ${number} has several operations. ${advice}.`);
    }
    if (!(error instanceof ApiError) || line.trimEnd().endsWith("}")) throw error;
    throw new ApiError("invalid_body", `${error.message} Each line must be one whole operation, without a comma.`);
  }
}

/** Opens a WebSocket on which the leader takes the commands. */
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
