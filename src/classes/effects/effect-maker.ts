/**
 * Tries an effect once: sends its request, its message or its call.
 *
 * The outcome goes into the log: `returned` and `threw` are final, `failed` is retried later, and `impossible` is given
 * up at once.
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
import type { Attempt, DueEffect } from "./effects.ts";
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
 * The status 409 is retried only for this many tries. It may mean that an earlier try is still running at the server.
 * But the pauses between this many tries add up to the timeout of a try, so the earlier one has ended by then.
 */
const triesInConflict = 5;
/**
 * A called replicated object or state machine keeps its result for this long after the effect's deadline, to recognize a repetition.
 * Other nodes may have begun a try before the deadline, and the clocks of callers differ.
 */
const keptLongerMs = 3_600_000;

/**
 * Never throws.
 *
 * @param bound the kind of the binding that an `ObjectEffect` names, if it is known
 */
export async function tryEffect(due: DueEffect, env: object, bound?: BindingKind): Promise<Attempt> {
  const { target, number, id } = due;
  const { kind, value } = await outcomeOf(due, env, bound).catch((error: unknown): Outcome => ({
    kind: "failed",
    value: thrownText(error).slice(0, 1000),
  }));
  return { target, number, id, ...encoded(kind, value) };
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

async function outcomeOf({ effect, id, endsMs, tries }: DueEffect, env: object, bound?: BindingKind): Promise<Outcome> {
  if ("fetch" in effect) return await request(effect, id, tries, env);
  if ("service" in effect) return await callService(effect, env);
  // Either of these can also have the field `queue` (`asStored`).
  if (!("store" in effect || "object" in effect)) return await send(effect, env);
  // The target may have forgotten an earlier try, and would make the call again.
  if (Date.now() >= endsMs + keptLongerMs / 2) return impossible("there was no answer in time");
  if ("store" in effect) return await callStore(effect, id, env);
  const namespace = bindingOf(env, effect.object) as DurableObjectNamespace | undefined;
  if (namespace === undefined) return missing(effect.object);
  const refusal = mismatchOf(effect, bound);
  if (refusal !== null) return { kind: "threw", value: refusal };
  const keptMs = Math.max(0, endsMs - Date.now()) + keptLongerMs;
  return await (bound === "machine" ? callMachine : callObject)(effect, id, keptMs, groupEnvironment(namespace, env));
}

async function request(effect: PlainRequest, id: string, tries: number, env: object): Promise<Outcome> {
  const refusal = hostRefusal(effect.fetch, effectHosts(env));
  if (refusal !== null) return impossible(refusal);
  const missingSecret = Object.values(effect.secretHeaders ?? {}).find(
    (name) => typeof bindingOf(env, name) !== "string",
  );
  if (missingSecret !== undefined) return impossible(`the deployment has no secret ${missingSecret}`);
  const init = initOf(effect, id, env);
  // The platform's own error is not passed on, because it could show the value of a secret header.
  if (init === null) return impossible("the request has an invalid method, header or body");
  return await withTimeout(timeoutMs, async (signal) =>
    readOutcome(await fetch(effect.fetch, { ...init, signal }), tries),
  );
}

async function readOutcome(response: Response, tries: number): Promise<Outcome> {
  if (isTemporary(response.status, tries)) {
    await response.body?.cancel();
    return { kind: "failed", value: `the server responded with status ${response.status}` };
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

/**
 * Timeouts, too many requests, and failures of the server. 409 may say that an earlier try is still under way ("The
 * Idempotency-Key HTTP Header Field", IETF draft), which can't be true any more after some tries.
 */
function isTemporary(status: number, tries: number): boolean {
  return status >= 500 || [408, 425, 429].includes(status) || (status === 409 && tries <= triesInConflict);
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
  await inTime(binding.send(message));
  return { kind: "returned", value: undefined };
}

async function callService({ service, call, args = [] }: ServiceEffect, env: object): Promise<Outcome> {
  const binding = bindingOf(env, service) as Record<string, (...given: readonly unknown[]) => unknown> | undefined;
  if (binding === undefined) return missing(service);
  return { kind: "returned", value: await inTime(Promise.resolve(binding[call]?.(...args))) };
}

async function callStore(effect: StoreEffect, id: string, env: object): Promise<Outcome> {
  let store: Record<string, (...given: readonly unknown[]) => unknown>;
  try {
    store = storeOf(effect, env)() as typeof store;
  } catch (error) {
    return { kind: "threw", value: error };
  }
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
    // With an old compatibility date, RPC delivers only the message, which begins with the code.
    const { message = "", code = /^\w+(?=: )/.exec(message)?.[0] } = error as Partial<ApiError>;
    const status = statusOfCode(code as ErrorCode);
    if ((status < 500 && status !== 429) || code === "command_failed" || code === "read_failed") {
      return { kind: "threw", value: error };
    }
    throw error;
  }
}

/** Its result is final, also if the method threw. An object whose migration has failed gets it again. */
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
    if (result.kind === "threw") return { kind: "threw", value: result.error };
    return { kind: "failed", value: "the object runs another version of its class" };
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
  return impossible(`wrangler.toml has no binding ${name}`);
}

function impossible(reason: string): Outcome {
  return { kind: "impossible", value: reason };
}

/** A call that ends later counts as failed, and is repeated. */
function inTime<Result>(work: Promise<Result>): Promise<Result> {
  return awaitOrThrow(work, timeoutMs, () => new Error(`no answer within ${timeoutMs} ms`));
}
