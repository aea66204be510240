/** One isolate of the Worker over fake nodes, for the clients of the tests. */

import { createApp } from "../../src/deployment/app.ts";
import type { Env } from "../../src/support/settings/env.ts";
import type { FakeGroup } from "./fake-group.ts";
import { FakeNamespace } from "./fake-namespace.ts";
import { asRequest } from "../harness/wait-order.ts";

export class TestWorker {
  readonly nodes: FakeNamespace;
  readonly env: Env;
  private readonly app = createApp();

  constructor(nodes = new FakeNamespace(), env: Partial<Env> = {}) {
    this.nodes = nodes;
    this.env = nodes.env(env);
  }

  /** The default group. */
  get group(): FakeGroup {
    return this.nodes.group();
  }

  /** Sends a request to a path of `http://localhost`, or to another address. */
  async send(method: string, path: string, init: RequestInit = {}): Promise<Response> {
    const url = path.startsWith("/") ? `http://localhost${path}` : path;
    return await asRequest(() => this.app.fetch(new Request(url, { ...init, method }), this.env));
  }
}
