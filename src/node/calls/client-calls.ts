/** Handles the Worker's calls to a node. */

import { type Attempt, decodeAttempt } from "../../protocol/attempt.ts";
import { linesHeader } from "../../protocol/batch.ts";
import type { BundledCall } from "../../protocol/bundle.ts";
import { type CallOutcome, internalHeader, internalPath, refusalStatus } from "../../protocol/calls.ts";
import { parseJson } from "../../protocol/json.ts";
import { responseParts } from "../../protocol/short-body.ts";
import type { Ended } from "../membership/administration.ts";
import { readChangeRequest, readTransferRequest } from "../membership/administrative-requests.ts";
import { answerMemory } from "./answer-memory.ts";
import { answer, answerParts, type AnsweredBy, badRequest, refuse } from "./answers.ts";
import { proposeFitting, takeBatch } from "./batches.ts";
import { answerBundle } from "./bundles.ts";
import { freshnessOf, timeoutMsOf } from "./call-headers.ts";
import { LateAttempts } from "./late-attempts.ts";
import type { Node } from "../node.ts";
import { notLeader, refusal, type Refused } from "../refusals.ts";
import type { CommandSockets } from "../streams/command-sockets.ts";
import type { Subscribers } from "../streams/subscribers.ts";

export interface ClientCall {
  readonly request: Request;
  readonly path: string;
  readonly body: Uint8Array;
}

export interface ClientSockets {
  readonly subscribers: Subscribers;
  readonly commands: CommandSockets;
}

export async function answerClient(call: ClientCall, node: Node, sockets: ClientSockets): Promise<Response> {
  const { path, request } = call;
  const { headers } = request;
  if (membersCalls.has(path)) {
    const outside = node.requests.nonMemberRefusal();
    if (outside !== null) return refuse(outside, node.answeredBy());
    node.checkRemoval();
  }
  const rate = headers.get(internalHeader.rate) ?? "";
  if (!mayRequest(rate, node)) return refuse(tooFrequent, node.answeredBy());
  const response = await serve(call, node, sockets);
  if (response.status === refusalStatus) node.requests.rates.giveBack(rate);
  return response;
}

function mayRequest(rate: string, node: Node): boolean {
  return rate === "" || node.requests.rates.take(rate, node.nowMs());
}

const tooFrequent = refusal("quota_exceeded", "the caller has sent more requests than it may");

async function serve({ request, path, body }: ClientCall, node: Node, sockets: ClientSockets): Promise<Response> {
  const { headers } = request;
  const late = lateAttemptRefusal(decodeAttempt(headers.get(internalHeader.attempt)), node, timeoutMsOf(headers));
  if (late !== null) return refuse(late, node.answeredBy());
  switch (path) {
    case internalPath.propose:
      return respond(await propose(body, node, timeoutMsOf(headers)), node, headers);
    case internalPath.bundle:
      return answerBundle(body, node, (one) => answerBundled(one, node));
    case internalPath.proposeAll:
      return await takeBatch(body, node, timeoutMsOf(headers), headers.has(linesHeader));
    case internalPath.subscribe:
      return await sockets.subscribers.open(request, body, node, freshnessOf(headers));
    case internalPath.stream:
      return await sockets.commands.open(request, node, freshnessOf(headers));
    case internalPath.disconnect:
      return disconnect(parseJson(body), node, sockets);
    case internalPath.query:
      return respond(await node.requests.query(body, freshnessOf(headers)), node, headers);
    case internalPath.confirm:
      return await confirm(node, timeoutMsOf(headers));
    case internalPath.status:
      wakeIfSuspected(headers.get(internalHeader.suspect), node);
      return answer(JSON.stringify(node.status()), node.answeredBy(), "application/json");
    case internalPath.members:
      return await changeMembers(body, node, timeoutMsOf(headers));
    case internalPath.transfer:
      return await transfer(body, node);
    case internalPath.metrics:
      return answer(node.metricsText(), node.answeredBy(), "text/plain");
    default:
      return badRequest("Unknown internal call.", node.answeredBy());
  }
}

/** Calls that only a member of the group answers. */
const membersCalls: ReadonlySet<string> = new Set([
  internalPath.propose,
  internalPath.proposeAll,
  internalPath.bundle,
  internalPath.subscribe,
  internalPath.stream,
  internalPath.query,
  internalPath.confirm,
  internalPath.members,
  internalPath.transfer,
]);

