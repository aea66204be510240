/**
 * How long a message takes between the regions of two nodes.
 *
 * A local cluster can delay its calls as if each node were in the region that `RAFT_MEMBERS` gives it.
 */

import { readMembers } from "../../../support/settings/env.ts";
import { isRegion, roundTripMs } from "../network/rules.ts";

/** Returns the one-way delay between the objects of two nodes. */
export function regionDelays(members: unknown): (from: string, to: string) => number {
  const regions = new Map(readMembers({ RAFT_MEMBERS: members }).map(({ id, locationHint }) => [id, locationHint]));
  return (from, to) => {
    const [one, other] = [from, to].map((object) => regions.get(object.slice(object.indexOf("/") + 1)));
    return isRegion(one) && isRegion(other) ? roundTripMs(one, other) / 2 : 0;
  };
}
