/**
 * Tries an effect once: sends its request, its message or its call.
 *
 * The outcome goes into the log. `returned` and `threw` are results for the effect's `then`, and `failed` has a `FailureCause`.
 */

import { isClosedObjectError } from "../../group/base/maintenance.ts";
import { ApiError, type ErrorCode, statusOfCode } from "../../group/base/errors.ts";
import type { BindingKind } from "../../group/base/monitor.ts";
import { groupTarget } from "../../group/base/target.ts";
import { keyKeptMs } from "../../group/client/call-keys.ts";
import { proposalOf, propose, query } from "../../group/client/machine-calls.ts";
import { answerCopies, isolate, type Share } from "../../support/memory/memory.ts";
import type { Env } from "../../support/settings/env.ts";
import { measure } from "../../support/memory/size.ts";
import { maxJsonLength } from "../codec/bounded-json.ts";
import { isLibraryMethod, needsDeploy, noSuchMethod } from "../codec/call-codec.ts";
import { classTarget, effectHosts } from "../calls/deployment.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import type { FetchAnswer, ObjectEffect, PlainRequest, QueueEffect, ServiceEffect, StoreEffect } from "./effect.ts";
import { mismatchOf, storeOf } from "./effect-bindings.ts";
import { keyedArguments } from "./store-calls.ts";
import { hostRefusal } from "./allowed-hosts.ts";
import { asFailed, type Attempt, type FailureCause } from "./attempts.ts";
import type { DueEffect } from "./effect-table.ts";
import { onceUntilMs } from "./retry-policy.ts";
import { isRejection, queueCause, responseCause, serviceCause } from "./failure-causes.ts";
import { ensureName, withName, write } from "../calls/object-calls.ts";
import { needsName } from "../calls/ids.ts";
import { groupOf } from "../calls/object-names.ts";
import { encodeUpTo, encodeValue } from "../codec/values.ts";
import { thrownText } from "../base/thrown-text.ts";
import { awaitOrThrow, withTimeout } from "../../support/time/time.ts";
import { finalResult } from "../calls/collect.ts";

type Outcome = { readonly kind: Attempt["kind"]; readonly value: unknown };

const timeoutMs = 30_000;
const maxAnswerBytes = 1_000_000;
/**
 * The bytes of a response that are read without a reservation. To read more, the try first reserves a share of the
 * isolate's memory.
 */
const freeAnswerBytes = 64 * 1024;
/**
 * A called replicated object or state machine keeps its result for this long after `onceUntilMs`, to recognize a repetition.
 * Other nodes may have begun a try before then, and the clocks of callers differ.
 */
const keptLongerMs = 3_600_000;

/**
 * Never throws.
 *
 * @param bound the kind of the binding that an `ObjectEffect` names, if it is known
 */
export async function tryEffect(due: DueEffect, env: object, bound?: BindingKind): Promise<Attempt> {
  const { target, number, id } = due;
  const outcome = await outcomeOf(due, env, bound).catch((error: unknown) => outage(thrownText(error)));
  const { kind, value } = due.method === null ? withoutReceiver(outcome) : outcome;
  return { target, number, id, ...encoded(kind, value) };
}

/** If no method awaits the result, a value is not needed, and an error is a rejection. */
function withoutReceiver({ kind, value }: Outcome): Outcome {
  if (kind !== "threw") return { kind, value: kind === "returned" ? undefined : value };
  // A refusal for rights does not show that an earlier attempt has had no effect.
  const spendsKey = ![401, 403].includes(statusOfCode(codeOf(value)));
  return failed({ reason: thrownText(value), kind: "final", spendsKey });
}

/** The effect has happened, so an answer that can't be kept must not lead to another try. */
function encoded(kind: Attempt["kind"], value: unknown): Pick<Attempt, "kind" | "value"> {
  try {
    // The value will later be nested in a result and a list of arguments, and perhaps in an error. Those levels count
    // toward the limit on depth.
    return { kind, value: encodeUpTo(value, "The answer contains", maxAnswerBytes, tooLong, kind === "threw" ? 3 : 2) };
  } catch (error) {
    return { kind: "threw", value: encodeValue(error, "") };
  }
}

