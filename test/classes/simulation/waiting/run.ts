/** One run of programs that wait: random calls through faults, and then the faults that chance rarely times well. */

import { type Listener, TraceHash } from "../../../simulation/system/trace-hash.ts";
import type { StoredObject } from "../../../simulation/system/object.ts";
import type { RunResult } from "../run.ts";
import { drawProgram, type Program, reading, writing } from "./program.ts";
import { Scene } from "./scene.ts";

const faults = ["crash", "crash all", "replace", "down", "cut", "cut", "cut", "lost responses"] as const;
/** By then the retry of an alarm has run, even after several losses. */
const quietMs = 140_000;

export async function run(seed: number, listener?: Listener): Promise<RunResult> {
  const trace = new TraceHash(listener);
  const scene = new Scene(seed, trace);
  let failure: Error | null = null;
  try {
    await play(scene);
    await settle(scene);
    await readWithoutEntries(scene);
    await waitPastElection(scene);
    await [loseFinalResponse, sendSnapshot, restore, loseEntry][seed % 4]!(scene);
    await settle(scene);
  } catch (error) {
    failure = error instanceof Error ? error : new Error(String(error));
  } finally {
    scene.deployment.close();
  }
  return { failure, calls: scene.calls.size, simulatedMs: scene.timeline.nowMs, hash: trace.value };
}

async function play(scene: Scene): Promise<void> {
  const { random, timeline } = scene;
  const strikeSoon = (): void => timeline.after(random.below(15), timeline.self, () => disturb(scene, scene.leader));
  for (let steps = 15 + random.below(20); steps > 0; steps -= 1) {
    if (random.chance(0.65)) callAtRandom(scene);
    else if (random.chance(0.4)) scene.deployment.heal();
    else if (random.chance(0.6)) scene.inNextTurn = strikeSoon;
    else disturb(scene, random.pick(scene.nodes));
    await scene.pass(random.pick([0, 1, 5, 10, 30, 100, 1000]));
  }
  scene.inNextTurn = null;
  await scene.pass(20);
}

function callAtRandom(scene: Scene): void {
  scene.call(drawProgram(scene.random, `p${scene.calls.size}`, scene.mayBlock));
}

function disturb({ deployment, nodes, random }: Scene, node: StoredObject, kind = random.pick(faults)): void {
  const [{ network, runtime }, isSilent] = [deployment, random.chance(0.5)];
  runtime.note("plot", `${kind} ${node.name}${isSilent ? ", silently" : ""}`);
  if (kind === "crash all") for (const each of nodes) each.crash();
  else if (kind === "replace") node.replace();
  else if (kind === "lost responses") for (const to of ["worker1", "worker2"]) network.cut(node.name, to, isSilent);
  else if (kind === "cut") {
    for (const { name } of nodes) {
      network.cut(node.name, name, isSilent);
      network.cut(name, node.name, isSilent);
    }
  } else {
    node.crash();
    node.isDown ||= kind === "down";
  }
}

/** Ends all faults, and checks all calls and nodes. */
async function settle(scene: Scene): Promise<void> {
  const { deployment, history } = scene;
  deployment.heal();
  await scene.pass(quietMs);
  for (const [program, { hasEnded, error }] of scene.calls) {
    history.demand("ends", hasEnded, `${program.name} still waits`);
    history.demand(
      "ends",
      error === undefined || mayFail(scene, program, error),
      `${program.name} has got ${String(error)}`,
    );
  }
  const isDue = await scene.succeeded(
    "a read",
    scene.start((stub) => stub.hasDueAlarm()),
  );
  history.demand("alarms", !isDue, "one has not reached its end");
  await scene.succeeded("a call without faults", scene.call(writing(`calm${scene.calls.size}`, ["service", "unseen"])));
  await scene.pass(5000);
  history.end(scene.nodes);
  await scene.verdict();
}

