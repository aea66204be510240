/** A simulation for hand-written scenarios: a test controls links, elections and requests. */

import type { CallOutcome } from "../../../src/node/protocol/calls.ts";
import type { Entry, NodeId } from "../../../src/raft/entry.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { proposeOne } from "../../node/propose-one.ts";
import type { Instance } from "./instance.ts";
import { calmSettings, type Settings } from "./settings.ts";
import { Simulation, type SimulationOptions } from "./simulation.ts";

/** A request and its response, which is set as soon as it has left the node. */
export interface Asked {
  outcome: CallOutcome | null;
}

export class Stage extends Simulation {
  /** The number of terms with a leader before the scenario. */
  electedBefore = 0;
  private asked = 0;

  /** Starts a group in which the given node leads and all nodes know that. */
  static async with(
    voters: number,
    leader: NodeId,
    changes: Partial<Settings> = {},
    options: SimulationOptions = {},
  ): Promise<Stage> {
    const stage = new Stage(voters, changes, options);
    stage.start();
    await stage.leads();
    // The new leader needs all entries.
    await stage.runFor(stage.setup.settings.options.electionMinMs);
    await stage.elect(leader);
    await stage.until(() => stage.ids.every((id) => stage.raft(id).leader === leader), 1000);
    await stage.runFor(stage.setup.settings.options.electionMinMs);
    stage.electedBefore = stage.setup.checks.elections.elected;
    return stage;
  }

  constructor(voters: number, changes: Partial<Settings> = {}, options: SimulationOptions = {}) {
    super(calmSettings(voters, changes), options);
  }

  get ids(): readonly NodeId[] {
    return [...this.nodes.keys()];
  }

  /** Opens only the links within each group. A node in no group is isolated. */
  connect(...groups: readonly (readonly NodeId[])[]): void {
    for (const from of this.ids) {
      for (const to of this.ids) {
        const together = groups.some((group) => group.includes(from) && group.includes(to));
        this.setup.network.line(from, to).blocked = !together;
      }
    }
  }

  raft(id: NodeId): Raft {
    const raft = this.node(id).instance?.driver?.raft;
    if (raft === undefined) throw new Error(`${id} does not run`);
    return raft;
  }

  /** Starts elections on a node, as after a transfer of leadership, until it leads. */
  async elect(id: NodeId): Promise<void> {
    const { electionMinMs } = this.setup.settings.options;
    const leads = (): boolean => this.leader()?.id === id;
    for (let attempt = 0; attempt < maxElections; attempt += 1) {
      this.node(id).deliver(stand, () => {});
      if (await this.until(leads, electionMinMs / 3)) return;
    }
    throw new Error(`${id} did not become leader`);
  }

  /** Waits until there is a leader. */
  async leads(): Promise<NodeId> {
    const withinMs = 10 * this.setup.settings.options.electionMaxMs;
    if (!(await this.until(() => this.leader() !== null, withinMs))) throw new Error("there is no leader");
    return this.leader()?.id ?? "";
  }

  /** Proposes a write on a node, as a client next to it would. */
  write(id: NodeId, { key = "k", patienceMs = longMs } = {}): Asked {
    this.asked += 1;
    const name = `s.${this.asked}.1`;
    const { checks, language } = this.setup;
    const write = { name, key, expectedRevision: null, idempotencyKey: null };
    checks.attempts.begin(write);
    const bytes = language.encodeWrite(write, 0);
    const asked: Asked = { outcome: null };
    this.node(id).deliver(
      (instance) => {
        const { nowMs } = instance;
        instance.ask(
          (driver) => proposeOne(driver, bytes, nowMs + patienceMs, nowMs),
          (outcome) => {
            asked.outcome = outcome;
            if (outcome.done) checks.attempts.acknowledge(name, outcome.index, language.decodeResult(outcome.result));
            else if (!outcome.ambiguous) checks.attempts.deny(name, outcome.code);
          },
        );
      },
      () => {},
    );
    return asked;
  }

  /** Sends a linearizable read to a node. */
  read(id: NodeId, { key = "k", patienceMs = longMs } = {}): Asked {
    const asked: Asked = { outcome: null };
    const bytes = this.setup.language.encodeRead(key);
    this.node(id).deliver(
      (instance) => {
        const { nowMs } = instance;
        instance.ask(
          (driver) => driver.reads.query(bytes, "linearizable", nowMs + patienceMs, nowMs),
          (outcome) => {
            asked.outcome = outcome;
          },
        );
      },
      () => {},
    );
    return asked;
  }

  /** Fills a node's disk before its start, with one entry for each of these terms in ascending order. */
  prepare(id: NodeId, terms: readonly number[], nodeTerm = terms.at(-1) ?? 0): void {
    const entries = terms.map((term, position): Entry => ({
      index: position + 1,
      term,
      kind: "noop",
      timeMs: 0,
      data: new Uint8Array(0),
    }));
    this.node(id).prepare({ term: nodeTerm, vote: null }, entries);
  }
}

const longMs = 60_000;
/** Each election raises the term by one, until it is above that of all voters. The node may first have to step down. */
const maxElections = 12;

function stand(instance: Instance): void {
  instance.enter((driver) => {
    driver.raft.campaign(instance.nowMs, true);
    driver.proposals.flush(instance.nowMs);
  });
}
