/** Answers the calls of `disputePath`. */

import { fieldsIn, parseJson } from "../../support/json/json.ts";
import { answer, headersOf, refuse, resultParts } from "../base/answers.ts";
import { refusal } from "../base/refusals.ts";
import type { Node } from "../node.ts";

const notOwn = refusal("other_machine", "This binding has the key-value store or a replicated class.");
const maxQueryMs = 10_000;
const leaderChanged = refusal("timeout", "the chosen node does not lead");

/** Makes a stale read, even in a dispute. */
export async function queryNode(query: Uint8Array, node: Node): Promise<Response> {
  if (node.environment.snapshots.comparison === undefined) return refuse(notOwn, node.answeredBy());
  const nowMs = node.nowMs();
  const outcome =
    node.requests.nonMemberRefusal() ?? (await node.driver.reads.query(query, "stale", nowMs + maxQueryMs, nowMs));
  if (!outcome.done) return refuse(outcome, node.answeredBy());
  const { body, headers } = resultParts(outcome.result, node.object);
  return new Response(body, { headers: { ...headersOf(node.answeredBy()), ...headers } });
}

/** The term keeps a late call from taking a node out of service, for a snapshot that no leader would send. */
export function chooseNode(body: Uint8Array, node: Node): Response {
  const { driver, environment } = node;
  const { raft, replica } = driver;
  const { comparison } = environment.snapshots;
  const { chosen, term } = fieldsIn(parseJson(body));
  const { leader } = raft;
  if (!driver.isActive || leader === null || leader !== chosen || raft.term !== term) {
    return refuse(leaderChanged, node.answeredBy());
  }
  const nowMs = node.nowMs();
  driver.turn(nowMs, () => {
    if (leader !== raft.id) {
      replica.giveWayTo(leader, nowMs);
      return environment.storage.transaction(() => comparison?.dropSetAside());
    }
    if (comparison?.isPartial() === true) environment.storage.transaction(() => comparison.declareWhole());
    raft.leadership?.wake(nowMs);
    replica.compareAgain(nowMs);
  });
  return answer(null, node.answeredBy());
}
