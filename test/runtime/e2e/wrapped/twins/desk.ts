/** A class whose callers and refusals are compared, as a plain object and as a wrapped one. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-argument, typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access

import { onHibernate } from "cloudflare:durable-objects";
import { DurableObject, RpcStub, RpcTarget, WorkerEntrypoint } from "cloudflare:workers";
import { movable, replicas, replicate } from "../../../../../src/index.ts";
import { administer } from "./caller-stories.ts";

/** The stories use what the types of a stub leave out. */
// oxlint-disable-next-line typescript/no-explicit-any
export type Loose = any;

export class PlainDesk extends DurableObject {
  private feed: WritableStreamDefaultWriter | undefined;
  private cursor: Iterator<unknown> | undefined;
  [onHibernate] = this.ctx.id.name === "hibernating" ? (): number => this.count() : undefined;

  get settings(): object {
    return { limit: 1 };
  }

  async echo(value: unknown, waits = false): Promise<unknown> {
    this.count();
    if (waits) await scheduler.wait(1);
    return value;
  }

  ownStub(): unknown {
    return new RpcStub(String);
  }

  count(step = 1): number {
    const count = (this.ctx.storage.kv.get<number>("count") ?? 0) + step;
    this.ctx.storage.kv.put("count", count);
    return count;
  }

  dup(): string {
    return "of the class";
  }

  async fail(how: "throw" | "abort" | "block", error: Error, waits: boolean): Promise<void> {
    if (waits) await scheduler.wait(1);
    if (how === "abort") this.ctx.abort(error.message);
    if (how === "block") await this.ctx.blockConcurrencyWhile(() => Promise.reject(error));
    throw error;
  }

  large(): unknown[] {
    const bytes = Uint8Array.from({ length: 1_200_000 }, (_, at) => at % 251);
    return [new Blob([bytes]), new Response(bytes), bytes];
  }

  follow(): Response {
    const { readable, writable } = new TransformStream();
    this.feed = writable.getWriter();
    return new Response(readable);
  }

  async publish(text: string): Promise<void> {
    await this.feed?.write(new TextEncoder().encode(text));
  }

  target(): RpcTarget {
    return new (class Counter extends RpcTarget {})();
  }

  subscribe(callback: { dup(): unknown }): void {
    callback.dup();
  }

  async offerSink(callback: (sink: WritableStream) => Promise<void>): Promise<void> {
    await callback(new WritableStream());
  }

  sink(): WritableStream {
    return new WritableStream();
  }

  async waitInTransaction(): Promise<void> {
    await this.ctx.storage.transaction(async (open) => {
      await open.put("a", 1);
      await scheduler.wait(1);
    });
  }

  loadChildFirst(): void {
    const { storage } = this.ctx;
    storage.sql.exec("PRAGMA foreign_keys = OFF");
    storage.transactionSync(() =>
      storage.sql.exec("CREATE TABLE pets (owner REFERENCES Owners); INSERT INTO pets VALUES (1)"),
    );
  }

  nextRow(): unknown {
    return (this.cursor ??= this.ctx.storage.sql.exec("VALUES (1), (2), (3)")).next().value;
  }

  /** Calls a member of the context. */
  async use(path: string, ...args: unknown[]): Promise<unknown> {
    const names = path.split(".");
    const owner = names.slice(0, -1).reduce<object>((found, name) => Reflect.get(found, name) as object, this.ctx);
    return await Reflect.apply(Reflect.get(owner, names.at(-1)!) as () => unknown, owner, args);
  }

  /** Calls another object, and passes its stub on. */
  async ask(kind: Kind): Promise<unknown> {
    const other = namespaceOf(this.env as Env, kind).getByName("asked");
    const response = await other.echo(new Response(await other.echo({ text: "asked" }).text));
    return [await response.text(), await (this.ctx.exports as Loose).Reception.count(other)];
  }

  async lend(kind: Kind): Promise<unknown> {
    return await (this.ctx.exports as Loose).Reception.administer(
      namespaceOf(this.env as Env, kind).getByName("asked"),
    );
  }

  override fetch({ method }: Request): Response {
    if (method === "DELETE") throw new RangeError("no");
    return Response.json(this.count());
  }
}

export class WrappedDesk extends replicate(PlainDesk) {}
export class MovedDesk extends replicate(PlainDesk) {}
export class MovableDesk extends movable(PlainDesk, { to: "moved" }) {}

export type Kind = "plain" | "wrapped" | "moving";
export type Env = Readonly<Record<Kind | "moved", DurableObjectNamespace>>;

export function namespaceOf(env: Env, kind: Kind): Loose {
  if (kind === "plain") return env.plain;
  return kind === "wrapped" ? replicas(env.wrapped) : replicas(env.moved).movingFrom(env.moving);
}

export class Reception extends WorkerEntrypoint<Env> {
  find(kind: Kind, name: string): unknown {
    return namespaceOf(this.env, kind).getByName(name, { timeoutMs: 40_000 });
  }

  administer(stub: unknown): unknown {
    return administer(stub);
  }

  count(stub: PlainDesk): unknown {
    return stub.count();
  }
}