async function outcomeOf(due: DueEffect, env: object, bound?: BindingKind): Promise<Outcome> {
  const { effect } = due;
  if ("fetch" in effect) return await request(effect, due, env);
  if ("service" in effect) return await callService(effect, env);
  // Either of these can also have the field `queue` (`asStored`).
  if (!("store" in effect || "object" in effect)) return await send(effect, env);
  const leftMs = onceUntilMs(due) - Date.now();
  if (leftMs + keptLongerMs / 2 <= 0) return impossible("the receiver would no longer recognize a repeated call");
  if ("store" in effect) return await callStore(effect, keyOf(due), env);
  const namespace = bindingOf(env, effect.object) as DurableObjectNamespace | undefined;
  if (namespace === undefined) return missing(effect.object);
  const refusal = mismatchOf(effect, bound);
  if (refusal !== null) return bound === "machine" ? { kind: "threw", value: refusal } : outage(refusal.message);
  const keptMs = Math.max(0, leftMs) + keptLongerMs;
  const call = bound === "machine" ? callMachine : callObject;
  return await call(effect, keyOf(due), keptMs, groupEnvironment(namespace, env));
}

/** Returns the UUID by which the receiver recognizes a repetition. It is the effect's id, until that has a stored refusal. */
function keyOf({ id, terms: { spentKeys = 0 } }: DueEffect): string {
  const end = (Number.parseInt(id.slice(-8), 16) + spentKeys) >>> 0;
  return id.slice(0, -8) + end.toString(16).padStart(8, "0");
}

