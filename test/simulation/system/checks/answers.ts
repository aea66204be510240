/** Checks that each write took effect as its response says: once, not at all, or unknown. */

import { demand } from "../breach.ts";
import { type RecordedRequest, type RequestOf, requestsOf, describe, isDenied, isDone } from "../record.ts";
import type { CommittedHistory } from "./committed-history.ts";

export function checkAnswers(record: readonly RecordedRequest[], committed: CommittedHistory): void {
  for (const asked of requestsOf(record, "put", "claim")) checkWrite(asked, committed);
  for (const asked of requestsOf(record, "acquire")) checkAcquire(asked, committed);
  for (const asked of requestsOf(record, "count")) checkCount(asked, committed);
}

/** Whether a recovery may have lost this acknowledged request. */
export function mayBeLost(asked: RecordedRequest, committed: CommittedHistory): boolean {
  return asked.reply !== null && asked.reply.generation < committed.generation;
}

function checkWrite(asked: RequestOf<"put" | "claim">, committed: CommittedHistory): void {
  const times = committed.puts(asked.intent.marker).length;
  demand(times <= 1, "once means once", () => `${describe(asked)} took effect ${times} times`);
  const isRefused = isDone(asked) && asked.reply.body["succeeded"] === false && asked.reply.body["ambiguous"] !== true;
  if (isRefused || isDenied(asked)) {
    // A later leader has evaluated the condition, and a recovery has replaced its entry with an earlier attempt.
    const isReplaced =
      (isRefused || asked.reply?.status === 412) &&
      mayBeLost(asked, committed) &&
      (asked.reply?.term ?? 0) > committed.survivingTerm;
    demand(times === 0 || isReplaced, "a definite answer stays true", () => `${describe(asked)} took effect`);
  } else if (isDone(asked) && asked.reply.body["succeeded"] !== false) {
    const isThere = times === 1 || mayBeLost(asked, committed);
    demand(isThere, "what was acknowledged is there", () => `${describe(asked)} has left nothing`);
  }
  checkCondition(asked, committed);
}

/** A conditional write must replace the value whose ETag it names. */
function checkCondition(asked: RequestOf<"put" | "claim">, committed: CommittedHistory): void {
  const { intent } = asked;
  if (intent.kind !== "put" || intent.ifMatch === undefined || !isDone(asked)) return;
  const [written] = committed.puts(intent.marker);
  if (written === undefined) return;
  const replaced = committed.at(intent.key, written.revision - 1);
  const { value } = intent.ifMatch;
  const message = (): string => `${describe(asked)} replaced ${replaced?.value}, and not the ${value} that it had seen`;
  demand(replaced?.value === value, "a condition protects what was seen", message);
}

/**
 * Each request for a place creates one at most. An earlier attempt may create a place with its own lease again when it
 * arrives late. That place ends with its lease.
 */
function checkAcquire(asked: RequestOf<"acquire">, committed: CommittedHistory): void {
  if (asked.intent.lease === null) return;
  const made = committed.puts(asked.intent.marker).filter(({ revision, created }) => revision === created);
  const tokens = made.map(({ created, renumbered }) => renumbered ?? created);
  demand(made.length <= 1, "once means once", () => `${describe(asked)} took the places ${tokens.join(", ")}`);
  const hasPlace = asked.reply?.body["place"] !== undefined;
  if (isDenied(asked) && !hasPlace) {
    // A place may have ended with its lease since.
    const isThere = made.some(({ key, created }) => committed.at(key, Number.POSITIVE_INFINITY)?.created === created);
    demand(!isThere, "a definite answer stays true", () => `${describe(asked)} took the place ${tokens.join()}`);
  }
  if (!isDone(asked)) return;
  const { token } = asked.reply.body;
  // A recovery applies again what its node did not know to be committed, with other numbers.
  const isOther = tokens.some((taken) => taken !== token) && !mayBeLost(asked, committed);
  demand(!isOther, "a definite answer stays true", () => `${describe(asked)} took the place ${tokens.join()}, too`);
}

function checkCount(asked: RequestOf<"count">, committed: CommittedHistory): void {
  const { key, times } = asked.intent;
  const counted = committed.of(key).length;
  const lines = (asked.reply?.text ?? "").split("\n");
  const done = isDone(asked) ? lines.filter((line) => line.includes(`"value"`)).length : 0;
  const denied = isDone(asked) ? lines.filter((line) => line.includes(`"ambiguous":false`)).length : 0;
  demand(counted <= times, "once means once", () => `${describe(asked)} counted ${counted} instead of ${times}`);
  const most = isDenied(asked) ? 0 : times - denied;
  demand(counted <= most, "a definite answer stays true", () => `${describe(asked)} counted ${counted}`);
  const isThere = counted >= done || mayBeLost(asked, committed);
  demand(isThere, "what was acknowledged is there", () => `${describe(asked)} counted ${counted} of ${done}`);
}
