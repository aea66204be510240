/** More callers than a lock or its permits can serve, from three continents. */

import type { RaftClient } from "../../../../src/client/index.ts";
import { atRandom, every } from "../benchmark/scenes.ts";
import type { World } from "../world.ts";

export type Hold = (raft: RaftClient, work: () => Promise<void>, name?: string) => Promise<unknown>;

/** The calls as the manual writes them. */
export const holds = {
  withLock: (raft, work, name = "gpu") => raft.withLock(name, work),
  withPermit: (raft, work, name = "gpu") => raft.withPermit(name, { slots: 3 }, work),
  once: (raft, work, name = "gpu") => raft.once(name, work),
} satisfies Record<string, Hold>;

export interface Rush {
  /** One slot is a lock. */
  readonly slots: number;
  readonly waitMs: number;
  readonly perSecond: number;
  readonly seconds: number;
  readonly workMs: number;
  /** The share of visitors that leave within three seconds. */
  readonly leaving?: number;
}

interface Served {
  /** The most callers that worked at once. */
  readonly most: number;
  /** The share of the slots' time that went to work, in the second half. Hand-overs take the rest. */
  readonly busyShare: number;
  readonly errors: ReadonlySet<string>;
}

export async function rush(
  stage: World,
  { slots, waitMs, perSecond, seconds, workMs, leaving = 0 }: Rush,
): Promise<Served> {
  const seen = { working: 0, most: 0, busyShare: 0, errors: new Set<string>() };
  const [halfMs, endMs] = [seconds * 500, stage.nowMs + seconds * 1000];
  const work = async (): Promise<void> => {
    const countedMs = Math.min(stage.nowMs + workMs, endMs) - Math.max(stage.nowMs, endMs - halfMs);
    seen.busyShare += Math.max(0, countedMs) / halfMs / slots;
    seen.working += 1;
    seen.most = Math.max(seen.most, seen.working);
    await stage.sleep(workMs);
    seen.working -= 1;
  };
  const call = (raft: RaftClient) =>
    slots === 1 ? raft.withLock("gpu", { waitMs }, work) : raft.withPermit("gpu", { slots, waitMs }, work);
  const note = (error: unknown) => seen.errors.add((error as { code: string }).code);
  await every(stage, atRandom(stage, perSecond), perSecond * seconds, async (at) => {
    const visit = stage.worker(at).visit((raft) => call(raft).catch(note));
    if (stage.random.chance(leaving)) await stage.sleep(stage.random.below(3000)).then(() => visit.leave());
    else await visit.response;
  });
  return seen;
}
