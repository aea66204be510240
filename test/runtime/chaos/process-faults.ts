/** Faults of processes: kills, which lose all that is not on disk, pauses, and clocks that lag. */

import { type Arena, type Fault, namesOf, pickMajority, pickNode, untilDeposed } from "./fault.ts";
import { send } from "./http.ts";
import type { NodeHandle } from "./node-handle.ts";
import { standPath } from "./standing-clock.ts";

export const processFaults: readonly Fault[] = [
  processFault("kill", 2, 1, "a process is killed", (arena) => killAndStart(arena, [pickNode(arena)])),
  processFault("kill-leader", 3, 1, "the killed process was the leader", async (arena) => {
    const leader = arena.leader();
    await killAndStart(arena, [leader ?? pickNode(arena)]);
    return leader !== undefined;
  }),
  processFault("kill-majority", 2, 3, "a majority is killed at once", (arena) =>
    killAndStart(arena, pickMajority(arena)),
  ),
  processFault("kill-all", 1, 1, "all are killed at once", (arena) => killAndStart(arena, arena.nodes)),
  processFault("pause", 2, 1, "a process is paused", async (arena) => {
    await pauseAndWake(arena, pickNode(arena), () => arena.sleep(arena.random.between(300, 3000)));
    return true;
  }),
  processFault("pause-leader", 3, 2, "the resumed process was the leader, and another node leads", async (arena) => {
    const leader = arena.leader();
    return await pauseAndWake(arena, leader ?? pickNode(arena), () => untilDeposed(arena, leader));
  }),
  processFault("lagging-clock", 3, 2, "the clock that stands and then jumps is the leader's", async (arena) => {
    const victim = (arena.random.chance(0.7) ? arena.leader() : undefined) ?? pickNode(arena);
    const [leads, durationMs] = [victim === arena.leader(), Math.round(arena.random.between(400, 3000))];
    arena.tell(`stops the clock of ${victim.id} for ${durationMs} ms`);
    const answer = await send("POST", `${victim.url}${standPath}${durationMs}`);
    await arena.sleep(durationMs);
    return leads && typeof answer === "object" && answer.status === 204;
  }),
];

function processFault(name: string, weight: number, leastNodes: number, aim: string, run: Fault["run"]): Fault {
  return { name, lane: "processes", weight, leastNodes, aim, run };
}

async function killAndStart(arena: Arena, victims: readonly NodeHandle[]): Promise<boolean> {
  arena.tell(`kills ${namesOf(victims)}`);
  await Promise.all(victims.map((victim) => victim.kill()));
  await arena.sleep(arena.random.between(0, 1500));
  await Promise.all(victims.map((victim) => victim.start()));
  arena.tell(`${namesOf(victims)} ${victims.length === 1 ? "runs" : "run"} again`);
  return true;
}

/** The others elect a new leader. When the old one resumes, it still considers itself the leader. */
async function pauseAndWake<Result>(arena: Arena, victim: NodeHandle, wait: () => Promise<Result>): Promise<Result> {
  arena.tell(`pauses ${victim.id}`);
  victim.pause();
  const result = await wait();
  victim.wake();
  arena.tell(`wakes ${victim.id}`);
  return result;
}
