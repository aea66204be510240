/** `POST /batch`: many independent writes in one request, as one JSON object per line. */

import { maxBatchBytes, maxBatchCommands } from "../../protocol/batch.ts";
import { maxIdempotencyKeyLength } from "../../kv/limits.ts";
import type { Operation } from "../../kv/model.ts";
import { single } from "../../kv/operations.ts";
import { Breaks, pause } from "../../support/time.ts";
import type { GroupRequest } from "../group-request.ts";
import { readText } from "../body/body-text.ts";
import { runBatch } from "../../cluster/store/batch.ts";
import { type IdempotencyKey, nameOfWrite } from "../../cluster/store/idempotency.ts";
import type { StoreOutcome } from "../../cluster/store/store.ts";
import { ApiError, errorJson } from "../../cluster/errors.ts";
import { parseJsonText } from "../body/json-fields.ts";
import { idempotencyOf } from "../headers.ts";
import { mayHaveExpiry, OperationReader } from "../operations.ts";
import { resultJson } from "../operation-results.ts";
import { headersWith, uncached } from "../respond.ts";
import { resource } from "./resource.ts";

/** JSON takes more bytes than the encoded commands. */
const maxBodyBytes = 2 * maxBatchBytes;
const limits = `A batch must have at most ${maxBatchCommands} lines and ${maxBodyBytes} bytes.`;
/** Leaves room for the number of the line, which is appended to the batch's key. */
const maxKeyLength = maxIdempotencyKeyLength - 5;

export const batchRoutes = [resource("/batch", { POST: writeAll })];

/**
 * Each line has an operation in the format of transactions, and the response has its result or error on the same line.
 * An invalid line fails the whole request before any write.
 */
async function writeAll({ cluster, request, headers, target }: GroupRequest): Promise<Response> {
  const idempotency = idempotencyOf(headers, maxKeyLength);
  const lines = await readLines(request);
  const batch = lines.map(({ length, build }, at) => ({
    length,
    build: (nowMs: number) => single(build(nowMs)),
    idempotencyKey: idempotency && lineIdempotency(idempotency, at),
  }));
  const answers = await runBatch(cluster, target, batch, await nameOfWrite(idempotency));
  const positions = answers.flatMap(({ position }) => position ?? []);
  const last = positions.toSorted((one, other) => Number(one.index) - Number(other.index)).at(-1);
  const all = headersWith(last, { "content-type": "application/x-ndjson", "cache-control": uncached });
  return new Response(await textOf(answers, lines), { headers: all });
}

interface Line {
  /** The number of characters. */
  readonly length: number;
  /** In which points in time are durations from `nowMs` on. */
  readonly build: (nowMs: number) => Operation;
}

async function textOf(answers: readonly (StoreOutcome<"txn"> | ApiError)[], lines: readonly Line[]): Promise<string> {
  const breaks = new Breaks();
  const texts: string[] = [];
  for (const [at, answer] of answers.entries()) {
    const text = `${JSON.stringify(lineJson(answer, lines[at]?.build(0)))}\n`;
    texts.push(text);
    if (breaks.areDueAfter(text.length)) await pause(0);
  }
  return texts.join("");
}

/** Skips empty lines. Lines may end as on any system. */
async function readLines(request: Request): Promise<readonly Line[]> {
  const text = await readText(request, { maxBytes: maxBodyBytes, message: limits });
  // Each of several joined files may have a mark.
  const lines = text
    .split(text.includes("\n") ? "\n" : "\r")
    .map((line, at) => ({ number: at + 1, line: line.replace(/^\uFEFF/, "") }));
  const given = lines.filter(({ line }) => line.trim() !== "");
  if (given.length > maxBatchCommands) throw new ApiError("too_large", limits);
  if (given.length === 0) throw new ApiError("invalid_body", "The body must have one or more lines of JSON.");
  if (given[0]?.line.trimStart().startsWith("[") === true) {
    throw new ApiError("invalid_body", "The body must have one operation on each line, and not a list.");
  }
  const breaks = new Breaks();
  const read: Line[] = [];
  for (const { number, line } of given) {
    read.push(readLine(line, number));
    if (breaks.areDueAfter(line.length)) await pause(0);
  }
  return read;
}

function readLine(line: string, number: number): Line {
  const value = parseLine(line, number);
  const build = (nowMs: number): Operation => new OperationReader(nowMs).operation(value, `Line ${number}`);
  const operation = build(0);
  return { length: line.length, build: mayHaveExpiry.test(line) ? build : () => operation };
}

function parseLine(line: string, number: number): unknown {
  try {
    return parseJsonText(line, `Line ${number}`);
  } catch (error) {
    if (/\}\s*\{/.test(line)) {
      const advice = "Write one on each line, and send them with curl's --data-binary, because -d removes line ends";
      throw new ApiError("invalid_body", `Line ${number} has several operations. ${advice}.`);
    }
    if (!(error instanceof ApiError) || line.trimEnd().endsWith("}")) throw error;
    throw new ApiError("invalid_body", `${error.message} Each line must be one whole operation, without a comma.`);
  }
}

/** Each line has a key of its own, so that a client can retry the whole batch. */
function lineIdempotency({ key, session }: IdempotencyKey, at: number): IdempotencyKey {
  return { key: `${key}/${at + 1}`, session };
}

function lineJson(answer: StoreOutcome<"txn"> | ApiError, operation: Operation | undefined): unknown {
  if (answer instanceof ApiError) return { error: errorJson(answer) };
  const [result] = answer.txn.results;
  return { ...(result && resultJson(result, operation)), revision: answer.revision };
}