/** The attempts of each leadership. Another leadership has another term. */
const attempts = new WeakMap<object, LateAttempts>();

/** Returns why the command of a repeated call must not be proposed, or null if it may be. */
function lateAttemptRefusal(attempt: Attempt | null, node: Node, timeoutMs: number): Refused | null {
  if (attempt === null) return null;
  const { driver } = node;
  // A node that becomes leader only now leads a later term than the one that the attempt names.
  if (driver.raft.leadership === null) driver.wakeGroup(null, node.nowMs());
  const { leadership, term } = driver.raft;
  if (leadership === null || term < attempt.term) return notLeader;
  if (term > attempt.term) return leadsLaterTerm;
  const taken = attempts.get(leadership) ?? new LateAttempts();
  attempts.set(leadership, taken);
  const { log } = driver.raft;
  const late = taken.take(attempt, log);
  // The last attempt was refused without an entry. Only an entry after it can separate earlier attempts from later
  // ones.
  if (late?.ambiguous === true && log.appliedIndex === log.lastIndex) {
    const nowMs = node.nowMs();
    void driver.proposals.confirm(nowMs + timeoutMs, nowMs);
  }
  return late && { done: false, ...late };
}

const leadsLaterTerm = refusal("superseded", "this node leads in a later term; it did not propose the command");

function disconnect(caller: unknown, node: Node, { subscribers, commands }: ClientSockets): Response {
  if (typeof caller !== "string") return badRequest("The body does not name a caller.", node.answeredBy());
  commands.disconnect(caller);
  subscribers.disconnect(caller);
  return answer(null, node.answeredBy());
}

async function confirm(node: Node, timeoutMs: number): Promise<Response> {
  const refused = await node.requests.catchUpWith({ consistency: "linearizable", timeoutMs, bounds: {} });
  return refused === null ? answer(null, node.answeredBy()) : refuse(refused, node.answeredBy());
}

async function propose(command: Uint8Array, node: Node, timeoutMs: number): Promise<CallOutcome> {
  const [outcome = notLeader] = await proposeFitting([command], node, timeoutMs, { refusal: null });
  return outcome;
}

/** Answers one call of a bundle as if it had come alone. */
async function answerBundled(call: BundledCall, node: Node): Promise<CallOutcome> {
  if (!mayRequest(call.rate, node)) return tooFrequent;
  const outcome = await serveBundled(call, node);
  if (!outcome.done) node.requests.rates.giveBack(call.rate);
  return outcome;
}

async function serveBundled(call: BundledCall, node: Node): Promise<CallOutcome> {
  const { kind, body, timeoutMs, attempt, minIndex } = call;
  if (kind === "query") {
    return await node.requests.query(body, { consistency: "linearizable", timeoutMs, bounds: { minIndex } });
  }
  return lateAttemptRefusal(attempt, node, timeoutMs) ?? (await propose(body, node, timeoutMs));
}

async function changeMembers(body: Uint8Array, node: Node, timeoutMs: number): Promise<Response> {
  const request = readChangeRequest(body);
  if (request === null) return badRequest("The body is not a valid membership change.", node.answeredBy());
  return respondJson(await node.change(request, timeoutMs), node);
}

async function transfer(body: Uint8Array, node: Node): Promise<Response> {
  const request = readTransferRequest(body);
  if (request === null) return badRequest("The body is not a valid transfer request.", node.answeredBy());
  return respondJson(await node.transfer(request.to), node);
}

function wakeIfSuspected(suspect: string | null, node: Node): void {
  if (suspect !== null) node.driver.wakeGroup(suspect === "" ? null : suspect, node.nowMs());
}

function respondJson(ended: Ended<unknown>, node: Node): Response {
  if (ended.done) return answer(JSON.stringify(ended.body), node.answeredBy(), "application/json");
  return refuse(ended, node.answeredBy());
}

function respond(outcome: CallOutcome, node: Node, request: Headers): Response {
  const by: AnsweredBy = node.answeredBy();
  if (!outcome.done) return refuse(outcome, by);
  const parts = responseParts(answerMemory.bodyOf(outcome.result, node.object), request);
  return answerParts(parts, { ...by, index: outcome.index });
}
