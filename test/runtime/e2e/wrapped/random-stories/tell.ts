/** Tells each story to a plain room and to its wrapped twin, and compares them step by step. */

import { deepStrictEqual } from "node:assert";
import { join } from "node:path";
import { firstDiscoveryMs } from "../../../../../src/group/routing/retry-policy.ts";
import { control } from "../../../../../src/tools/local/control.ts";
import { startCluster, type TestCluster } from "../../../../../src/tools/local/testing.ts";
import { libraryMethods } from "../../../../harness/library-methods.ts";
import { steady } from "../../../../harness/steady-timing.ts";
import { drawChapters, nodes, type Step } from "./story.ts";
import { Twin } from "./twin.ts";

export type Config = "wrangler.toml" | "oldest.toml";

/** All nodes share one thread, so each further story delays the heartbeats of the others. */
const storiesAtOnce = 3;

/** By room, the last node that has logged its election. Asking the cluster would wake the room. */
const leaders = new Map<string, string>();

/** Returns a report for each story whose twins differ. The stories run side by side, and share a deploy between two chapters. */
export async function tellStories(config: Config, seeds: readonly number[], chapters: number): Promise<string[]> {
  await using cluster = await startCluster({
    config: join(import.meta.dirname, config),
    vars: steady,
    onLog: (line) => {
      const [, group, node] = /"group":"(.+?)","node":"(.+?)","role":"leader"/.exec(line) ?? [];
      if (group !== undefined) leaders.set(group, node!);
    },
  });
  const stories = seeds.map((seed) => new Story(cluster, seed));
  for (let chapter = 0; chapter < chapters; chapter += 1) {
    if (chapter > 0) await cluster.restart();
    const rest = stories.values();
    const lane = async (): Promise<void> => {
      for (const story of rest) await story.tellChapter();
    };
    await Promise.all(Array.from({ length: storiesAtOnce }, lane));
  }
  return stories.flatMap(({ difference }) => difference ?? []);
}

class Story {
  difference: string | undefined;
  private readonly cluster: TestCluster;
  private readonly name: string;
  private readonly chapters: Iterator<Step[], never>;
  private readonly plain: Twin;
  private readonly wrapped: Twin;
  private readonly told: string[] = [];
  private lostNode: string | null = null;
  /** Set from a hibernation until the next comparison. */
  private rest: { readonly leader: string | undefined; readonly sinceMs: number } | null = null;

  constructor(cluster: TestCluster, seed: number) {
    this.cluster = cluster;
    this.name = `seed-${seed}`;
    this.chapters = drawChapters(seed);
    this.plain = new Twin(cluster, "plain", this.name);
    this.wrapped = new Twin(cluster, "wrapped", this.name);
  }

  /** Call it after each deploy. */
  async tellChapter(): Promise<void> {
    if (this.difference !== undefined || this.rest !== null) return;
    this.lostNode = null;
    this.told.push("deploy");
    try {
      await this.both((twin) => twin.untilClosed());
      await this.compare();
      for (const step of this.chapters.next().value) {
        this.told.push(JSON.stringify(step));
        await this.take(step);
        // A comparison is a call, and messages and close events must get their turn to wake the room.
        if (step.kind !== "hibernate") await this.compare();
      }
    } catch (error) {
      if (this.hasWokenTooSlowly) return;
      const steps = this.told.join("\n  ");
      this.difference = `${this.name} differs after ${this.told.at(-1)} (+ wrapped, - plain)\n${String(error)}\nSteps:\n  ${steps}`;
    }
  }

  private async compare(): Promise<void> {
    const [plain, wrapped] = await this.both((twin) => twin.view());
    deepStrictEqual(wrapped, plain);
    this.rest = null;
  }

  /**
   * A Worker has a leader replaced that does not wake in time, whatever the timing. On a starved machine that closes the
   * sockets at a moment at which the plain room can't follow, so the story ends there.
   */
  private get hasWokenTooSlowly(): boolean {
    const { rest } = this;
    return rest !== null && leaders.get(this.name) !== rest.leader && Date.now() - rest.sinceMs > firstDiscoveryMs;
  }

  private outcomes(command: string, ...args: unknown[]): Promise<[wrapped: unknown, plain: unknown]> {
    return Promise.all([this.wrapped.command(command, ...args), this.plain.command(command, ...args)]);
  }

