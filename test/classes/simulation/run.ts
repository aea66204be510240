/** One run: random calls of two objects through faults, a quiet time, and the comparison with the model. */

import { Random } from "../../simulation/core/random.ts";
import { type Listener, TraceHash } from "../../simulation/system/trace-hash.ts";
import { auditSoon, Ending, endings } from "./audits.ts";
import { type Asked, check } from "./check.ts";
import { Application, nodes } from "./application.ts";
import { drawProgram, type Program } from "./program.ts";
import { Watcher } from "./watcher.ts";

export interface RunResult {
  readonly failure: Error | null;
  readonly calls: number;
  readonly simulatedMs: number;
  /** The hash of the trace. */
  readonly hash: string;
}

const names = ["a", "b"] as const;
/** By then every effect has been tried again, and every scheduled method has run. */
const quietMs = 180_000;

export async function run(seed: number, listener?: Listener): Promise<RunResult> {
  const trace = new TraceHash(listener);
  const deployment = new Application(seed, trace);
  const asked: Asked[] = [];
  const watchers = names.map((name) => new Watcher(name));
  const { timeline } = deployment;
  let failure: Error | null = null;
  try {
    for (const watcher of watchers) {
      const isolate = deployment.isolate(new Random(seed, watcher.object));
      timeline.after(0, isolate.actor, () => void watcher.listen(isolate));
    }
    await play(deployment, new Random(seed, "plot"), new Random(seed, "audits"), asked);
    deployment.heal();
    for (const object of deployment.objects.values()) deployment.deploy(object);
    await timeline.run(timeline.nowMs + quietMs);
    // A request wakes the objects, so that all nodes have all entries.
    for (const name of names) call(deployment, new Random(seed), name, { name: `last ${name}`, steps: [] }, asked);
    await timeline.run(timeline.nowMs + 20_000);
    check(deployment, names, asked, watchers);
    await new Ending(deployment, new Random(seed, "ending"))[endings[seed % endings.length]!]();
  } catch (error) {
    failure = error instanceof Error ? error : new Error(String(error));
  } finally {
    deployment.close();
  }
  return { failure, calls: asked.length, simulatedMs: timeline.nowMs, hash: trace.value };
}

async function play(deployment: Application, random: Random, audits: Random, asked: Asked[]): Promise<void> {
  const { timeline } = deployment;
  const steps = 10 + random.below(20);
  for (let step = 0; step < steps; step += 1) {
    if (random.chance(0.65)) {
      const name = random.pick(names);
      call(deployment, random, name, drawProgram(random, `p${step}`, name === "a" ? "b" : "a"), asked);
    } else {
      disturb(deployment, random);
    }
    auditSoon(deployment, audits, audits.pick(names));
    await timeline.run(timeline.nowMs + random.pick([0, 1, 10, 10, 100, 1000, 5000]));
  }
}

function call(deployment: Application, random: Random, object: string, program: Program, asked: Asked[]): void {
  const { timeline, runtime } = deployment;
  const { actor, objects } = deployment.isolate(random);
  const one: Asked = { object, program, beganMs: timeline.nowMs, endedMs: null, result: null, error: null };
  asked.push(one);
  timeline.after(0, actor, () => {
    runtime.note(actor.name, `calls ${object} with ${JSON.stringify(program)}`);
    objects
      .get(object)
      .run(program)
      .then(
        (result) => {
          Object.assign(one, { endedMs: timeline.nowMs, result });
          runtime.note(actor.name, `gets ${result.join()}`);
        },
        (error: unknown) => {
          Object.assign(one, { endedMs: timeline.nowMs, error });
          runtime.note(actor.name, `gets ${String(error)}`);
        },
      );
  });
}

const faults = [
  "crash",
  "crash",
  "crash all",
  "deploy",
  "deploy",
  "replace",
  "cut",
  "cut",
  "down",
  "late alarms",
] as const;

/** Ends, replaces or isolates a node, loses the Worker's calls, or ends all faults. */
function disturb(deployment: Application, random: Random): void {
  const { network, objects, runtime } = deployment;
  const object = deployment.object(`${random.pick(names)}/${random.pick(nodes)}`);
  const kind = random.pick([...faults, "heal", "heal", "heal"]);
  runtime.note("plot", `${kind} ${object.name}`);
  if (kind === "crash") object.crash();
  else if (kind === "crash all") for (const each of objects.values()) each.crash();
  else if (kind === "deploy") deployment.deploy(object);
  else if (kind === "replace") object.replace();
  else if (kind === "late alarms") object.alarmLagMs = random.pick([100, 1000, 10_000]);
  else if (kind === "heal") deployment.heal();
  else if (kind === "down") {
    object.crash();
    object.isDown = true;
  } else {
    const isSilent = random.chance(0.3);
    for (const other of objects.keys()) {
      network.cut(object.name, other, isSilent);
      if (random.chance(0.7)) network.cut(other, object.name, isSilent);
    }
  }
  deployment.service.failureRate = 0.3;
}
