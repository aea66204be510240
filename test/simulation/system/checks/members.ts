/** Checks that lists of the members include every change that was acknowledged before. */

import { demand } from "../breach.ts";
import { type RecordedRequest, requestsOf, describe, isDone } from "../record.ts";

interface MemberJson {
  readonly id: string;
  readonly role: string;
}

export function checkMembers(record: readonly RecordedRequest[]): void {
  const told = requestsOf(record, "members", "change").filter(isDone);
  for (const later of told) {
    for (const one of told) {
      const isBefore = one.reply.atMs < later.atMs && one.reply.generation === later.reply.generation;
      const isNewer = Number(one.reply.body["index"]) > Number(later.reply.body["index"]);
      const isStale = isBefore && isNewer && membersIn(one) !== membersIn(later);
      demand(!isStale, "members are as they were told", () => `${describe(later)}, after ${describe(one)}`);
    }
  }
}

function membersIn({ reply }: RecordedRequest): string {
  const members = (reply?.body["members"] ?? []) as readonly MemberJson[];
  return members.map(({ id, role }) => `${id} ${role}`).join();
}
