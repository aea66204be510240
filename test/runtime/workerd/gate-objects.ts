/** Two objects that show the output gate: one writes and sends in a given order, the other records the messages. */

import { DurableObject, env as workerEnv, WorkerEntrypoint } from "cloudflare:workers";
import { keepAliveOf } from "../../../src/store/http/group-request.ts";
import { type ChunkWriter, GatedStreams } from "../../../src/node/streams/gated-streams.ts";
import { callContext, tellsCallersApart } from "../../../src/support/platform/observed.ts";
import { type Replica, replicas } from "../../../src/classes/caller/replicas.ts";
import type { Cart } from "./cart.ts";

type Context = Pick<ExecutionContext, "waitUntil">;

/** All callers of an isolate share the bundles of one binding. */
export function cartOf(name: string, ctx?: Context): Replica<Cart> {
  return replicas((workerEnv as unknown as GateEnv).CART).get(name, ctx && { ctx });
}

let isRemembered = (): boolean => false;

export class Gateless extends WorkerEntrypoint {
  /** Sends calls that travel in bundles. */
  async addOften(cart: string, name: string): Promise<void> {
    await Promise.all(Array.from({ length: 8 }, () => cartOf(cart, this.ctx).add(name, 0)));
  }

  tellsCallersApart(): boolean | null {
    return tellsCallersApart();
  }

  appVerdicts(): Record<string, string> {
    return verdictsOn(this.ctx);
  }
}

/** How the HTTP app sends the calls of a request with this context, and with a copy of it. */
function verdictsOn(own: Context): Record<string, string> {
  const verdictOn = (executionCtx: Context): string =>
    keepAliveOf({ executionCtx } as never)?.isWorker === true ? "together" : "alone";
  return { own: verdictOn(own), copy: verdictOn({ waitUntil: own.waitUntil.bind(own) }) };
}

/** Records the names of received messages. */
export class Sink extends DurableObject {
  private readonly arrived: string[] = [];

  take(name: string): void {
    this.arrived.push(name);
  }

  /** The received messages, in order. */
  names(): string[] {
    return this.arrived;
  }

  override async fetch(request: Request): Promise<Response> {
    this.take(await request.text());
    return new Response();
  }
}

/**
 * The steps of a `Gate`. `write` writes like a node's turn. `spoil` writes successfully, but its commit fails because
 * of a deferred foreign key. `chunk` writes to the stream of the response, which has begun before the first step. `add`
 * calls a replicated object. `abort` ends the object at once.
 */
export type Step =
  | { readonly kind: "write"; readonly name: string }
  | { readonly kind: "spoil"; readonly name: string }
  | { readonly kind: "send"; readonly name: string }
  | { readonly kind: "chunk"; readonly name: string }
  | { readonly kind: "add"; readonly cart: string; readonly name: string }
  | { readonly kind: "turns"; readonly count: number }
  | { readonly kind: "abort" };

export interface GateEnv {
  readonly CART: DurableObjectNamespace<Cart>;
  readonly GATE: DurableObjectNamespace<Gate>;
  readonly SINK: DurableObjectNamespace<Sink>;
}

export class Gate extends DurableObject<GateEnv> {
  constructor(ctx: DurableObjectState, env: GateEnv) {
    super(ctx, env);
    const { sql } = ctx.storage;
    sql.exec("CREATE TABLE IF NOT EXISTS parents (id INTEGER PRIMARY KEY)");
    sql.exec(`CREATE TABLE IF NOT EXISTS written (
      name TEXT, parent INTEGER REFERENCES parents (id) DEFERRABLE INITIALLY DEFERRED)`);
  }

  appVerdicts(): Record<string, string> {
    return verdictsOn(this.ctx);
  }

  /** Only the input gate keeps two of these from reading the same number. */
  async countAfterCall(cart: string): Promise<number> {
    await cartOf(cart).add("counted", 0);
    const count = ((await this.ctx.storage.get<number>("count")) ?? 0) + 1;
    await this.ctx.storage.put("count", count);
    return count;
  }

  remember(): void {
    isRemembered = callContext.remember();
  }

  isRemembered(): boolean {
    return isRemembered();
  }

  async addWhileBlocking(cart: string): Promise<void> {
    await this.ctx.blockConcurrencyWhile(() => cartOf(cart).add("blocked", 1));
  }

  /** The names of durable writes. */
  written(): string[] {
    return this.ctx.storage.sql
      .exec<{ name: string }>("SELECT name FROM written ORDER BY rowid")
      .toArray()
      .map(({ name }) => name);
  }

  /** Runs the steps without interruption except for `turns`. Responds after the last one, unless a step is a `chunk`. */
  override async fetch(request: Request): Promise<Response> {
    if (request.headers.has("upgrade")) {
      const { 0: client, 1: server } = new WebSocketPair();
      this.ctx.acceptWebSocket(server);
      return new Response(null, { status: 101, webSocket: client });
    }
    const { sink, steps } = await request.json<{ readonly sink: string; readonly steps: readonly Step[] }>();
    const { readable, writer } = new GatedStreams(this.ctx.storage).open();
    if (!steps.some(({ kind }) => kind === "chunk")) {
      await this.run(steps, sink, writer);
      return new Response("done");
    }
    void this.turns(1)
      .then(() => this.run(steps, sink, writer))
      .then(() => writer.close())
      .catch(() => {});
    return new Response(readable);
  }

  /** Runs the steps of a message. Each `chunk` is a message in return. */
  override async webSocketMessage(socket: WebSocket, steps: string): Promise<void> {
    const write = async (chunk: Uint8Array): Promise<void> => socket.send(new TextDecoder().decode(chunk));
    await this.run(JSON.parse(steps) as Step[], "", { write });
    socket.close(1000);
  }

  private async run(steps: readonly Step[], sink: string, writer: Pick<ChunkWriter, "write">): Promise<void> {
    for (const step of steps) {
      if (step.kind === "turns") await this.turns(step.count);
      else this.take(step, sink, writer);
    }
  }

  private take(step: Exclude<Step, { kind: "turns" }>, sink: string, writer: Pick<ChunkWriter, "write">): void {
    switch (step.kind) {
      case "write":
        this.write(step.name, null);
        break;
      case "spoil":
        this.write(step.name, 404);
        break;
      case "send":
        void this.send(step.name, sink);
        break;
      case "chunk":
        writer.write(new TextEncoder().encode(step.name)).catch(() => {});
        break;
      case "add":
        cartOf(step.cart, this.ctx)
          .add(step.name, 0)
          .catch(() => {});
        break;
      case "abort":
        this.ctx.abort("aborted by the test");
        break;
    }
  }

  /** In a transaction, like the driver. */
  private write(name: string, parent: number | null): void {
    const { storage } = this.ctx;
    storage.transactionSync(() => storage.sql.exec("INSERT INTO written VALUES (?, ?)", name, parent));
  }

  private async send(name: string, sink: string): Promise<void> {
    try {
      const response = await this.env.SINK.getByName(sink).fetch("https://sink.test/", { method: "POST", body: name });
      await response.arrayBuffer();
    } catch {
      // The object was reset before the message left.
    }
  }

  /** Lets the event loop handle other events. */
  private async turns(count: number): Promise<void> {
    for (let turn = 0; turn < count; turn += 1) await scheduler.wait(0);
  }
}
