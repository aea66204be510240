/** `/limits`: rate limits that all regions share. */

import { parseTtlMs } from "../../../support/time/duration.ts";
import { fittedName } from "../../../client/base/limit-name.ts";
import { LimitCall, resetLimit } from "../../service/coordination/rate-limit.ts";
import { storedName } from "../../service/coordination/wait-queue.ts";
import type { IdempotencyKey } from "../../service/idempotency.ts";
import { maxWindowMs } from "../../model/limits.ts";
import type { LimitCommand } from "../../model/model.ts";
import { apiNames, namesIn } from "../accepted.ts";
import type { GroupRequest } from "../group-request.ts";
import { idempotencyOf } from "../headers.ts";
import { refuseParameter } from "../parameters.ts";
import { decodePercent, parseCount } from "../parse.ts";
import { jsonResponse } from "../respond.ts";
import { nameOf } from "./queues.ts";
import { resource } from "./resource.ts";

/** Stands for `Infinity`, which JSON lacks. */
const unlimited = Number.MAX_SAFE_INTEGER;
const amountRule = "must be a whole number from 0 on, or Infinity";
const windowRule = "must be a duration in ms, s, m, h or d, from 1ms to 366d";

export const limitRoutes = [
  resource("/limits/:name", {
    POST: { query: [...namesIn(apiNames.limit), "new_key"], handle: take },
    DELETE: reset,
  }),
  resource("/limits/:name/refund", {
    POST: { query: [...namesIn({ ...apiNames.limit, max: [] }), "revision"], handle: refund },
  }),
];

/**
 * Counts a request against a limit. A refusal also gets the status 200, with `allowed: false`, because clients would
 * retry a 429.
 */
async function take(call: GroupRequest): Promise<Response> {
  const { headers, parameters, store } = call;
  const max = parameters.parsed("max", parseAmount, amountRule) ?? refuseParameter("max", amountRule);
  const command = { ...(await commandOf(call, "take", max)), ...(max === unlimited && { cost: 0 }) };
  /**
   * Whether this request is known not to be a retry. With `new_key`, the client promises that its idempotency key is
   * unused unless it sends `X-Raft-Retry-Ms`.
   */
  const isFirst = (parameters.flag("new_key") && !headers.has("x-raft-retry-ms")) || idempotencyOf(headers) === null;
  const limit = new LimitCall(store, command, keyOf(call), !isFirst);
  const { allowed, remaining, retryAfterMs, resetMs, revision, position } = await limit.take();
  return jsonResponse(200, { allowed, remaining, retry_after_ms: retryAfterMs, reset_ms: resetMs, revision }, position);
}

async function refund(call: GroupRequest): Promise<Response> {
  const limit = new LimitCall(call.store, await commandOf(call, "refund", 0), keyOf(call), false);
  const { refunded, position } = await limit.refund(call.parameters.revision());
  return jsonResponse(200, { refunded }, position);
}

async function reset(call: GroupRequest): Promise<Response> {
  return jsonResponse(200, { reset: true }, await resetLimit(call.store, await storedNameOf(call), keyOf(call)));
}

async function commandOf(
  call: GroupRequest,
  action: LimitCommand["action"],
  max: number,
): Promise<Required<LimitCommand>> {
  const { parameters } = call;
  const name = await storedNameOf(call);
  const windowMs =
    parameters.number("window", parseTtlMs, 1, maxWindowMs, windowRule) ?? refuseParameter("window", windowRule);
  const cost = parameters.parsed("cost", parseAmount, amountRule) ?? 1;
  return { kind: "limit", action, name, windowMs, sliding: parameters.flag("sliding"), max, cost };
}

async function storedNameOf({ rest }: GroupRequest): Promise<Uint8Array> {
  const [, segment = ""] = rest.split("/");
  const text = new TextDecoder().decode(decodePercent(segment) ?? new Uint8Array(0));
  // Invalid UTF-8 would merge different names, so `nameOf` refuses it.
  const isValid = text !== "" && !text.includes("\uFFFD");
  return storedName("_raft", isValid ? await fittedName(text) : nameOf(segment));
}

function keyOf({ headers }: GroupRequest): IdempotencyKey {
  return idempotencyOf(headers) ?? { key: crypto.randomUUID(), session: "" };
}

function parseAmount(text: string): number | undefined {
  return parseCount(text) ?? (Number(text) >= unlimited ? unlimited : undefined);
}
