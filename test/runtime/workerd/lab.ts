/** A replicated class whose tables and methods each test provides. */

import { env as bindings } from "cloudflare:workers";
import { type Replica, replicas } from "../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../src/classes/replicated.ts";

/** What the class has kept from its constructor. */
export interface Kept {
  readonly object: Lab;
  readonly ctx: DurableObjectState;
  readonly storage: DurableObjectStorage;
  readonly sql: SqlStorage;
  readonly env: Readonly<Record<string, unknown>>;
  readonly stub: Pick<DurableObjectStub, "fetch">;
  readonly insert: D1PreparedStatement;
  /** Taken before the call of `super`. */
  readonly early: Pick<DurableObjectStorage, "sql" | "kv"> & { readonly storage: DurableObjectStorage };
  /** Bound before the call of `super`. */
  readonly bound: Pick<SqlStorage, "exec"> & Pick<SyncKvStorage, "put">;
}

type Work<Result = unknown> = (kept: Kept) => Result;

/** Tests and objects share an isolate, so a call can name its code by a number. */
const works: Work[] = [];
const creations = new Map<string, Work>();

export class Lab extends Replicated {
  static override readonly reads = ["read"];
  readonly #kept: Kept;

  constructor(ctx: DurableObjectState, env: Kept["env"]) {
    const early = { storage: ctx.storage, sql: ctx.storage.sql, kv: ctx.storage.kv };
    const bound = { exec: early.sql.exec.bind(early.sql), put: early.kv.put.bind(early.kv) };
    super(ctx, env);
    const stub = (env["LAB"] as DurableObjectNamespace).getByName("other/n1");
    const insert = (env["D1"] as D1Database).withSession().prepare("INSERT INTO sent VALUES (?)");
    this.#kept = { object: this, ctx, storage: ctx.storage, sql: ctx.storage.sql, env, stub, insert, early, bound };
    if (ctx.id.name?.startsWith("alarm-field/") === true) this.alarm = () => Promise.resolve();
    if (ctx.id.name?.startsWith("alarm-bound/") === true) this.alarm = this.alarm.bind(this);
  }

  protected override onCreate(): unknown {
    return creations.get(this.ctx.id.name?.split("/")[0] ?? "")?.(this.#kept);
  }

  run(work: number): unknown {
    return works[work]?.(this.#kept);
  }

  read(work: number): unknown {
    return this.run(work);
  }

  async wait(work: number): Promise<unknown> {
    return await this.run(work);
  }

  override async alarm(info?: AlarmInvocationInfo): Promise<void> {
    await super.alarm(info);
    const { storage } = this.ctx;
    if ((await storage.get("fails")) === info?.retryCount) throw new Error("not yet");
    await storage.put("rings", [...((await storage.get<unknown[]>("rings")) ?? []), info?.retryCount]);
  }

  later(work: number): void {
    this.schedule(0, "run", work);
  }
}

export const { LAB } = bindings as unknown as { readonly LAB: DurableObjectNamespace<Lab> };

export interface LabObject {
  readonly stub: Replica<Lab>;
  run(work: Work): Promise<unknown>;
  /** Runs it in an async method. */
  wait(work: Work): Promise<unknown>;
  read(work: Work): Promise<unknown>;
  later(work: Work): Promise<void>;
  /** Runs SQL as a call, and returns its rows as lists. */
  exec(statement: string, ...values: unknown[]): Promise<unknown>;
}

/** @param create the code of `onCreate`, or its SQL */
export function lab(name: string, create: string | Work): LabObject {
  creations.set(name, typeof create === "string" ? ({ sql }) => void (create !== "" && sql.exec(create)) : create);
  // Some statements take seconds to compile, and all three nodes share one thread. So only the test's own limit ends a call.
  const stub = replicas(LAB).get(name, { timeoutMs: 30_000 });
  const run = (work: Work): Promise<unknown> => stub.run(works.push(work) - 1);
  return {
    stub,
    run,
    wait: (work) => stub.wait(works.push(work) - 1),
    read: (work) => stub.read(works.push(work) - 1),
    later: (work) => stub.later(works.push(work) - 1),
    exec: (statement, ...values) => run(({ sql }) => [...sql.exec(statement, ...values).raw()]),
  };
}
