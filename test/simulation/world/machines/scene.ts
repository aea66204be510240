/** A user's own state machine in the simulated deployment, with the Workers that call it. */

import type { Target } from "../../../../src/group/base/target.ts";
import { ClusterClient } from "../../../../src/group/client/cluster-client.ts";
import { readMembers } from "../../../../src/support/settings/env.ts";
import type { KeyValueNode } from "../../../../src/store/node.ts";
import { type RaftGroup, raftGroup } from "../../../../src/machines/caller/group.ts";
import { ReplicatedObject } from "../../../../src/machines/replicated-object.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { type Commit, loadRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { Deployment } from "../../system/deployment.ts";
import { Network } from "../../system/network.ts";
import type { StoredObject } from "../../system/object.ts";
import { Actor, Timeline } from "../../system/timeline.ts";

export const ids = ["n1", "n2", "n3"];
export const encode = (text: string): Uint8Array => new TextEncoder().encode(text);
export const decode = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

export type NodeClass = typeof KeyValueNode;
export type Base = typeof ReplicatedObject;

/** Keeps each command as a row, and returns the number of that row. A query returns the number of rows. */
export function journal(sql: Sql): StateMachine {
  sql.exec("CREATE TABLE IF NOT EXISTS journal (number INTEGER PRIMARY KEY, text TEXT NOT NULL)");
  const count = (): number => Number(sql.exec("SELECT ifnull(max(number), 0) AS n FROM journal").toArray()[0]?.["n"]);
  return {
    tables: ["journal"],
    apply: (commands) =>
      commands.map(({ command }) => {
        sql.exec("INSERT INTO journal (number, text) VALUES (?, ?)", count() + 1, decode(command));
        return encode(String(count()));
      }),
    query: () => encode(String(count())),
  };
}

export function nodeClassOf(create: (sql: Sql) => StateMachine, base: Base = ReplicatedObject): NodeClass {
  return class extends base {
    protected override createStateMachine(sql: Sql): StateMachine {
      return create(sql);
    }
  } as unknown as NodeClass;
}

/** The `ReplicatedObject` of a release. */
export async function releasedBase(commit: Commit): Promise<Base> {
  return Object.getPrototypeOf((await loadRelease(commit)).KeyValueNode) as Base;
}

export class Caller {
  readonly actor: Actor;
  readonly env: ReturnType<Deployment["envOf"]>;
  readonly cluster = new ClusterClient();

  constructor(scene: Scene, name: string) {
    this.actor = new Actor(name);
    this.env = scene.envOf(name);
  }

  group(name = "own", timeoutMs = 10_000): RaftGroup {
    return raftGroup(this.env.RAFT_NODE, name, { env: this.env, timeoutMs });
  }

  target(group = "own"): Target {
    return { env: this.env, group, members: readMembers(this.env), timeoutMs: 10_000 };
  }

  /** Proposes a command as a program does that knows only `ClusterClient`. */
  async propose(text: string, group = "own"): Promise<string> {
    return decode((await this.cluster.propose(this.target(group), encode(text), false)).body);
  }
}

export class Scene extends Deployment {
  readonly logs: string[] = [];
  private callers = 0;

  /** It has the variables of a new project. */
  constructor(seed: number, nodeClass: NodeClass, vars: object = {}, mayDiffer = false) {
    const network = new Network(new Random(seed, "network"), { latencyMs: 15, jitterMs: 4, slowShare: 0 });
    super({ seed, timeline: new Timeline(), network, nodeClass, vars, commitMs: 5, mayDiffer });
    this.onNote = (_, what) => void (what.includes('"event"') && this.logs.push(what));
  }

  /** A new isolate, which knows nothing of any group. */
  caller(): Caller {
    return new Caller(this, `worker${(this.callers += 1)}`);
  }

  node(id: string, group = "own"): StoredObject {
    return this.object(`${group}/${id}`);
  }

  leader(group = "own"): string | undefined {
    return ids.find((id) => this.node(id, group).node?.driver.raft.role === "leader");
  }

  /** The node neither responds nor calls, until `heal`. */
  stop(id: string, group = "own"): void {
    this.node(id, group).suspend();
  }

  deploy(nodeClass: NodeClass, nodes = ids, group = "own"): void {
    for (const id of nodes) Object.assign(this.node(id, group), { nodeClass }).restart();
  }

  rows(id: string, table = "journal", group = "own"): unknown[][] {
    return this.node(id, group).sql.exec(`SELECT * FROM ${table} ORDER BY 1, 2`).toArray().map(Object.values);
  }

  async pass(durationMs: number): Promise<void> {
    await this.timeline.run(this.nowMs + durationMs);
  }

  /** Begins work in an isolate, without letting time pass. */
  begin<Value>(caller: Caller, work: (caller: Caller) => Promise<Value>): Promise<Value> {
    return new Promise((resolve) => this.timeline.after(0, caller.actor, () => resolve(work(caller))));
  }

  /** Lets time pass until the promise has settled. */
  async finish<Value>(work: Promise<Value>): Promise<Value> {
    let isOver = false;
    void Promise.allSettled([work]).then(() => (isOver = true));
    if (!(await this.timeline.run(this.nowMs + 3_600_000, () => isOver))) throw new Error("the work does not end");
    return await work;
  }

  run<Value>(work: (caller: Caller) => Promise<Value>, caller = this.caller()): Promise<Value> {
    return this.finish(this.begin(caller, work));
  }
}

/** A scene in which a node may end itself after an exception. */
export class Crashing extends Scene {
  protected override create(name: string): StoredObject {
    const object = super.create(name);
    return Object.assign(object, { onAbort: () => object.crash() });
  }
}

export async function inScene<Value>(scene: Scene, play: (scene: Scene) => Promise<Value>): Promise<Value> {
  try {
    return await play(scene);
  } finally {
    scene.close();
  }
}
