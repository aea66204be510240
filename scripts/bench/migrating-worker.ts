/** Runs one history of migrations in a plain object, in `onMigrate`, and by the migrators of Drizzle and Kysely. */

import { DurableObject } from "cloudflare:workers";
import { drizzle } from "drizzle-orm/durable-sqlite";
import { migrate } from "drizzle-orm/durable-sqlite/migrator";
import { Kysely, sql } from "kysely";
import { Migrator } from "kysely/migration";
import { DODialect } from "kysely-do";
import { Replicated, replicas } from "../../src/index.ts";

/** The statements of each step, which the benchmark puts before this script. */
declare const steps: readonly (readonly string[])[];

function runStep({ storage }: DurableObjectState, step: number): void {
  for (const statement of steps[step] ?? []) storage.sql.exec(statement);
}

const numbered = <Value>(valueOf: (step: readonly string[]) => Value): Record<string, Value> =>
  Object.fromEntries(steps.map((step, at) => [`m${String(at).padStart(4, "0")}`, valueOf(step)]));

const migrators: Readonly<Record<string, (ctx: DurableObjectState) => Promise<void>>> = {
  steps: (ctx) => {
    for (const step of steps.keys()) runStep(ctx, step);
    return Promise.resolve();
  },
  drizzle: ({ storage }) =>
    migrate(drizzle(storage), {
      journal: { entries: steps.map((_, idx) => ({ idx, when: 1 + idx, tag: "", breakpoints: true })) },
      migrations: numbered((step) => step.join("--> statement-breakpoint")),
    }),
  kysely: async (ctx) => {
    const migrations = numbered((step) => ({
      up: async (db: Kysely<unknown>) => {
        for (const statement of step) await sql.raw(statement).execute(db);
      },
    }));
    const [db, provider] = [new Kysely({ dialect: new DODialect({ ctx }) }), { getMigrations: async () => migrations }];
    const { error } = await new Migrator({ db, provider }).migrateToLatest();
    if (error !== undefined) throw new Error("The migration has failed.", { cause: error });
  },
};

/** The name of an object begins with that of its migrator. */
function setUp(ctx: DurableObjectState): void {
  void ctx.blockConcurrencyWhile(async () => await migrators[ctx.id.name?.split("-")[0] ?? ""]?.(ctx));
}

export class Plain extends DurableObject {
  constructor(ctx: DurableObjectState, env: Cloudflare.Env) {
    super(ctx, env);
    setUp(ctx);
  }

  start(): void {}
}

export class WithSetup extends Replicated {
  static override readonly version = steps.length;

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    setUp(ctx);
  }

  start(): void {}
}

export class WithSteps extends Replicated {
  static override readonly version = steps.length;

  protected override onCreate(): void {
    runStep(this.ctx, 0);
  }

  protected override onMigrate(from: number): void {
    runStep(this.ctx, from);
  }

  start(): void {}
}

interface Env {
  readonly Plain: DurableObjectNamespace<Plain>;
  readonly WithSetup: DurableObjectNamespace<WithSetup>;
  readonly WithSteps: DurableObjectNamespace<WithSteps>;
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const [, kind, name = ""] = new URL(request.url).pathname.split("/");
    if (kind === "plain") await env.Plain.getByName(name).start();
    else if (name.startsWith("steps")) await replicas(env.WithSteps).get(name, { timeoutMs: 120_000 }).start();
    else await replicas(env.WithSetup).get(name, { timeoutMs: 120_000 }).start();
    return new Response();
  },
};
