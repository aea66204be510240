/** A simulated object without a running timeline, so its alarm never fires. */

import type { Env } from "../../../src/support/settings/env.ts";
import { crashes } from "../../../src/node/capacity/crash-history.ts";
import type { Node } from "../../../src/node/node.ts";
import { internalHeader, internalOrigin } from "../../../src/node/protocol/calls.ts";
import type { NodeSql } from "../../harness/node-sql.ts";
import type { Runtime } from "../system/exchange.ts";
import type { VirtualRequest } from "../system/http.ts";
import { StoredObject } from "../system/object.ts";
import { Timeline } from "../system/timeline.ts";
import { watchedNode } from "./watched-machine.ts";

const nodeClass = watchedNode(() => undefined);

export class ObjectHost {
  /** The reason why the instance ended; null while it runs. */
  aborted: string | null = null;
  private readonly object: StoredObject;

  constructor(name: string, env: Env) {
    const runtime = { timeline: new Timeline() } as Runtime;
    this.object = new StoredObject(name, runtime, env, (reason) => void (this.aborted = reason));
    this.object.nodeClass = nodeClass;
    this.restart();
  }

  get sql(): NodeSql {
    return this.object.sql;
  }

  /** The node, which the object creates on its first call. */
  get node(): Node {
    const { node, name } = this.object;
    if (node === null) throw new Error(`${name} has no node yet`);
    return node;
  }

  /** Counts all written rows, including those rolled back later. */
  get writes(): number {
    return Number(this.sql.exec<{ total: number }>("SELECT total_changes() AS total").toArray()[0]?.total);
  }

  /** Calls the object as the Worker or a peer does. */
  async call(path: string, body: BodyInit = "", headers: Record<string, string> = {}): Promise<Response> {
    const [group = "", node = ""] = this.object.name.split("/");
    const named = { [internalHeader.group]: group, [internalHeader.node]: node, ...headers };
    const request = new Request(internalOrigin + path, { method: "POST", body, headers: named });
    return (await this.object.receive().serve(request as unknown as VirtualRequest, 0)) as unknown as Response;
  }

  /** Starts a new instance over the same storage. */
  restart(): void {
    this.stop();
    this.object.crash();
    this.aborted = null;
    // As in a new isolate. Otherwise the node would pause, because the fuzzer makes instances fail all the time.
    crashes.forget();
  }

  /** Running timers then have no effect. */
  stop(): void {
    this.object.node?.stop();
  }
}