/** A call that meets `blockConcurrencyWhile` waits for it, whatever its own code does. */
function mayFail({ mayBlock }: Scene, { steps, isDetached }: Program, error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  if ("interrupted" in error) return mayBlock || (steps.length > 1 && isDetached !== true);
  return "ambiguous" in error || /A restore of this object|resumed during blockConcurrencyWhile/.test(error.message);
}

async function readWithoutEntries(scene: Scene): Promise<void> {
  await scene.succeeded("a write", scene.call(writing("before reads")));
  await scene.pass(100);
  const { lastIndex } = scene.leader;
  for (let count = 0; count < 3; count += 1) await scene.succeeded("a read", scene.call(reading(`read${count}`)));
  scene.history.demand("reads", scene.leader.lastIndex === lastIndex, "the log has grown");
}

/** Calls that only read resume at a leader that is cut off, when its successor has acknowledged a write. Their connections stay open. */
async function waitPastElection(scene: Scene): Promise<void> {
  const wait = scene.random.pick(["timer", "unseen", "listener"] as const);
  const outcomes = [350, 450, 550].map((delayMs) => scene.call(reading(`past${delayMs}`, [wait], delayMs)));
  await scene.pass(100);
  disturb(scene, scene.leader, "cut");
  for (const from of ["worker1", "worker2"]) scene.deployment.network.cut(from, scene.leader.name, false);
  await scene.succeeded("a write of the next leader", scene.call(writing("successor")));
  await scene.ended(outcomes);
  scene.deployment.heal();
  await scene.pass(5000);
}

/** The last turn commits, but its result never reaches the caller. Its node then responds again, or is lost. */
async function loseFinalResponse(scene: Scene): Promise<void> {
  for (const fate of ["healed", "down"] as const) {
    const outcome = scene.call(writing(fate, [scene.random.pick(["timer", "unseen"] as const)], 300));
    await scene.pass(10_000, () => scene.history.isApplied(`${fate}.0`));
    await scene.pass(50);
    disturb(scene, scene.leader, "lost responses");
    await scene.pass(10_000, () => scene.history.isApplied(`${fate}.1`));
    if (fate === "down") disturb(scene, scene.leader, fate);
    else scene.deployment.heal();
    await scene.succeeded("a call whose last turn is committed", outcome);
  }
}

/** Leaves calls of the present instance that resume during the next seconds. */
async function leaveWaiting(scene: Scene): Promise<void> {
  for (const delayMs of [30, 300, 3000]) {
    for (const wait of ["timer", "unseen", "listener"] as const) {
      scene.call(writing(`${wait}${delayMs}`, [wait, "service"], delayMs));
    }
  }
  await scene.pass(30);
}

/** A leader with open calls is cut off for longer than the log reaches. Reads must not see its rows meanwhile. */
async function sendSnapshot(scene: Scene): Promise<void> {
  await leaveWaiting(scene);
  disturb(scene, scene.leader, "cut");
  for (let count = 0; count < 10; count += 1) {
    await scene.succeeded("a write beside a lost leader", scene.call(writing(`beside${count}`)));
    scene.call(reading(`after${count}`));
  }
}

/** The leader is away for about an election, so it may lead again without its last entry. */
async function loseEntry(scene: Scene): Promise<void> {
  await leaveWaiting(scene);
  for (let round = 0; round < 3; round += 1) {
    disturb(scene, scene.leader, "cut");
    callAtRandom(scene);
    await scene.pass(scene.random.between(100, 600));
    scene.deployment.heal();
    await scene.pass(scene.random.between(10, 300));
  }
}

async function restore(scene: Scene): Promise<void> {
  const exported = await scene.succeeded(
    "an export",
    scene.start(({ $admin }) => $admin.export()),
  );
  const { latest } = scene.history;
  await scene.succeeded("a write", scene.call(writing("undone")));
  await scene.pass(1000);
  scene.history.expectRestore(latest);
  await leaveWaiting(scene);
  const restoring = scene.start(({ $admin }) => $admin.restore(exported));
  for (let count = 0; count < 6; count += 1) {
    callAtRandom(scene);
    await scene.pass(scene.random.below(40));
  }
  await scene.succeeded("a restore", restoring);
}
