/** Classes that use Drizzle and Kysely as their documentation for Durable Objects does, with another base class. */

import { eq } from "drizzle-orm";
import { drizzle, type DrizzleSqliteDODatabase } from "drizzle-orm/durable-sqlite";
import { migrate } from "drizzle-orm/durable-sqlite/migrator";
import { int, sqliteTable, text } from "drizzle-orm/sqlite-core";
import { type Generated, Kysely, sql } from "kysely";
import { Migrator } from "kysely/migration";
import { DODialect } from "kysely-do";
import { Replicated } from "../../../src/classes/replicated.ts";

const users = sqliteTable("users", {
  id: int().primaryKey({ autoIncrement: true }),
  name: text().notNull(),
  age: int().notNull(),
});

/** In the form that drizzle-kit writes. The second one rebuilds a table. */
const migrations = {
  journal: { entries: [0, 1].map((idx) => ({ idx, when: 1000 + idx, tag: `m${idx}`, breakpoints: true })) },
  migrations: {
    m0000:
      "CREATE TABLE `users` (\n`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,\n`name` text NOT NULL,\n`age` integer\n);\n",
    m0001: [
      "PRAGMA foreign_keys=OFF;",
      "CREATE TABLE `__new_users` (`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL, `name` text NOT NULL, `age` integer NOT NULL, " +
        '`created` text DEFAULT (CURRENT_TIMESTAMP), CONSTRAINT "adult" CHECK("__new_users"."age" >= 0));',
      'INSERT INTO `__new_users`("id", "name", "age") SELECT "id", "name", "age" FROM `users`;',
      "DROP TABLE `users`;",
      "ALTER TABLE `__new_users` RENAME TO `users`;",
      "PRAGMA foreign_keys=ON;",
      'CREATE UNIQUE INDEX `users_name` ON `users` (lower("name"));',
    ].join("--> statement-breakpoint\n"),
  },
};

export class WithDrizzle extends Replicated {
  static override readonly version = migrations.journal.entries.length;
  readonly storage: DurableObjectStorage;
  readonly db: DrizzleSqliteDODatabase;

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    this.storage = ctx.storage;
    this.db = drizzle(this.storage, { logger: false });
    void ctx.blockConcurrencyWhile(async () => {
      await migrate(this.db, migrations);
    });
  }

  async insertAndList(user: typeof users.$inferInsert): Promise<unknown[]> {
    await this.db.insert(users).values(user);
    return await this.db.select().from(users);
  }

  rename(id: number, name: string): unknown {
    return this.db.transaction((tx) => tx.update(users).set({ name }).where(eq(users.id, id)).returning().get());
  }
}

interface Database {
  readonly pets: { readonly id: Generated<number>; readonly name: string; readonly born: Generated<string> };
}

export class WithKysely extends Replicated {
  static override readonly reads = ["names"];
  readonly db: Kysely<Database>;

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    this.db = new Kysely({ dialect: new DODialect({ ctx }) });
    const up = (db: Kysely<unknown>): Promise<void> =>
      db.schema
        .createTable("pets")
        .addColumn("id", "integer", (column) => column.primaryKey().autoIncrement())
        .addColumn("name", "text", (column) => column.notNull().unique())
        .addColumn("born", "text", (column) => column.defaultTo(sql`CURRENT_TIMESTAMP`))
        .execute();
    void ctx.blockConcurrencyWhile(async () => {
      const provider = { getMigrations: () => Promise.resolve({ "001": { up } }) };
      const { error } = await new Migrator({ db: this.db, provider }).migrateToLatest();
      if (error !== undefined) throw new Error("The migration has failed.", { cause: error });
    });
  }

  async add(...names: string[]): Promise<number> {
    for (const name of names) await this.db.insertInto("pets").values({ name }).execute();
    return (await this.names()).length;
  }

  /** Not declared as async. */
  names(): Promise<unknown[]> {
    return this.db.selectFrom("pets").select("name").orderBy("id").execute();
  }
}

async function afterLongWork(query: () => Promise<unknown>): Promise<void> {
  for (let step = 0; step < 5000; step += 1) await Promise.resolve();
  await query();
}

/** Nothing in its source shows that its methods go on. */
export class Unawaiting extends Replicated {
  readonly db = new Kysely<Database>({ dialect: new DODialect({ ctx: this.ctx }) });
  protected readonly start = (query: () => Promise<unknown>): void => void afterLongWork(query).catch(() => undefined);

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE pets (name)");
  }

  add(name: string): void {
    this.start(() => this.db.insertInto("pets").values({ name }).execute());
  }
}

/** Runs nothing more after a failure. */
function queue(): (work: () => Promise<unknown>) => void {
  let last: Promise<unknown> = Promise.resolve();
  return (work) => {
    last = last.then(work);
    last.catch(() => undefined);
  };
}

export class Queueing extends Unawaiting {
  protected override readonly start = queue();
}

/** Ports in which only the base class was exchanged. */
export class WithFetch extends Replicated {
  override fetch(): Promise<Response> {
    return Promise.resolve(new Response("mine"));
  }

  hello(): void {}
}

/** The name of the object selects what its constructor does. */
export class Ported extends Replicated {
  readonly cache = new Map<string, unknown>();
  readonly settings = { all: [] as unknown[] };

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    const [habit] = ctx.id.name?.split("/") ?? [];
    this.sql.exec("CREATE TABLE IF NOT EXISTS t (a)");
    const alter = ["ALTER TABLE t ADD COLUMN a", "SELECT b FROM t", "ALTER TABLE t ADD COLUMN b DEFAULT 5"];
    for (const statement of habit === "seeds" ? ["INSERT INTO t VALUES (0)"] : alter) {
      try {
        this.sql.exec(statement);
      } catch {
        // It has run before.
      }
    }
    const { all } = this.settings;
    if (habit === "loads") void ctx.blockConcurrencyWhile(() => Promise.resolve(this.load()));
    if (habit === "backfills") {
      void ctx.blockConcurrencyWhile(() => Promise.resolve(this.sql.exec("UPDATE t SET a = 0")));
    }
    if (habit === "fills") void ctx.blockConcurrencyWhile(() => Promise.resolve(all.push(1)));
    const migrateLater = async (): Promise<unknown> => {
      if (habit === "starts") await Promise.resolve();
      return this.sql.exec(habit === "starts" ? "CREATE TABLE u (a)" : "SELECT * FROM t");
    };
    if (habit === "starts" || habit === "asks") migrateLater().catch(() => undefined);
  }

  add(): unknown {
    return this.sql.exec("INSERT INTO t (a) VALUES (1) RETURNING *").one();
  }

  private load(): void {
    for (const [key, value] of this.ctx.storage.kv.list()) this.cache.set(key, value);
  }
}
