/** Classes with the habits of plain objects, for both base classes. */

// Each returns a class without a name.
// oxlint-disable typescript/explicit-module-boundary-types

import { env as importedEnv, exports as importedExports, waitUntil } from "cloudflare:workers";
import type { Replicated } from "../../../../../src/classes/replicated.ts";

interface Recorders {
  readonly Recorder: { getByName(name: string): { note(text: string): unknown } };
  readonly Notes: { note(name: string, text: string): unknown };
}

export type Base = typeof Replicated<Recorders>;

const { Recorder: takenEarly } = importedEnv as unknown as Recorders;
const realRandom = crypto.getRandomValues.bind(crypto);

/** Loads its rows as Cloudflare recommends. */
export const auction = (Parent: Base) =>
  class extends Parent {
    static override readonly reads = ["highest"];
    readonly #bids = new Map<string, number>();

    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      void ctx.blockConcurrencyWhile(async () => {
        await ctx.storage.sync();
        ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS bids (lot TEXT PRIMARY KEY, cents INTEGER)");
        for (const bid of ctx.storage.sql.exec("SELECT * FROM bids").raw<[string, number]>()) this.#bids.set(...bid);
      });
    }

    bid(cents: number): void {
      this.#bids.set("vase", Math.max(cents, this.highest()));
      this.ctx.storage.sql.exec("REPLACE INTO bids VALUES ('vase', ?)", this.highest());
    }

    highest(): number {
      return this.#bids.get("vase") ?? 0;
    }
  };

/** Defines, writes and reads in its constructor. */
export const meter = (Parent: Base) =>
  class extends Parent {
    static override readonly setupRuns = "every-start";
    static override readonly reads = ["look"];
    total: number;
    starts = 0;

    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      const { sql } = ctx.storage;
      sql.exec(
        "CREATE TABLE IF NOT EXISTS meter (id INTEGER PRIMARY KEY); INSERT OR IGNORE INTO meter (id) VALUES (1)",
      );
      try {
        sql.exec("ALTER TABLE meter ADD COLUMN total; UPDATE meter SET total = 10");
      } catch (error) {
        if (!String(error).includes("duplicate column")) throw error;
      }
      this.total = sql.exec<{ total: number }>("SELECT total FROM meter").one().total;
      void ctx.blockConcurrencyWhile(async () => {
        this.starts = ((await ctx.storage.get<number>("starts")) ?? 0) + 1;
        await ctx.storage.put("starts", this.starts);
      });
    }

    tick(): void {
      this.ctx.storage.sql.exec("UPDATE meter SET total = ?", (this.total += 1));
    }

    look(): unknown {
      return [this.total, this.starts > 1, this.starts === this.ctx.storage.kv.get("starts")];
    }
  };

