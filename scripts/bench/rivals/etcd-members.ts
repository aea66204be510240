/** Finds the leader among etcd's three members. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Contestant } from "../contestants.ts";
import { etcd } from "../requests.ts";
import type { ServerProcess } from "./server-process.ts";

export const memberIds = ["m1", "m2", "m3"] as const;
const leaderWithinMs = 30_000;

interface Status {
  readonly header?: { readonly member_id?: string };
  readonly leader?: string;
}

/** The leader, which responds fastest. */
export async function leaderOf(
  name: string,
  urls: readonly string[],
  members: readonly ServerProcess[],
): Promise<Contestant> {
  const endMs = Date.now() + leaderWithinMs;
  while (Date.now() < endMs && !members.some((member) => member.hasEnded)) {
    for (const origin of urls) if (await isLeader(origin)) return { name, origin, dialect: etcd };
    await sleep(100);
  }
  throw new Error(`${name} did not start`);
}

async function isLeader(origin: string): Promise<boolean> {
  try {
    const response = await fetch(`${origin}/v3/maintenance/status`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: "{}",
    });
    const { header, leader } = await response.json<Status>();
    return leader !== undefined && leader !== "0" && leader === header?.member_id;
  } catch {
    // It does not listen yet.
    return false;
  }
}
