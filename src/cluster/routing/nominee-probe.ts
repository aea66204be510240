/** Finds out for a leader whether this isolate reaches the voter that may succeed it. */

import { internalPath, type MemberSpecification } from "../../protocol/calls.ts";
import type { CallBundler } from "./call-bundler.ts";
import type { NodeCall } from "./node-call.ts";

/** A voter that fails a third of its calls passes these 30 probes once in 200,000 times. */
const [rounds, probesPerRound] = [10, 3];
/** More than a round trip around the world. */
const timeoutMs = 500;
/** The leader may be asking because most calls to it fail. */
const endorsements = 10;

/** Endorses the nominee if it responds to every probe in time. */
export async function probeNominee(
  bundler: CallBundler,
  { env, group, from = null }: NodeCall,
  leader: MemberSpecification,
  nominee: string,
): Promise<void> {
  const call: NodeCall = { env, group, path: internalPath.status, body: null, consistency: "stale", timeoutMs };
  for (let round = 0; round < rounds; round += 1) {
    const probes = Array.from({ length: probesPerRound }, () => bundler.call({ id: nominee, role: "voter" }, call));
    if ((await Promise.all(probes)).some(({ kind }) => kind !== "answer")) return;
  }
  for (let attempt = 0; attempt < endorsements; attempt += 1) {
    if ((await bundler.call(leader, { ...call, from, endorsed: nominee })).kind !== "unreachable") return;
  }
}
