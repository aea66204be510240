/** Plain classes that run the statements which a test sends, so that a seed decides what their constructor and methods do. */

import { DurableObject, env as importedEnv } from "cloudflare:workers";

export type Step = readonly [kind: string, text?: string, value?: unknown];

interface Mailer {
  send(text: string): Promise<void>;
}

export interface MailEnv {
  readonly MAIL: Mailer;
}

/** What the objects share with their Worker. */
export const shared = { setups: new Map<string | undefined, readonly Step[]>(), cutOff: new Set<string>() };

/** Has no base class. */
export class Script {
  readonly #ctx: DurableObjectState;
  readonly #env: MailEnv;
  readonly #mail: Mailer;
  #count = 0;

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
    if (request.url.endsWith("/stream")) return new Response(new TransformStream().readable);
    const headers = { "x-method": request.method };
    return Response.json(await this.run(await request.json()), { status: 201, headers });
  }

  async alarm(info?: AlarmInvocationInfo): Promise<void> {
    await this.#ctx.storage.put(`alarm ${info?.retryCount}`, this.#ctx.id.name);
    if (info?.isRetry !== true) throw new Error("not yet");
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
      getAlarm: () => storage.getAlarm(),
      sync: () => storage.sync(),
      transaction: () => storage.transaction(() => this.run(value as Step[])),
      abort: () => this.#ctx.abort("aborted"),
      failBlock: () => this.#ctx.blockConcurrencyWhile(() => Promise.reject(new Error("aborted"))),
      name: () => id.name,
      id: () => id.toString(),
      throw: fail,
      fetch: () => fetch("data:,"),
      sleep: () => new Promise((resolve) => setTimeout(resolve, 10)),
      awaitMail: () => this.#mail.send("awaited"),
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
