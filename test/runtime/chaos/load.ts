/** Runs all clients until they are stopped, with new keys every few seconds. */

import { setTimeout as sleep } from "node:timers/promises";
import { Random } from "../../simulation/core/random.ts";
import { Client, type LoadWorld } from "./client.ts";
import { makeRound, type Round, roundMs } from "./keys.ts";

/** How often a paused client checks whether it may continue. */
const hushMs = 100;

export class Load {
  round: Round = makeRound(0);
  readonly rounds: Round[] = [this.round];
  private readonly world: LoadWorld;
  private readonly seed: number;
  /** The newest revisions that clients have seen, by key. */
  private readonly heard = new Map<string, number>();
  private stopped = false;
  private hushed = false;

  constructor(world: LoadWorld, seed: number) {
    this.world = world;
    this.seed = seed;
  }

  /** Runs the clients until `stop`. */
  async run(count: number): Promise<void> {
    const rotation = setInterval(() => this.rotate(), roundMs);
    await Promise.all(Array.from({ length: count }, (_, number) => this.client(`c${number}`)));
    clearInterval(rotation);
  }

  stop(): void {
    this.stopped = true;
  }

  /** Pauses or resumes the clients. */
  hush(isQuiet: boolean): void {
    this.hushed = isQuiet;
  }

  private rotate(): void {
    this.round = makeRound(this.rounds.length);
    this.rounds.push(this.round);
  }

  private async client(id: string): Promise<void> {
    const client = new Client(id, new Random(this.seed, id), this.world, this.heard);
    while (!this.stopped) {
      if (!this.hushed) await client.act(this.round, this.rounds);
      await sleep(this.hushed ? hushMs : client.thinkMs());
    }
  }
}
