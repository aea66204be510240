/** Decodes the results of the store's queries and commands. */

import type { Query, QueryAnswer } from "../model/query-model.ts";
import { decodeAnswer } from "../model/query-codec.ts";
import { hasWritten } from "../model/operations.ts";
import { decodeResult } from "../model/result-codec.ts";
import { notUnderstood } from "../../group/base/errors.ts";
import type { NodeAnswer, Position } from "../../group/routing/transport/node-call.ts";
import { storeRefusal } from "./refusals.ts";

export type AnswerKind = QueryAnswer["status"];

/** The result of a query, with the position of the node that returned it. */
export type Found<Status extends AnswerKind> = Extract<QueryAnswer, { readonly status: Status }> & {
  readonly position: Position;
};

/** Sends a query to a node that has the revisions in question. */
export type Ask = (query: Query) => Promise<NodeAnswer>;

/** Decodes the result of a query. Throws if the store refused the query, or the result has another status. */
export function foundIn<Status extends AnswerKind>(
  status: Status,
  { body, position }: Pick<NodeAnswer, "body" | "position">,
): Found<Status> {
  const answer = decodeAnswer(body);
  if (answer?.status === "refused") throw storeRefusal(answer.refusal, { position }, answer.revision);
  if (answer?.status !== status) throw notUnderstood({ position });
  return { ...(answer as Extract<QueryAnswer, { readonly status: Status }>), position };
}

/** Whether a command has changed the store. True also for a result that this version cannot read. */
export function showsEffect(bytes: Uint8Array): boolean {
  const result = decodeResult(bytes);
  if (result?.status === "txn") return hasWritten(result.txn);
  if (result?.status === "limit") return result.isCounted;
  if (result?.status === "keptAlive") return result.ttlsMs.some((ttlMs) => ttlMs !== null);
  return result?.status !== "refused";
}