async function request(effect: PlainRequest, due: DueEffect, env: object): Promise<Outcome> {
  const refusal = hostRefusal(effect.fetch, effectHosts(env));
  if (refusal !== null) return outage(refusal);
  const missingSecret = Object.values(effect.secretHeaders ?? {}).find(
    (name) => typeof bindingOf(env, name) !== "string",
  );
  if (missingSecret !== undefined) return outage(`the deployment has no secret ${missingSecret}`);
  const init = initOf(effect, due.id, env);
  // The platform's own error is not passed on, because it could show the value of a secret header.
  if (init === null) return outage("the request has an invalid method, header or body");
  try {
    return await withTimeout(timeoutMs, async (signal) =>
      readOutcome(await fetch(effect.fetch, { ...init, signal }), due),
    );
  } catch (error) {
    // The path or the query of a URL can be a secret.
    return outage(thrownText(error).replaceAll(/(https?:\/\/[^\s/?#]+)\S*/g, "$1"));
  }
}

async function readOutcome(response: Response, { tries, method }: DueEffect): Promise<Outcome> {
  const cause = responseCause(response, tries);
  if (cause !== null || method === null) {
    await response.body?.cancel().catch(() => undefined);
    if (cause !== null) return failed(cause);
    if (isRejection(response.status)) return impossible(`the server responded with status ${response.status}`);
    return { kind: "returned", value: undefined };
  }
  const share = isolate.memory().share("effectResults");
  const text = await readText(response, share).finally(() => share.release());
  if (text === null) return { kind: "threw", value: tooLong() };
  const value: FetchAnswer = { status: response.status, headers: Object.fromEntries(response.headers), body: text };
  return { kind: "returned", value };
}

/** Null for a request that can't be built. */
function initOf(
  { fetch: url, method = "GET", body, ...effect }: PlainRequest,
  id: string,
  env: object,
): RequestInit | null {
  try {
    const headers = new Headers(effect.headers);
    if (!headers.has("idempotency-key")) headers.set("idempotency-key", id);
    for (const [header, name] of Object.entries(effect.secretHeaders ?? {})) {
      headers.set(header, String(bindingOf(env, name)));
    }
    // A redirect may lead to any host, so the method gets it as the answer.
    const init = { method, headers, body: body ?? null, redirect: "manual" } as const;
    void new Request(url, init);
    return init;
  } catch {
    return null;
  }
}

function tooLong(): RangeError {
  return new RangeError(`The response has more than ${maxAnswerBytes} bytes.`);
}

async function readText({ body }: Response, share: Share): Promise<string | null> {
  if (body === null) return "";
  const decoder = new TextDecoder();
  let text = "";
  let bytes = 0;
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    bytes += chunk.length;
    if (bytes > maxAnswerBytes) return null;
    if (bytes > freeAnswerBytes && share.bytes === 0) {
      if (!(await share.take(answerCopies * maxAnswerBytes, timeoutMs))) {
        throw new Error("other responses fill the memory");
      }
      share.hold(share.bytes, timeoutMs);
    }
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}

async function send({ queue, message }: QueueEffect, env: object): Promise<Outcome> {
  const binding = bindingOf(env, queue) as Queue | undefined;
  if (binding === undefined) return missing(queue);
  // The queue would build its JSON before it refuses it.
  if (measure(message, maxJsonLength).isExcessive) return impossible("the message is too large for a queue");
  return await inTime(outcomeOfCall(async () => void (await binding.send(message)), queueCause));
}

async function callService({ service, call, args = [] }: ServiceEffect, env: object): Promise<Outcome> {
  const binding = bindingOf(env, service) as Record<string, (...given: readonly unknown[]) => unknown> | undefined;
  if (binding === undefined) return missing(service);
  if (typeof binding[call] !== "function") return outage(`the binding ${service} has no method ${call}()`);
  return await inTime(outcomeOfCall(() => binding[call]?.(...args), serviceCause));
}

async function outcomeOfCall(call: () => unknown, causeOf: (error: unknown) => FailureCause): Promise<Outcome> {
  try {
    return { kind: "returned", value: await call() };
  } catch (error) {
    return failed(causeOf(error));
  }
}

async function callStore(effect: StoreEffect, id: string, env: object): Promise<Outcome> {
  const store = storeOf(effect, env)() as Record<string, (...given: readonly unknown[]) => unknown>;
  return await settled(inTime(Promise.resolve(store[effect.call]?.(...keyedArguments(effect, id)))));
}

function callMachine({ name, call, args = [] }: ObjectEffect, id: string, keptMs: number, env: Env): Promise<Outcome> {
  const target = { ...groupTarget(env, name, timeoutMs), hasFewCalls: true };
  if (call === "query") return settled(query(target, args[0]));
  const { key, ...proposal } = proposalOf(args[0], args[1]);
  return settled(propose(target, { ...proposal, key: key ?? id }, Math.max(keptMs, key === null ? 0 : keyKeptMs)));
}

/** An error of the store or of a state machine is the result, unless another try may succeed. */
async function settled(call: Promise<unknown>): Promise<Outcome> {
  try {
    return { kind: "returned", value: await call };
  } catch (error) {
    const code = codeOf(error);
    const status = statusOfCode(code);
    if ((status < 500 && status !== 429) || code === "command_failed" || code === "read_failed") {
      return { kind: "threw", value: error };
    }
    throw error;
  }
}

/** With an old compatibility date, RPC delivers only the message, which begins with the code. */
function codeOf(error: unknown): ErrorCode {
  const { message, code = /^\w+(?=: )/.exec(String(message))?.[0] } = Object(error) as Partial<ApiError>;
  return code as ErrorCode;
}

/** Its result is final, also if the method threw. An object that needs a deploy for the call gets it again. */
async function callObject(effect: ObjectEffect, id: string, keptMs: number, env: Env): Promise<Outcome> {
  if (isLibraryMethod(effect.call)) return { kind: "threw", value: noSuchMethod(effect.call) };
  const target = classTarget(env, await groupOf(effect.name), timeoutMs);
  const call = { id: bytesOf(id), keptMs, method: effect.call, args: effect.args ?? [] };
  try {
    const limited = { ...target, hasFewCalls: true };
    // The object would keep a refusal for a missing name under the id of the effect, unless it is new.
    await ensureName(limited, effect.name);
    const result = await withName(limited, effect.name, async () => {
      const first = await write(limited, call);
      if (first.kind === "threw" && needsName(first.error) && needsDeploy(first.error)) throw first.error;
      return await finalResult(limited, first);
    });
    if (result.kind === "returned") return result;
    if (result.kind === "threw" && (needsDeploy(result.error) || isClosedObjectError(result.error))) throw result.error;
    if (result.kind !== "threw") return outage("the object runs another version of its class");
    const reason = thrownText(result.error);
    const isMissing = reason === String(noSuchMethod(effect.call));
    return isMissing ? failed({ reason, kind: "outage", spendsKey: true }) : { kind: "threw", value: result.error };
  } catch (error) {
    if (error instanceof ApiError && error.code === "too_large") return impossible(error.message);
    throw error;
  }
}

/** The bytes of a UUID. */
function bytesOf(id: string): Uint8Array {
  return Uint8Array.fromHex(id.replaceAll("-", ""));
}

function bindingOf(env: object, name: string): unknown {
  return Object.hasOwn(env, name) ? (env as Record<string, unknown>)[name] : undefined;
}

function missing(name: string): Outcome {
  return outage(`wrangler.toml has no binding ${name}`);
}

function impossible(reason: string): Outcome {
  return failed({ reason, kind: "final" });
}

function outage(reason: string): Outcome {
  return failed({ reason, kind: "outage" });
}

function failed(cause: FailureCause): Outcome {
  return { kind: "failed", value: asFailed({ ...cause, reason: cause.reason.slice(0, 1000) }) };
}

/** A call that ends later counts as failed, and is repeated. */
function inTime<Result>(work: Promise<Result>): Promise<Result> {
  return awaitOrThrow(work, timeoutMs, () => new Error(`no answer within ${timeoutMs} ms`));
}
