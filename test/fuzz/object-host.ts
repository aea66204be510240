/** Runs the Durable Object of a node in Node.js, with its storage and alarm. */

import { internalHeader, internalOrigin } from "../../src/protocol/calls.ts";
import type { Env } from "../../src/env.ts";
import type { CommittedCommand, Sql, SqlRow, SqlValue, StateMachine } from "../../src/state-machine.ts";
import type { Node } from "../../src/node/node.ts";
import { crashes } from "../../src/node/capacity/crash-history.ts";
import { ReplicatedObject } from "../../src/node/replicated-object.ts";
import { NodeSql } from "../support/node-sql.ts";
import { WatchedMachine } from "./watched-machine.ts";

/** Callbacks of an object. */
export interface Watcher {
  /** The object set its alarm. Without this callback the alarm never fires. */
  readonly onAlarm?: (atMs: number) => void;
  /** A command other than a timer's changed the state. */
  readonly onEffect?: (command: CommittedCommand) => void;
}

/** The part of its context that a `FuzzNode` uses. */
interface Surroundings {
  readonly makeMachine: (sql: Sql) => StateMachine;
}

class FuzzNode extends ReplicatedObject {
  protected override createStateMachine(sql: Sql): StateMachine {
    return (this.ctx as unknown as Surroundings).makeMachine(sql);
  }

  get node(): Node | null {
    return this["running"]?.node ?? null;
  }
}

/** Node.js lacks this class. Its own streams behave the same here. */
Object.assign(globalThis, { IdentityTransformStream: TransformStream });

export class ObjectHost {
  readonly name: string;
  sql = new NodeSql();
  /** The reason why the instance ended; null while it runs. */
  aborted: string | null = null;
  private readonly env: Env;
  private readonly watcher: Watcher;
  private object: FuzzNode;

  constructor(name: string, env: Env, watcher: Watcher = {}) {
    this.name = name;
    this.env = env;
    this.watcher = watcher;
    this.object = this.begin();
  }

  /** The node, which the object creates on its first call. */
  get node(): Node {
    const { node } = this.object;
    if (node === null) throw new Error(`${this.name} has no node yet`);
    return node;
  }

  get isNode(): boolean {
    return this.object.node !== null;
  }

  async fetch(request: Request): Promise<Response> {
    return await this.object.fetch(request);
  }

  /** Calls the object as the Worker or a peer does. */
  async call(path: string, body: BodyInit = "", headers: Record<string, string> = {}): Promise<Response> {
    const [group = "", node = ""] = this.name.split("/");
    const named = { [internalHeader.group]: group, [internalHeader.node]: node, ...headers };
    return await this.fetch(new Request(internalOrigin + path, { method: "POST", body, headers: named }));
  }

  async alarm(): Promise<void> {
    await this.object.alarm();
  }

  /** Starts a new instance over the same storage. */
  restart(): void {
    this.stop();
    this.object = this.begin();
  }

  /** Running timers then have no effect. */
  stop(): void {
    this.object.node?.stop();
  }

  /** Counts all written rows, including those rolled back later. */
  get writes(): number {
    return Number(this.sql.exec<{ total: number }>("SELECT total_changes() AS total").toArray()[0]?.total);
  }

  private get databaseSize(): number {
    const query = "SELECT page_count * page_size AS bytes FROM pragma_page_count, pragma_page_size";
    return Number(this.sql.exec<{ bytes: number }>(query).toArray()[0]?.bytes);
  }

  private begin(): FuzzNode {
    this.aborted = null;
    const databaseSize = (): number => this.databaseSize;
    // As in a new isolate. Otherwise the node would pause, because the fuzzer makes instances fail all the time.
    crashes.forget();
    // All that a node uses of its context.
    const context: Pick<DurableObjectState, "getWebSockets"> & Surroundings & Record<string, unknown> = {
      id: { name: this.name },
      storage: {
        sql: {
          exec: <Row extends SqlRow>(text: string, ...values: (SqlValue | Uint8Array)[]) =>
            this.sql.exec<Row>(text, ...values),
          get databaseSize() {
            return databaseSize();
          },
        },
        setAlarm: (atMs: number) => Promise.resolve(this.watcher.onAlarm?.(atMs)),
        deleteAll: () => Promise.resolve(void (this.sql = new NodeSql())),
      },
      abort: (reason: string) => void (this.aborted = reason),
      getWebSockets: () => [],
      makeMachine: (sql) => new WatchedMachine(sql, (command) => this.watcher.onEffect?.(command)),
    };
    return new FuzzNode(context as unknown as DurableObjectState, this.env);
  }
}
