/** Checks that reads and writes are linearizable. */

import { checkRevisionOrder, type RevisionSeen } from "../../../../src/tools/linearizability/revision-order.ts";
import { demand } from "../breach.ts";
import { type RecordedRequest, type RequestOf, requestsOf, describe, isDone } from "../record.ts";
import type { CommittedHistory } from "./committed-history.ts";

export function checkOrder(record: readonly RecordedRequest[], committed: CommittedHistory): void {
  const ofGroup = record.filter((asked) => asked.reply?.generation === committed.generation);
  const seen = ofGroup.flatMap((asked) => revisionSeen(asked));
  const [wrong] = checkRevisionOrder(seen);
  demand(wrong === undefined, "linearizable", () => String(wrong));
  for (const asked of requestsOf(ofGroup, "get")) checkRead(asked, seen, committed);
}

function revisionSeen(asked: RecordedRequest): RevisionSeen[] {
  const { intent, reply, atMs: invokedAtMs } = asked;
  const revision = reply?.body["revision"];
  if (reply === null || !isDone(asked) || typeof revision !== "number") return [];
  const isWrite =
    intent.kind === "put" || intent.kind === "delete" || (intent.kind === "claim" && reply.body["succeeded"] === true);
  return [{ text: describe(asked), invokedAtMs, atMs: reply.atMs, revision, isWrite }];
}

function checkRead(asked: RequestOf<"get">, seen: readonly RevisionSeen[], committed: CommittedHistory): void {
  const { intent, reply, atMs } = asked;
  if (isDone(asked)) {
    const { value, revision } = asked.reply.body;
    const there = committed.at(intent.key, Number(revision));
    demand(
      there?.value === value,
      "linearizable",
      () => `${describe(asked)}, when there was ${there?.value ?? "nothing"}`,
    );
  } else if (reply?.body["code"] === "key_not_found") {
    // The key must have been missing at some revision since the latest one that a client had seen before.
    const from = Math.max(0, ...seen.filter((one) => one.atMs < atMs).map(({ revision }) => revision));
    const later = committed.of(intent.key).filter(({ revision }) => revision > from);
    const wasMissing = committed.at(intent.key, from) === undefined || later.some(({ type }) => type === "delete");
    demand(
      wasMissing,
      "linearizable",
      () => `${describe(asked)}, when there was ${committed.at(intent.key, from)?.value}`,
    );
  }
}