/** Fills its fields when a method needs them. */
export const tags = (Parent: Base) =>
  class extends Parent {
    static override readonly reads = ["all", "stored", "left"];
    #tags: string[] | undefined;
    #tickets = 20;

    all(): string[] {
      return (this.#tags ??= this.stored());
    }

    stored(): string[] {
      return this.ctx.storage.kv.get("tags") ?? [];
    }

    tag(name: string, fails = false): void {
      if (!this.all().includes(name)) this.ctx.storage.kv.put("tags", (this.#tags = [...this.all(), name]));
      if (fails) throw new Error("busy");
    }

    ticket(): number {
      if (this.#tickets === 0) throw new Error("sold out");
      return (this.#tickets -= 1);
    }

    left(): number {
      return this.#tickets;
    }

    tagOwnId(): unknown {
      this.tag(this.ctx.id.toString());
      return this.all().length;
    }

    tagAtRandom(): number {
      this.tag(realRandom(new Uint8Array(8)).join());
      return this.all().length;
    }
  };

/** Has a migrator with a journal, and deletes itself. */
export const trial = (Parent: Base) =>
  class extends Parent {
    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      if (ctx.storage.kv.get("migrated") === true) return;
      ctx.storage.sql.exec(`CREATE TABLE pages (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES pages, text);
        CREATE TABLE edits (page NOT NULL REFERENCES pages ON DELETE SET NULL);
        CREATE VIEW texts AS SELECT id, text FROM pages;
        CREATE VIRTUAL TABLE search USING fts5(text, content = 'pages');
        CREATE TRIGGER kept BEFORE DELETE ON pages BEGIN SELECT RAISE(ABORT, 'kept'); END;
        INSERT INTO pages (text) VALUES ('welcome')`);
      ctx.storage.kv.put("migrated", true);
    }

    async begin(): Promise<void> {
      this.ctx.storage.sql.exec("INSERT INTO pages (parent, text) VALUES (1, 'mine'); INSERT INTO edits VALUES (2)");
      await this.ctx.storage.put("owner", "ann");
      await this.ctx.storage.setAlarm(Date.now() + 50);
    }

    async handOver(): Promise<unknown> {
      await this.begin();
      await this.ctx.storage.deleteAll();
      await this.ctx.storage.put("owner", "bo");
      return await this.ctx.storage.getAlarm();
    }

    owner(): unknown {
      return this.ctx.storage.kv.get("owner") ?? null;
    }

    texts(): unknown {
      return this.ctx.storage.sql.exec("SELECT * FROM texts").toArray();
    }

    override async alarm(): Promise<void> {
      await this.ctx.storage.deleteAll();
    }
  };

/** Reaches the outside in each way. */
export const courier = (Parent: Base) =>
  class extends Parent {
    announce(name: string, fails: boolean): void {
      const [own, imported] = [this.ctx.exports, importedExports] as unknown as [Recorders, Recorders];
      const ways = [this.env, importedEnv as unknown as Recorders, { Recorder: takenEarly }, own, imported];
      for (const [at, { Recorder }] of ways.entries()) Recorder.getByName(name).note(`${at} ${fails}`);
      own.Notes.note(name, `service ${fails}`);
      if (fails) throw new Error("declined");
    }

    async rate(): Promise<boolean> {
      return await this.alarm().then(
        () => true,
        () => false,
      );
    }

    async sendLater(): Promise<void> {
      await this.ctx.storage.setAlarm(Date.now());
    }

    sendInBackground(): void {
      waitUntil(this.alarm());
    }

    writeAfterAnswer(name: string): void {
      const answered = Promise.resolve(this.env.Recorder.getByName(name).note("asked"));
      void answered.then(() => this.ctx.storage.kv.put("sent", true)).catch(String);
    }

    isSent(): boolean {
      return this.ctx.storage.kv.get("sent") === true;
    }

    override async alarm(): Promise<void> {
      await fetch("data:,");
      this.ctx.storage.kv.put("sent", true);
    }
  };

export const site = (Parent: Base) =>
  class extends Parent {
    readonly sockets: WebSocket[] = [];

    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      ctx.storage.sql.exec("CREATE TABLE IF NOT EXISTS hits (id INTEGER PRIMARY KEY)");
    }

    get title(): string {
      return "site";
    }

    hit(fails = false): void {
      this.ctx.storage.sql.exec("INSERT INTO hits VALUES (NULL)");
      if (fails) throw new Error("busy");
    }

    hits(): number {
      return this.ctx.storage.sql.exec("SELECT 1 FROM hits").toArray().length;
    }

    override async onRequest(request: Request, self: { hit(): Promise<void> }): Promise<Response> {
      if (request.method === "PUT") return new Response(`${request.headers.get("from")} ${await request.text()}`);
      if (!request.headers.has("upgrade")) {
        await self.hit();
        if (request.url.endsWith("missing")) throw new Error("not here");
        return Response.json(this.hits());
      }
      const { 0: webSocket, 1: own } = new WebSocketPair();
      own.accept();
      this.sockets.push(own);
      own.addEventListener("message", ({ data }) => this.sockets.map((socket) => socket.send(data as string)));
      return new Response(null, { status: 101, webSocket });
    }
  };

export const hibernating = (Parent: Base) =>
  class extends site(Parent) {
    override readonly sockets = this.ctx.getWebSockets();
  };

/** With `onCreate`, the constructor's callback can await the outside, also for longer than an election. */
export const configured = (Parent: Base) =>
  class extends Parent {
    prefix = "";
    count = 0;

    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      void ctx.blockConcurrencyWhile(async () => {
        await scheduler.wait(400);
        this.prefix = await (await fetch("data:,no.")).text();
        this.count = this.sql.exec("SELECT * FROM orders").toArray().length;
      });
    }

    override onCreate(): void {
      this.sql.exec("CREATE TABLE orders (id); INSERT INTO orders VALUES (1)");
    }

    order(): string {
      this.sql.exec("INSERT INTO orders VALUES (?)", (this.count += 1));
      return `${this.prefix}${this.count}`;
    }
  };

/** Reserves a block of numbers at each start, and has no public field. The name of the object selects how. */
export const numbering = (Parent: Base) =>
  class extends Parent {
    static override readonly setupRuns = "every-start";
    #next = 0;

    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      const [{ sql, kv }, way] = [ctx.storage, ctx.id.name?.split("/")[0]];
      const numberOf = (text: string): number => sql.exec<{ free: number }>(text).one().free;
      void ctx.blockConcurrencyWhile(async () => {
        sql.exec(
          "CREATE TABLE IF NOT EXISTS blocks (id PRIMARY KEY, free); INSERT OR IGNORE INTO blocks VALUES (1, 0)",
        );
        if (way === "byKey") this.#next = (await ctx.storage.get<number>("free")) ?? 0;
        if (way === "byList") this.#next = (await ctx.storage.list<number>({ prefix: "f" })).get("free") ?? 0;
        if (way === "bySelect") this.#next = numberOf("SELECT free FROM blocks");
        if (way === "byReturning") this.#next = numberOf("UPDATE blocks SET free = free + 10 RETURNING free");
        else sql.exec("UPDATE blocks SET free = ?", this.#next + 10);
        kv.put("free", this.#next + 10);
        if (way === "byInsert") {
          this.#next = numberOf("INSERT INTO blocks (free) VALUES (0) RETURNING 10 * rowid AS free");
        }
      });
    }

    take(): number {
      return (this.#next += 1);
    }
  };

/** Is wrapped as Sentry does it: each object gets a derived context and an `alarm` of its own, which start timers. */
export const traced = (Parent: Base) =>
  new Proxy(trial(Parent), {
    construct(target, [ctx, env]: [DurableObjectState, Recorders], newTarget) {
      const trace = <Value>(value: Value): Value => {
        clearTimeout(setTimeout(() => undefined, 5000));
        return value;
      };
      const bound = (name: string) => () => (Reflect.get(ctx, name) as () => unknown).bind(ctx);
      const members = Object.getOwnPropertyNames(Object.getPrototypeOf(ctx))
        .filter((name) => name !== "constructor" && typeof Reflect.get(ctx, name) === "function")
        .map((name) => [name, { get: bound(name), configurable: true }] as const);
      const storage = { get: () => trace(ctx.storage), configurable: true };
      const derived: unknown = Object.create(ctx, { ...Object.fromEntries(members), storage });
      const object = Reflect.construct(target, [derived, env], newTarget) as InstanceType<typeof target>;
      const alarm = object.alarm.bind(object);
      return Object.assign(object, { alarm: () => trace(alarm)() });
    },
  });

/** Runs its migrator again after it has deleted everything. */
export const board = (Parent: Base) =>
  class extends Parent {
    constructor(ctx: DurableObjectState, env: Recorders) {
      super(ctx, env);
      this.#migrate();
    }

    pin(text: string): unknown {
      return this.ctx.storage.sql.exec(`INSERT INTO cards (text) VALUES ('${text}'); SELECT * FROM cards`).toArray();
    }

    async reset(): Promise<void> {
      await this.ctx.storage.deleteAll();
      this.#migrate();
    }

    #migrate(): void {
      if (this.ctx.storage.kv.get("migrated") === true) return;
      this.ctx.storage.sql.exec(`CREATE TABLE cards (text); CREATE UNIQUE INDEX texts ON cards (text);
        ALTER TABLE cards ADD color DEFAULT 'red'`);
      this.ctx.storage.kv.put("migrated", true);
    }
  };
