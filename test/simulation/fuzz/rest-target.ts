/** The fuzz targets for the REST API: keys, and coordination with members. */

import type { Outcome } from "./fuzz-target.ts";
import { documentedStatus, unfitForClients } from "./documented-errors.ts";
import { type Answer, type HttpApi, httpTarget } from "./http-target.ts";
import { coordinationExamples, keyExamples, names } from "./rest-examples.ts";

/** These requests enter a lock's queue before they are refused. */
const waited = new Set(["lock_held", "not_elected"]);
/** Short, because a health check has its own page. */
const timeout = "400ms";

const api: Pick<HttpApi, "names" | "timeout" | "checkAnswer"> = { names, timeout, checkAnswer };

export const restTarget = httpTarget({ ...api, name: "rest", weight: 2, examples: keyExamples });
export const coordinationTarget = httpTarget({
  ...api,
  name: "coordination",
  weight: 1,
  examples: coordinationExamples,
});

function checkAnswer(answer: Answer): Outcome {
  const { request, status, headers, body, hasEffect } = answer;
  // The client disconnected before the response.
  if (status === 0) return "refused";
  const reads = request.method === "GET" || request.method === "HEAD";
  if (reads && hasEffect) throw new Error("a read changed the state");
  if (status < 400) return "accepted";
  // A response to HEAD has no body.
  if (request.method === "HEAD") return checkStatus(status);
  // etcd's API has its own errors.
  if (/\/v3(?:alpha|beta)?(?:\/|$)|\/(?:version|health)$/.test(new URL(request.url).pathname)) return "refused";
  if (!(headers.get("content-type") ?? "").startsWith("application/json")) throw new Error("an error that is not JSON");
  const { code, message, ambiguous } = readError(body);
  if (documentedStatus.get(code) !== status) throw new Error(`${status} ${code} is not documented: ${message}`);
  if (code === "internal") throw new Error("a bug in the code");
  if (message.trim() === "" || unfitForClients.test(message)) {
    throw new Error(`the message reveals internals: ${message}`);
  }
  if (hasEffect && !ambiguous && !waited.has(code)) {
    throw new Error(`the request was refused with ${code}, but changed the state`);
  }
  return "refused";
}

function checkStatus(status: number): Outcome {
  if (![...documentedStatus.values()].includes(status) || status === 500) throw new Error(`HTTP ${status}`);
  return "refused";
}

function readError(body: string): { code: string; message: string; ambiguous: boolean } {
  const { error } = JSON.parse(body) as { readonly error?: Readonly<Record<string, unknown>> };
  const { code, message, ambiguous } = error ?? {};
  if (typeof code === "string" && typeof message === "string" && typeof ambiguous === "boolean") {
    return { code, message, ambiguous };
  }
  throw new Error(`an error in an unknown format: ${body.slice(0, 200)}`);
}
