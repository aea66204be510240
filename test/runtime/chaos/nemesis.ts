/** Draws faults in each lane from one seed, and records when each was active. */

import { Random } from "../../simulation/core/random.ts";
import { type Arena, type Fault, type Lane, until } from "./fault.ts";
import { groupFaults } from "./group-faults.ts";
import { networkFaults } from "./network-faults.ts";
import { processFaults } from "./process-faults.ts";
import { targetedFaults } from "./targeted-faults.ts";

export const faults: readonly Fault[] = [...processFaults, ...targetedFaults, ...networkFaults, ...groupFaults];

const lanes: readonly Lane[] = ["processes", "network", "group"];

/** The average pause between two faults of a lane, so that the group has work for the next one to endanger. */
const restMs = 3000;

/** A fault that has ended or is active. */
export interface Happened {
  readonly name: string;
  readonly fromMs: number;
  toMs: number;
  /** True if the fault had its intended effect. */
  reached: boolean;
}

export class Nemesis {
  /** All faults so far, in order of their start. */
  readonly happened: Happened[] = [];
  private readonly arena: Arena;
  private readonly seed: number;
  private readonly chosen: readonly Fault[];
  /** True while a fault runs alone, or waits for the others to end. */
  private reserved = false;

  /** @param names of the faults to draw from */
  constructor(arena: Arena, seed: number, names: readonly string[]) {
    this.arena = arena;
    this.seed = seed;
    const { length } = arena.nodes;
    this.chosen = faults.filter(({ name, leastNodes, mostNodes = length }) => {
      return names.includes(name) && length >= leastNodes && length <= mostNodes;
    });
  }

  /** Runs until the run ends and the last fault is over. */
  async run(): Promise<void> {
    await Promise.all(lanes.map((lane) => this.runLane(lane)));
  }

  private async runLane(lane: Lane): Promise<void> {
    const random = new Random(this.seed, `nemesis ${lane}`);
    const possible = this.chosen.filter((fault) => fault.lane === lane);
    if (possible.length === 0) return;
    const arena = { ...this.arena, random };
    await arena.sleep(random.between(0, restMs));
    while (!arena.isOver()) {
      await this.inflict(drawWeighted(possible, random), arena);
      await arena.sleep(random.between(0.3 * restMs, 1.7 * restMs));
    }
  }

  private async inflict(fault: Fault, arena: Arena): Promise<void> {
    const { alone = false } = fault;
    const wait = (isTrue: () => boolean): Promise<boolean> => until(arena, isTrue, Number.POSITIVE_INFINITY);
    await wait(() => !this.reserved);
    if (alone) this.reserved = true;
    if (alone) await wait(() => this.happened.every(({ toMs }) => Number.isFinite(toMs)));
    if (!arena.isOver()) await this.note(fault, arena);
    if (alone) this.reserved = false;
  }

  private async note(fault: Fault, arena: Arena): Promise<void> {
    const happened: Happened = {
      name: fault.name,
      fromMs: performance.now(),
      toMs: Number.POSITIVE_INFINITY,
      reached: false,
    };
    this.happened.push(happened);
    happened.reached = await fault.run(arena);
    happened.toMs = performance.now();
  }

  /** The faults that were active at any time between two moments. */
  between(fromMs: number, toMs: number): string[] {
    return this.happened.filter((fault) => fault.fromMs < toMs && fault.toMs > fromMs).map(({ name }) => name);
  }
}

function drawWeighted(possible: readonly Fault[], random: Random): Fault {
  const total = possible.reduce((sum, { weight }) => sum + weight, 0);
  let left = random.next() * total;
  for (const fault of possible) {
    left -= fault.weight;
    if (left < 0) return fault;
  }
  return possible[0] as Fault;
}
