/** Names the members and options of the platform that the stories draw. */

import { usableMembers } from "./members.ts";
import { membersIn, raceMembers } from "./race.ts";
import type { Step } from "./story.ts";

const of = (type: string, names: string): string[] => names.split(" ").map((name) => `${type}.${name}`);

/** What the room and its Worker use for each of these steps. */
const stepMembers: { readonly [Kind in Step["kind"]]?: readonly string[] } = {
  join: [...of("DurableObjectState", "acceptWebSocket getWebSockets getTags"), "DurableObjectStub.fetch"],
  ping: of("DurableObjectState", "setWebSocketAutoResponse getWebSocketAutoResponseTimestamp"),
  abandonedAlarm: ["DurableObjectState.abort", "DurableObjectAbortOptions.retryAlarm"],
  reach: [
    ...of("DurableObjectNamespace", "get getByName idFromName idFromString newUniqueId"),
    ...of("DurableObjectStub", "id name"),
    ...of("DurableObjectId", "toString equals name"),
  ],
};

/** Such as `DurableObjectStorage.list` and `DurableObjectListOptions.reverse`. A test checks that the usual seeds draw each one. */
export const drawnMembers: ReadonlySet<string> = new Set([
  ...usableMembers,
  ...raceMembers,
  ...Object.values(stepMembers).flat(),
]);

export function membersOf(step: Step): readonly string[] {
  return step.kind === "race" ? step.calls.flatMap(membersIn) : (stepMembers[step.kind] ?? []);
}
