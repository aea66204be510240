/** Classes that meet a refusal or do correct work in the ways that a request describes. */

import { Lifecycle } from "agents/lifecycle";
import { Scheduler } from "agents/schedules";
import { waitUntil } from "cloudflare:workers";
import { type Effect, Replicated, replicas } from "../../../../../src/index.ts";

interface Env {
  readonly SUBJECT: DurableObjectNamespace<Subject>;
  readonly SETUP: DurableObjectNamespace<Setup>;
  readonly BUCKET: R2Bucket;
}

/** It reaches nothing, even if a request leaves. */
const nowhere = "data:,";
const savedFetch = fetch;
const ignore = (): void => undefined;

export class Subject extends Replicated<Env> {
  static override readonly reads = ["count", "writeInRead"];

  protected override onCreate(): void {
    this.sql.exec("CREATE TABLE notes (text)");
  }

  /** Writes, and does the deed after `depth` microtasks in work that swallows its error. */
  run(deed: string, manner: string, depth: number): unknown {
    const write = (): void => void this.sql.exec("INSERT INTO notes VALUES ('note')");
    const other = (): Promise<number> => replicas(this.env.SUBJECT).get("other").count();
    const deeds: Record<string, () => unknown> = {
      fetch: () => fetch(nowhere),
      savedFetch: () => savedFetch(nowhere).then(write),
      timer: () => setTimeout(write, 50),
      interval: () => setInterval(write, 50),
      wait: () => scheduler.wait(50),
      cache: () => caches.default.match("http://localhost/"),
      socket: () => this.ctx.getWebSockets(),
      bookmark: () => this.ctx.storage.getCurrentBookmark(),
      abort: () => this.ctx.abort(),
      table: () => this.sql.exec("CREATE TABLE more (text)"),
      column: () => this.sql.exec("ALTER TABLE notes ADD more"),
      binding: () => this.env.BUCKET.head("key").then(write),
      bindingValue: () => JSON.stringify(Reflect.get(this.env.BUCKET.head("key"), "size")),
      object: () => other().then(write),

      nothing: ignore,
      write,
      storage: () => this.ctx.storage.put("key", 1),
      ownError: () => JSON.parse("{") as unknown,
      sqlError: () => this.sql.exec("INSERT INTO notes VALUES (1, 2)"),
      knownTable: () => this.sql.exec("CREATE TABLE notes (text)"),
      knownColumn: () => this.sql.exec("ALTER TABLE notes ADD text"),
      instantTimer: () => void setTimeout(ignore, 0),
      leftBinding: () => void this.env.BUCKET.put("key", "value").catch(ignore),
      keptBinding: () => this.ctx.waitUntil(this.env.BUCKET.put("key", "value")),
      leftObject: () => void other().catch(ignore),
      keptObject: () => this.ctx.waitUntil(other()),
    };
    const work = async (): Promise<void> => {
      for (let at = 0; at < depth; at += 1) await Promise.resolve();
      await deeds[deed]!();
    };
    const manners: Record<string, () => unknown> = {
      awaited: () => work().catch(ignore),
      dropped: () => void work().catch(ignore),
      settled: () => Promise.allSettled([work()]).then(ignore),
      kept: () => this.ctx.waitUntil(work().catch(ignore)),
      imported: () => waitUntil(work().catch(ignore)),
      transaction: () => this.ctx.storage.transaction(() => work().catch(ignore)),
    };
    write();
    return manners[manner]!();
  }

  /** Does not await a helper that fails between its writes. */
  forget(depth: number): void {
    this.sql.exec("INSERT INTO notes VALUES ('first')");
    void this.fail(depth);
  }

  async fail(depth: number): Promise<void> {
    for (let at = 0; at < depth; at += 1) await this.ctx.storage.get("key");
    this.sql.exec("INSERT INTO notes VALUES ('half')");
    throw new Error("the helper has failed");
  }

  promise(effect: Effect): void {
    this.sql.exec("INSERT INTO notes VALUES ('note')");
    this.after(effect);
  }

  plan(): void {
    this.schedule(undefined as never, "count");
  }

  wake(): void {
    this.note();
    void this.ctx.storage.setAlarm(Date.now() + 1000);
  }

  note(value: unknown = null): number {
    this.sql.exec("INSERT INTO notes VALUES (?)", JSON.stringify(value));
    return this.count();
  }

  writeInRead(): void {
    try {
      this.sql.exec("INSERT INTO notes VALUES ('note')");
    } catch {
      // The call fails anyway.
    }
  }

  count(): number {
    return this.sql.exec("SELECT 1 FROM notes").toArray().length;
  }
}

/** The name of an object begins with that of its setup. */
export class Setup extends Replicated<Env> {
  static override readonly setupRuns = "once-per-version";
  loaded = 0;

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    const migrate = async (last: string): Promise<void> => {
      ctx.storage.sql.exec("CREATE TABLE a (v)");
      await Promise.resolve();
      ctx.storage.sql.exec(last);
    };
    const setups: Record<string, () => unknown> = {
      dropped: () => void migrate("CREATE TABEL b (v)"),
      kept: () => ctx.waitUntil(migrate("CREATE TABEL b (v)")),
      field: async () => (this.loaded = (await ctx.storage.get<number>("count")) ?? 0),
      unawaited: () => void migrate("CREATE TABLE b (v)"),
      handled: () => migrate("ALTER TABLE a ADD v").catch(() => ctx.storage.sql.exec("CREATE TABLE b (v)")),
    };
    void ctx.blockConcurrencyWhile(async () => void (await setups[ctx.id.name?.split("/")[0] ?? ""]?.()));
  }

  tables(): number {
    return this.sql.exec("SELECT 1 FROM sqlite_schema WHERE name IN ('a', 'b')").toArray().length;
  }
}

export class Mistyped extends Subject {
  static override readonly version = 2;

  onMigration(): void {
    this.sql.exec("ALTER TABLE notes ADD more");
  }
}

export class Unversioned extends Subject {
  readonly version = 2;

  protected override onMigrate(): void {
    this.sql.exec("INSERT INTO notes VALUES ('migrated')");
  }
}

class Stated extends Unversioned {
  static override readonly version = 2;
}

export class Versioned extends Stated {}

export class Reminders extends Replicated {
  readonly scheduler = new Scheduler({ callbacks: { remind: ignore } });
  readonly lifecycle = Lifecycle.install(this as never).use(this.scheduler);

  async add(): Promise<void> {
    await this.scheduler.set(1, "remind", {});
  }
}

export class PreparedReminders extends Reminders {
  protected override async onCreate(): Promise<void> {
    await this.lifecycle.start();
    await this.lifecycle.rearmAlarm();
  }
}

// oxlint-disable-next-line import/no-default-export -- The runtime needs it.
export default {
  async fetch(request: Request, env: Record<string, DurableObjectNamespace<Subject>>): Promise<Response> {
    const [binding, name, method, ...args] = await request.json<[string, string, "count", ...[]]>();
    const options = JSON.parse(new URL(request.url).searchParams.get("options") ?? "{}") as object;
    const stub = () => replicas(env[binding]!).get(name, { timeoutMs: 30_000, ...options });
    const call = async () => await stub()[method](...args);
    return Response.json((await call().catch(String)) ?? null);
  },
};
