/**
 * Priorities of the links between nodes, and the few times at which they change.
 *
 * Chance alone rarely creates an order of several steps. It is likely if most of the steps follow from a few draws
 * (Burckhardt et al., "A randomized scheduler with probabilistic guarantees of finding bugs", 2010). Here a link of low
 * priority is slow and reorders messages, and a link of priority `none` delivers nothing.
 */

import type { Line } from "../network.ts";
import type { Nemesis } from "../nemesis.ts";
import type { SearchSettings } from "../settings.ts";
import type { Setup } from "../setup.ts";
import type { SimulatedNode } from "../simulated-node.ts";

type Priority = "high" | "low" | "none";

export class Priorities {
  private readonly setup: Setup;
  private readonly settings: SearchSettings;
  private readonly nodes: readonly SimulatedNode[];
  private readonly nemesis: Nemesis;
  private replacements = 0;
  private stopped = false;

  constructor(setup: Setup, settings: SearchSettings, nodes: readonly SimulatedNode[], nemesis: Nemesis) {
    this.setup = setup;
    this.settings = settings;
    this.nodes = nodes;
    this.nemesis = nemesis;
  }

  start(): void {
    for (const node of this.nodes) this.changeLines(node);
    this.goOn();
  }

  private goOn(): void {
    const { world, random } = this.setup;
    world.after(random.search.exponential(this.settings.everyMs), () => {
      if (this.stopped) return;
      this.change();
      this.goOn();
    });
  }

  /** Changes nothing from now on. */
  stop(): void {
    this.stopped = true;
  }

  /** Changes the priorities of a node, causes a fault on one, or both. */
  private change(): void {
    const { search } = this.setup.random;
    const what = search.pick(["lines", "fault", "both"] as const);
    if (what !== "fault") this.changeLines(search.pick(this.nodes));
    if (what === "lines") return;
    const kind = this.nemesis.drawKind();
    if (kind === "twin") this.replaceAcross(this.nemesis.pickNode());
    else this.nemesis.cause(kind);
  }

  private changeLines(node: SimulatedNode): void {
    const { random, network, world } = this.setup;
    const told: string[] = [];
    for (const { id } of this.nodes) {
      if (id === node.id) continue;
      const [inward, outward] = random.search.pick(pairs);
      this.give(network.line(id, node.id), inward);
      this.give(network.line(node.id, id), outward);
      told.push(`${id}: ${inward} in, ${outward} out`);
    }
    world.note("search", `priorities of ${node.id}, ${told.join("; ")}`);
  }

  private give(line: Line, priority: Priority): void {
    const { random, settings } = this.setup;
    line.blocked = priority === "none";
    line.slowMs = priority === "low" ? random.search.between(0.5, 5) * settings.options.electionMinMs : 0;
  }

  /**
   * Splits the network and replaces an object, because its old machine is out of reach on the other side. The old
   * instance
   * continues with the nodes on its own side.
   */
  private replaceAcross(node: SimulatedNode): void {
    const { random, network, world } = this.setup;
    this.replacements += 1;
    const site = `${node.id} before ${this.replacements}`;
    node.replace(site);
    network.rename(node.id, site);
    const ids = this.nodes.filter((other) => other !== node).map(({ id }) => id);
    const left = ids.filter(() => random.search.chance(0.5));
    const right = [node.id, ...ids.filter((id) => !left.includes(id))];
    // Pending messages keep their arrival times. Later ones may overtake them.
    if (random.search.chance(0.7)) {
      for (const line of left.flatMap((id) => network.between(site, id))) this.give(line, "high");
    }
    for (const one of [site, ...left]) {
      for (const line of right.flatMap((other) => network.between(one, other))) line.blocked = true;
    }
    world.count("replacement across a split");
    world.note("search", `${node.id} is replaced; its old instance reaches ${left.join(", ") || "no node"}`);
  }
}

/** Draws the priorities to and from a node. Most of them allow it to participate. */
const pairs: readonly (readonly [Priority, Priority])[] = [
  ["high", "high"],
  ["high", "high"],
  ["low", "high"],
  ["low", "high"],
  ["low", "low"],
  ["none", "none"],
  ["none", "high"],
  ["high", "none"],
];
