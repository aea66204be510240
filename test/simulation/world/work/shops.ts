/** A Worker whose replicated shops charge orders at a provider. */

import { vi } from "vitest";
import * as present from "../../../../src/index.ts";
import type { Effect, EffectResult, ObjectAdmin, WorkItem, WorkListOptions } from "../../../../src/index.ts";
import { Rooms } from "../backups/backed-up-rooms.ts";

export const payments = "https://pay.example.com/charges";

// oxlint-disable-next-line typescript/explicit-module-boundary-types -- the class has no name outside
export function shopOn({ Replicated }: Pick<typeof present, "Replicated">) {
  return class Shop extends Replicated<{ readonly BROKEN?: { readonly is: () => boolean } }> {
    override onCreate(): void {
      this.sql.exec("CREATE TABLE notes (text)");
    }

    ask(...effects: Effect[]): string[] {
      return effects.map((effect) => this.after(effect));
    }

    later(inMs: number, text: string): number {
      return this.schedule(inMs, "note", text);
    }

    async ringIn(inMs: number): Promise<void> {
      await this.ctx.storage.setAlarm(Date.now() + inMs);
    }

    override alarm(): void {
      this.note("rang");
    }

    note(text: string): void {
      if (this.env.BROKEN?.is() === true) throw new Error(`no ${text.length} letters`);
      this.sql.exec("INSERT INTO notes VALUES (?)", text);
    }

    charged(result: EffectResult, order: unknown): void {
      this.note(`${String(order)} ${result.ok ? "ok" : result.error.message}`);
    }

    notes(): string[] {
      return Array.from(this.sql.exec("SELECT text FROM notes"), ({ text }) => text as string);
    }

    async erase(): Promise<void> {
      await this.ctx.storage.deleteAll();
    }
  };
}

export const Shop = shopOn(present);
type Stub = InstanceType<typeof Shop> & { readonly $admin: ObjectAdmin };

/** Returns the option `then` with the order as its argument. */
// oxlint-disable-next-line unicorn/no-thenable -- it names a method
export const telling = (order: string): Pick<Effect, "then"> => ({ then: ["charged", order] });
export const charge = (order: string, options: object = {}): Effect => ({
  fetch: payments,
  method: "POST",
  body: order,
  ...options,
});

export class Shops extends Rooms {
  /** The provider's response to an order, over HTTP. */
  respond: (order: string) => ResponseInit | Promise<ResponseInit> = () => ({});
  /** Whether the service `PAY` throws at an order. */
  refuses: (order: string) => boolean = () => false;
  /** Whether `note` throws. */
  isBroken = false;
  readonly requests: { readonly order: string; readonly atMs: number; readonly response: ResponseInit }[] = [];
  /** The orders that the provider has taken, without repetitions. */
  readonly paid = new Set<string>();

  constructor(nodeClass: unknown = Shop, vars: object = {}) {
    const take = (order: string): Promise<unknown> =>
      this.refuses(order) ? Promise.reject(new Error("declined")) : Promise.resolve(void this.paid.add(order));
    const own = { RAFT_EFFECT_HOSTS: ["pay.example.com"], PAY: { take }, BROKEN: { is: () => this.isBroken } };
    super(nodeClass, { vars: { ...own, ...vars } });
    vi.stubGlobal("fetch", async (_: string, { body: order }: { readonly body: string }) => {
      const response = await this.respond(order);
      this.requests.push({ order, atMs: this.nowMs, response });
      if ((response.status ?? 200) === 200) this.paid.add(order);
      return new Response(null, response);
    });
  }

  override close(): void {
    vi.unstubAllGlobals();
    super.close();
  }

  shop<Result>(call: (shop: Stub) => Result, name = "gig"): Promise<Awaited<Result>> {
    return this.room(name, (room) => Promise.resolve(call(room as never)));
  }

  /** Reads all pages. */
  async work(options: WorkListOptions = {}, name = "gig"): Promise<WorkItem[]> {
    const items: WorkItem[] = [];
    for (let after: string | null | undefined; after !== null;) {
      const query = { ...options, after };
      const page = await this.shop((shop) => shop.$admin.listWork(query), name);
      items.push(...page.items);
      after = page.next;
    }
    return items;
  }

  async summary(name = "gig"): Promise<present.FailingWork | undefined> {
    return (await this.shop((shop) => shop.$admin.status(), name)).failingWork;
  }

  /** Restarts all objects, each with the class that `classOf` returns for its name. */
  release(classOf: (name: string) => unknown): void {
    Object.assign(this, { nodeClass: classOf("") });
    for (const [name, object] of this.objects) Object.assign(object, { nodeClass: classOf(name) });
    this.updateObjects("immediate");
  }
}
