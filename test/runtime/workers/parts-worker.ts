/** A Worker whose class calls the store, a state machine and other bindings. */

import { DurableObject, WorkerEntrypoint } from "cloudflare:workers";
import { z } from "zod";
import { decodeValue } from "../../../src/classes/codec/values.ts";
import type { PlainEffect } from "../../../src/classes/effects/effect.ts";
import { tryEffect } from "../../../src/classes/effects/effect-maker.ts";
import { connect, key, RaftAdmin } from "../../../src/client/index.ts";
import * as raft from "../../../src/index.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";

type Env = Record<"SHOP" | "OTHER", DurableObjectNamespace<Shop>> &
  Record<"PLAIN", DurableObjectNamespace<Plain>> & {
    readonly NUMBERS: DurableObjectNamespace;
    readonly STORE: Fetcher;
  };

const text = (value: unknown): unknown => (value instanceof Uint8Array ? new TextDecoder().decode(value) : value);

export class Numbers extends raft.ReplicatedObject {
  protected override createStateMachine(sql: raft.Sql): raft.StateMachine {
    sql.exec("CREATE TABLE IF NOT EXISTS commands (command TEXT)");
    const count = () =>
      new TextEncoder().encode(String(sql.exec<{ n: number }>("SELECT count(*) AS n FROM commands").one().n));
    const apply = ({ command }: raft.CommittedCommand): Uint8Array => {
      if (text(command) === "fail") throw new Error("sold out");
      sql.exec("INSERT INTO commands VALUES (?)", command);
      return count();
    };
    return raft.exactlyOnce(sql, { apply: (commands) => commands.map(apply), query: count });
  }
}

export class Mail extends WorkerEntrypoint {}

const shared = connect();
/** Each adds 1 to the number under its name. */
const calls = {
  own: (_, name) => connect().increment(name),
  shared: (_, name) => shared.increment(name),
  bound: (env, name) => connect(env.STORE).increment(name),
  update: (_, name) => connect().update(name, (count = 0) => Number(count) + 1),
  builder: (_, name) => connect().txn().if(key(name).version.isBelow(9)).then(key(name).increment(1)).commit(),
  transaction: (_, name) =>
    connect().transaction(async (tx) => tx.putJson(name, ((await tx.getJson<number>(name)) ?? 0) + 1)),
  collection: (_, name) =>
    connect()
      .collection("c", z.number())
      .update(name.slice(1), (count = 0) => count + 1),
  locked: (_, name) => connect().withLock(name, () => shared.increment(name)),
  machine: (env, name) => raft.raftGroup(env.NUMBERS, name).propose("next"),
} satisfies Record<string, (env: Env, name: string) => Promise<unknown>>;
export type Way = keyof typeof calls;

export class Plain extends DurableObject<Env> {
  call(way: Way, name: string): void {
    void calls[way](this.env, name);
  }

  async awaited(way: Way, name: string): Promise<void> {
    await calls[way](this.env, name);
  }
}

export class Other extends raft.replicate(Plain) {}

export class Shop extends raft.Replicated<Env> {
  static override readonly version = 2;
  readonly #numbers = raft.raftGroup(this.env.NUMBERS, "field");

  protected override onCreate(): void {
    this.unschedule(this.schedule(1000, "note", "cancelled"));
    this.schedule(60_000, "note", "created");
  }

  protected override onMigrate(): void {
    this.schedule(new Date(Date.now() + 120_000), "note", "migrated");
  }

  protected override async onRequest(): Promise<Response> {
    return Response.json(text(await this.#numbers.query()));
  }

  call(way: Way, name: string, then?: "throw"): void {
    void calls[way](this.env, name);
    if (then === "throw") throw new Error("undone");
  }

  async awaited(way: Way, name: string): Promise<void> {
    await calls[way](this.env, name);
  }

  async waits(how: "then" | "list" | "loop" | "admin"): Promise<void> {
    if (how === "then") void shared.get("a").then(() => this.note("late"));
    if (how === "list") await shared.list();
    if (how === "loop") for await (const entry of shared.list()) this.note(entry.key);
    if (how === "admin") await new RaftAdmin(shared).status();
  }

  changes(name: string): void {
    const value = { seats: [1] };
    void shared.putJson(name, value);
    value.seats.push(2);
    void this.#numbers.propose("next");
  }

  effect(effect: raft.Effect): void {
    this.note("asked");
    this.after({ ...effect, then: "ended" });
  }

  form(url: string): void {
    const [headers, body] = [new Headers({ "X-Shop": "1" }), new URLSearchParams({ amount: "5 €" })];
    this.after({ fetch: new URL("/charges", url), method: "POST", headers, body });
    body.set("amount", "changed");
  }

  protected ended(result: raft.EffectResult<{ readonly value?: bigint }>): void {
    if (!result.ok) return this.note(`${result.givenUp ? "given up" : "threw"}: ${result.error.message}`);
    this.note(String(result.value.value ?? text(result.value)));
  }

  note(line: string): void {
    this.ctx.storage.kv.put("notes", [...this.notes(), line]);
  }

  notes(): string[] {
    return this.ctx.storage.kv.get<string[]>("notes") ?? [];
  }

  async erase(): Promise<void> {
    await this.ctx.storage.deleteAll();
  }
}

async function act(env: Env, action: string, [name = "", ...args]: string[]): Promise<unknown> {
  const shops = raft.replicas(env.SHOP);
  if (action === "count") return Number(text(await raft.raftGroup(env.NUMBERS, name).query()));
  if (action === "request") return await (await shops.get(name).fetch("https://shop/")).json();
  if (action === "copy") return await shops.get(args[0] ?? "").$admin.restore(await shops.get(name).$admin.export());
  if (action === "try") {
    const effect = args[0] as unknown as PlainEffect;
    const due = {
      target: "",
      number: 1,
      id: name,
      effect,
      endsMs: Date.now() + 60_000,
      tries: 1,
      terms: {},
      method: "got",
    };
    const value = decodeValue((await tryEffect(due, env, "machine")).value) as { readonly revision?: number };
    return value.revision ?? text(value);
  }
  const stub = action === "PLAIN" ? env.PLAIN.getByName(name) : raft.replicas(env[action as "SHOP"]).get(name);
  const [method = "", ...rest] = args;
  return await (stub as unknown as Record<string, (...given: unknown[]) => unknown>)[method]?.(...rest);
}

export default {
  async fetch(request, env): Promise<Response> {
    const [action = "", ...args] = await request.json<string[]>();
    return Response.json(
      (await act(env, action, args).catch((error: unknown) => `throws ${(error as Error).message}`)) ?? null,
    );
  },
} satisfies ExportedHandler<Env>;