  private async take(step: Step): Promise<unknown> {
    // No comparison follows a hibernation, so sockets that it has lost would show only as a missing client.
    if (this.wrapped.connected.length < this.plain.connected.length) await this.compare();
    if ("client" in step && this.plain.connected.length === 0) return undefined;
    switch (step.kind) {
      case "join":
        return await this.both((twin) => twin.join(step.tag));
      case "call":
        return await this.both((twin) => twin.call(step.action));
      case "send":
        return await this.both((twin) => twin.send(around(twin.connected, step.client), step.action));
      case "leave":
        return await this.both((twin) => twin.leave(around(twin.connected, step.client), 4000));
      case "drop":
      case "kick":
      case "ping": {
        const { kind, client } = step;
        return await this.both((twin) => twin[kind](around(twin.connected, client)));
      }
      case "alarm":
      case "failingAlarm":
      case "wakingAlarm":
        return await this.both((twin) => twin.ring(step.kind));
      case "listen": {
        const ends = await this.both((twin) => twin.listen());
        await this.take(step.during);
        // If the instance has ended, this call constructs the next one.
        await this.compare();
        return await Promise.all(ends.map((end) => end()));
      }
      case "race":
        for (const code of step.calls) deepStrictEqual(...(await this.outcomes("race", code)));
        return undefined;
      case "reach":
        return deepStrictEqual(...(await this.outcomes("reach")));
      case "byName": {
        const names = step.names.map((position) => around(libraryMethods("identity"), position));
        return deepStrictEqual(...(await this.outcomes("byName", names, step.consistency)));
      }
      case "lostResponse":
        return deepStrictEqual(...(await this.outcomes("lostResponse", step.length, step.others)));
      case "abandonedAlarm":
        return await this.both((twin) => twin.abandonAlarm());
      case "upload":
        return await this.both((twin) => twin.upload(step.exchange));
      case "giveUp":
        return await this.both((twin) => twin.giveUp());
      case "overtake":
        return await this.overtake(step.value);
      case "backUp":
        return await this.both((twin) => twin.backUp());
      case "restore":
        return await this.both((twin) => twin.restore());
      case "hibernate":
        await this.both((twin) => twin.hibernate());
        return (this.rest = { leader: leaders.get(this.name), sinceMs: Date.now() });
      case "loseLeader":
        return await this.lose(await this.leader());
      case "loseNodeOf":
        return await this.lose(around(nodes, step.client));
      case "returnNode":
        if (this.lostNode !== null) await this.setFault(this.lostNode, null);
        return undefined;
    }
  }

  /** A chapter loses one node, so the majority stays. All sockets close with the leader, as when the plain room crashes. */
  private async lose(node: string): Promise<void> {
    const isLeader = node === (await this.leader());
    await this.setFault(node, "stopped");
    if (isLeader) await this.wrapped.untilClosed();
    if (isLeader || this.plain.connected.length === 0) await this.plain.crash();
  }

  /** A read waits at a leader that is cut off, until the next one has taken a write. The plain room restarts meanwhile. */
  private async overtake(value: number): Promise<void> {
    const reads = await this.both((twin) => twin.beginRead());
    // After this call the first turn of the read is committed, so it does not start again at the next leader.
    await this.compare();
    const leader = await this.leader();
    await Promise.all([this.plain.crash(), this.wrapped.shut(leader), this.setFault(leader, "cut")]);
    await this.both((twin) => twin.call({ kind: "put", key: "board", value }));
    await Promise.all(reads.map((read) => read.resume()));
    await Promise.all([this.wrapped.shut(null), this.setFault(leader, null)]);
    await Promise.all([...reads.map((read) => read.end()), this.wrapped.untilClosed()]);
  }

  private async setFault(node: string, fault: "stopped" | "cut" | null): Promise<void> {
    await control({ url: new URL(this.cluster.url), headers: {} }, "POST", `nodes/${this.name}/${node}`, { fault });
    this.lostNode = fault === null ? null : node;
  }

  private async leader(): Promise<string> {
    return (await this.cluster.leader({ group: this.name })).id;
  }

  private both<Result>(work: (twin: Twin) => Promise<Result>): Promise<Result[]> {
    return Promise.all([this.plain, this.wrapped].map(work));
  }
}

function around<Item>(items: readonly Item[], position: number): Item {
  return items[position % items.length] as Item;
}
