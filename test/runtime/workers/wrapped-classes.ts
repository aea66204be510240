/** Plain classes that run the statements which a test sends, so that a seed decides what their constructor and methods do. */

import { DurableObject, env as importedEnv } from "cloudflare:workers";

export type Step = readonly [kind: string, text?: string, value?: unknown];

interface Mailer {
  send(text: string): Promise<void>;
  /** Sends the text, and returns it when the test has released it. */
  ask(text: string): Promise<string>;
}

export interface MailEnv {
  readonly MAIL: Mailer;
}

const countTo = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ?) SELECT max(i) FROM n";

/** The library can't see this wait. */
function unseenWait(ms: number): Promise<void> {
  return new Promise((resolve) => AbortSignal.timeout(ms).addEventListener("abort", () => resolve()));
}

/** What the objects share with their Worker. */
export const shared = {
  setups: new Map<string | undefined, readonly Step[]>(),
  mails: [] as string[],
  cutOff: new Set<string>(),
  released: new Set<string>(),
  unclaimed: new Set<string>(),
};

/** Has no base class. */
export class Script {
  readonly #ctx: DurableObjectState;
  readonly #env: MailEnv;
  readonly #mail: Mailer;
  #count = 0;
  #visits = 0;

  constructor(ctx: DurableObjectState, env: MailEnv) {
    [this.#ctx, this.#env, this.#mail] = [ctx, env, env.MAIL];
    void ctx.blockConcurrencyWhile(async () => {
      this.#count = (await ctx.storage.get<number>("count")) ?? 0;
      await this.#setUp();
    });
  }

  async run(steps: readonly Step[]): Promise<unknown[]> {
    const results = [];
    for (const step of steps) results.push(await this.#take(step));
    return results;
  }

  async fetch(request: Request): Promise<Response> {
    if (request.url.endsWith("/events")) return this.#events(await request.json());
    const headers = { "x-method": request.method };
    return Response.json(await this.run(await request.json()), { status: 201, headers });
  }

  async alarm(info?: AlarmInvocationInfo): Promise<void> {
    const steps = shared.setups.get(`${this.#ctx.id.name} alarm`);
    if (steps !== undefined) return void (await this.run(steps));
    await this.#ctx.storage.put(`alarm ${info?.retryCount}`, this.#ctx.id.name);
    if (info?.isRetry !== true) throw new Error("not yet");
  }

  /** Streams the result of each step as a line. */
  #events(steps: readonly Step[]): Response {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const writer = writable.getWriter();
    const write = async (): Promise<void> => {
      for (const step of steps) await writer.write(new TextEncoder().encode(`${String(await this.#take(step))}\n`));
      await writer.close();
    };
    write().catch(() => this.#mail.send(`${this.#ctx.id.name} has no reader`));
    return new Response(readable);
  }

  #setUp(): Promise<unknown> {
    return this.run(shared.setups.get(this.#ctx.id.name) ?? []);
  }

  #take([kind, text = "", value]: Step): unknown {
    const { storage, id, exports } = this.#ctx;
    const fail = (): never => {
      throw new RangeError("on purpose");
    };
    const actions: Record<string, () => unknown> = {
      sql: () => storage.sql.exec(text).toArray(),
      try: () => this.run([value as Step]).catch(String),
      undo: () => storage.transactionSync(() => [storage.sql.exec(text).toArray(), fail()]),
      block: () => this.#ctx.blockConcurrencyWhile(() => this.run([value as Step]).catch(String)),
      put: () => storage.put(text, value),
      delete: () => storage.kv.delete(text),
      list: async () => [...(await storage.list())],
      count: () => storage.put("count", (this.#count += 1)).then(() => this.#count),
      erase: () => {
        this.#count = 0;
        return storage.deleteAll().then(() => this.#setUp());
      },
      setAlarm: () => storage.setAlarm(value as number),
      alarmIn: () => storage.setAlarm(Date.now() + Number(text)),
      getAlarm: () => storage.getAlarm(),
      sync: () => storage.sync(),
      transaction: () => storage.transaction(() => this.run(value as Step[])),
      rollback: () => storage.transaction(async (open) => [await this.run(value as Step[]), open.rollback()]),
      settled: async () => {
        const outcomes = await Promise.allSettled((value as Step[]).map((one) => this.run([one])));
        return outcomes.map(({ status }) => status);
      },
      abort: () => this.#ctx.abort("aborted"),
      failBlock: () => this.#ctx.blockConcurrencyWhile(() => Promise.reject(new Error("aborted"))),
      name: () => id.name,
      id: () => id.toString(),
      throw: fail,
      fetch: () => fetch("data:,"),
      sleep: () => new Promise((resolve) => setTimeout(resolve, 10)),
      // Each round works until its timer is due. Returns whether the text was mailed before the last one.
      busyUntilMailed: async () => {
        for (let left = 200; left > 0 && !shared.mails.includes(text); left -= 1) {
          const due = value === "scheduler" ? scheduler.wait(1) : new Promise((resolve) => setTimeout(resolve, 1));
          storage.sql.exec(countTo, 100_000);
          await due;
        }
        return shared.mails.includes(text);
      },
      awaitMail: () => this.#mail.send("awaited"),
      ask: () => this.#mail.ask(text),
      unseen: () => unseenWait(20),
      // Its code resumes while the transaction of its turn is closing.
      overdue: () => {
        const due = unseenWait(1);
        storage.sql.exec(countTo, 10_000);
        return due;
      },
      unseenUntil: async () => {
        while (!shared.released.has(text)) await this.#take(["unseen"]);
      },
      blockAll: () => this.#ctx.blockConcurrencyWhile(() => this.run(value as Step[])),
      timer: () => void setTimeout(() => void this.run(value as Step[]).catch(String), 10),
      background: () => void this.#mail.send(text).then(() => this.run(value as Step[])),
      repeat: () => Array.from({ length: Number(text) }, () => (value as Step[]).map((one) => this.#take(one))).length,
      loop: async () => {
        for (let left = Number(text); left > 0; left -= 1) await this.run(value as Step[]);
      },
      increment: async () => await storage.put("sum", ((await storage.get<number>("sum")) ?? 0) + 1),
      slowly: async () => {
        const rows = [];
        for (const row of text === "" ? storage.kv.list() : storage.sql.exec(text)) {
          rows.push(row, await this.#take(value as Step));
        }
        return rows;
      },
      visit: () => (this.#visits += 1),
      text: () => "x".repeat(Number(text)),
      symbol: () => Symbol("unsendable"),
      size: () => storage.sql.databaseSize,
      bookmark: () => storage.getCurrentBookmark(),
      mail: () => {
        void this.#env.MAIL.send("env");
        void this.#mail.send("field");
        void (importedEnv as unknown as MailEnv).MAIL.send("imported");
        void (exports as unknown as { Mail: Mailer }).Mail.send("exports");
        this.#ctx.waitUntil(Promise.resolve().then(() => this.#mail.send("waitUntil")));
      },
      cutOff: () => ["n1", "n2", "n3"].map((node) => shared.cutOff.add(`${id.name}/${node}`).size),
    };
    return (actions[kind] as () => unknown)();
  }
}

/** The same with the platform's base class. */
export class Scripted extends DurableObject<MailEnv> {
  readonly #script = new Script(this.ctx, this.env);

  run(steps: readonly Step[]): Promise<unknown[]> {
    return this.#script.run(steps);
  }

  override fetch(request: Request): Promise<Response> {
    return this.#script.fetch(request);
  }

  override alarm(info?: AlarmInvocationInfo): Promise<void> {
    return this.#script.alarm(info);
  }
}
