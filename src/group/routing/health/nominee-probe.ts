/**
 * Finds out for a leader whether this isolate reaches the voter that may succeed it.
 *
 * Before a leader hands over for the sake of its clients, it names a voter, the nominee, in a response. `NodeClient`
 * then calls that voter many times in the background, and sends the result to the leader. Without this check, the
 * leadership could move to a node that the clients reach worse.
 */

import { internalPath, type MemberSpecification } from "../../../node/protocol/calls.ts";
import type { CallBundler } from "../transport/call-bundler.ts";
import type { NodeCall } from "../transport/node-call.ts";

/** A voter that fails a third of its calls passes these 30 probes once in 200,000 times. */
const [rounds, probesPerRound] = [10, 3];
/** More than a round trip around the world. */
const timeoutMs = 500;
/**
 * If the nominee fails a probe, the cause may be this caller's own connection, which would affect all nodes. So the
 * nominee and the leader are compared: both get 12 probes, with this much time.
 */
const [comparedRounds, patientMs] = [4, 2000];
/** How often the result is sent until it arrives. The leader may be asking because most calls to it fail. */
const endorsements = 10;

/**
 * Probes the nominee, and reports to the leader. The nominee is `endorsed` if it responds to every probe in time, and
 * `tolerated` if it fails hardly more probes than the leader. Otherwise nothing is sent.
 */
export async function probeNominee(
  bundler: CallBundler,
  { env, group, from = null }: NodeCall,
  leader: MemberSpecification,
  nominee: string,
): Promise<void> {
  const call: NodeCall = { env, group, path: internalPath.status, body: null, consistency: "stale", timeoutMs };
  const voter: MemberSpecification = { id: nominee, role: "voter" };
  const failuresOf = async (member: MemberSpecification, probe: NodeCall): Promise<number> => {
    const probes = Array.from({ length: probesPerRound }, () => bundler.call(member, probe));
    return (await Promise.all(probes)).filter(({ kind }) => kind !== "answer").length;
  };
  let isFlawless = true;
  for (let round = 0; round < rounds && isFlawless; round += 1) isFlawless = (await failuresOf(voter, call)) === 0;
  // These must not count as calls of a Worker that hears the leader.
  const patient = { ...call, timeoutMs: patientMs, isUnheard: true };
  const failures = { voter: 0, leader: 0 };
  for (let round = 0; round < (isFlawless ? 0 : comparedRounds); round += 1) {
    failures.voter += await failuresOf(voter, patient);
    failures.leader += await failuresOf(leader, patient);
  }
  // The leader asks again and again, so a route that loses a few calls would soon pass a short comparison.
  for (let round = 0; round < (isFlawless ? 0 : rounds) && failures.voter + failures.leader === 0; round += 1) {
    failures.voter += await failuresOf(voter, patient);
  }
  if (failures.voter > (failures.leader === 0 ? 0 : failures.leader + 1)) return;
  const verdict = isFlawless ? { endorsed: nominee } : { tolerated: nominee, isUnheard: true };
  for (let attempt = 0; attempt < endorsements; attempt += 1) {
    if ((await bundler.call(leader, { ...call, from, ...verdict })).kind !== "unreachable") return;
  }
}
