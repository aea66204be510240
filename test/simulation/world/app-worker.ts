/** An isolate of an application's Worker, with its own modules and the binding `env.RAFT`. */

import { compileFunction } from "node:vm";
import { build } from "esbuild";
import type { Hono } from "hono";
import type * as Middleware from "../../../src/client/adapters/hono.ts";
import type { Raft } from "../../../src/store/binding/entrypoint.ts";
import type * as Client from "../../../src/client/index.ts";
import type * as Outlive from "../../../src/client/base/outlive.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { waitUntil } from "../fuzz/durable-object.ts";
import { sourceOf } from "../mutants/guard-mutants.ts";
import { findModule, projectPath } from "../../harness/source-tree.ts";
import type { VirtualResponse } from "../system/http.ts";
import { Actor, type Timeline } from "../system/timeline.ts";
import { WorkerRequest } from "../system/worker-request.ts";
import { withLength } from "./transports.ts";
import type { World } from "./world.ts";

type Modules = typeof Client & typeof Middleware & typeof Outlive & { readonly Hono: typeof Hono };

const entries = ["./src/client/index.ts", "./src/client/base/outlive.ts", findModule("adapters/hono.ts"), "hono"];
const { outputFiles } = await build({
  stdin: { contents: entries.map((path) => `export * from "${path}";`).join(""), resolveDir: projectPath },
  bundle: true,
  write: false,
  format: "iife",
  globalName: "app",
  external: ["cloudflare:workers"],
  plugins: [
    {
      name: "mutants",
      setup: (bundler) =>
        bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => ({ contents: sourceOf(path), loader: "ts" })),
    },
  ],
});
const loadModules = compileFunction(`${outputFiles[0]?.text}; return app;`) as () => Modules;

/** The code of a request. `raft` is its `connect(env.RAFT)`. */
type Handler<Result> = (raft: Client.RaftClient, ctx: ExecutionContext) => Promise<Result>;

export interface Visit<Result> {
  /** Never settles if the request is canceled first. */
  readonly response: Promise<Result>;
  /** The visitor closes the tab. */
  leave(): void;
}

export class AppWorker {
  readonly place: string;
  /** The client, the middleware and Hono. Its errors are instances of `modules.RaftError`. */
  readonly modules = loadModules();
  /** Use it within a request. */
  readonly env = {
    RAFT: { fetch: (url: string, init: RequestInit) => this.fetch(url, init), connect() {} } as Client.RaftBinding,
  };
  /** The number of calls of the binding so far. */
  calls = 0;
  private readonly timeline: Timeline;
  private readonly actor: Actor;
  private readonly storeEnv: Env;
  private readonly Binding: typeof Raft;

  constructor(world: World, place: string, Binding: typeof Raft) {
    this.place = place;
    this.timeline = world.timeline;
    this.actor = new Actor(world.nameIsolate(place));
    this.storeEnv = world.envOf(this.actor.name);
    this.Binding = Binding;
    this.modules.platform.waitUntil = waitUntil;
  }

  /** Serves a request whose visitor waits for the response. */
  request<Result>(handle: Handler<Result>): Promise<Result> {
    return this.visit(handle).response;
  }

  /** Serves a request whose visitor may leave. */
  visit<Result>(handle: Handler<Result>): Visit<Result> {
    const { timeline } = this;
    const request = new WorkerRequest(timeline);
    const leave = (): void => request.release();
    timeline.current = this.actor;
    const serve = async (): Promise<Result> => await handle(this.modules.connect(this.env.RAFT), request.context);
    return { response: timeline.request.run(request, serve).finally(leave), leave };
  }

  /** Calls the binding from the current request. `staysOpen` says whether a result keeps the binding's own request open. */
  rpc<Result>(call: (binding: Raft) => Promise<Result>, staysOpen?: (result: Result) => boolean): Promise<Result> {
    const { timeline } = this;
    const caller = timeline.request.getStore();
    if (!(caller instanceof WorkerRequest)) throw new Error("env.RAFT was used outside of a request");
    return new Promise((resolve, reject) => {
      if (caller.hasEnded) return;
      this.calls += 1;
      const callee = new WorkerRequest(timeline, caller);
      const release = (): void => callee.release();
      timeline.current = this.actor;
      const result = timeline.request.run(callee, call, new this.Binding(callee.context as never, this.storeEnv));
      result.then((value) => staysOpen?.(value) === true || release(), release);
      result.then(timeline.forRequest(resolve), timeline.forRequest(reject));
    });
  }

  private fetch(url: string, init: RequestInit): Promise<Response> {
    const { signal } = init;
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const send = (binding: Raft): Promise<Response> => {
        const callee = this.timeline.request.getStore() as WorkerRequest;
        signal?.addEventListener("abort", () => {
          reject(signal.reason as Error);
          callee.disconnect();
        });
        return binding.fetch(new Request(url, withLength({ ...init, signal: callee.disconnection.signal })));
      };
      this.rpc(send, isStream).then(resolve, reject);
    });
  }
}

function isStream(response: Response): boolean {
  const { bytes, webSocket } = response as unknown as VirtualResponse;
  return bytes === null || webSocket !== null;
}
