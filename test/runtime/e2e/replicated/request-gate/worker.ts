/** A shop that shows the number of its sales from a field, by each way that `onRequest` has. */

import { type Replica, Replicated, replicas } from "../../../../../src/index.ts";

const encoder = new TextEncoder();

export class Shop extends Replicated {
  static override readonly setupRuns = "every-start";
  static override readonly reads = ["count"];
  private sold = 0;
  private readonly labels = new Map([["refused", { text: "refused" }]]);
  private readonly listeners: ((text: string) => void)[] = [];

  constructor(ctx: DurableObjectState, env: unknown) {
    super(ctx, env);
    void ctx.blockConcurrencyWhile(async () => void (this.sold = (await ctx.storage.get<number>("sold")) ?? 0));
  }

  sell(throws = false): void {
    this.sold += 1;
    this.ctx.storage.kv.put("sold", this.sold);
    for (const listener of this.listeners) listener(`sold ${this.sold};`);
    if (throws) throw new Error("Not paid.");
  }

  sellLater(throws = false): Promise<void> {
    return this.ctx.storage.get("sold").then(() => this.sell(throws));
  }

  count(): number {
    return this.sold;
  }

  protected override async onRequest(request: Request, self: Replica<Shop>): Promise<Response> {
    const way = new URL(request.url).searchParams.get("way");
    const before = `sold ${this.sold};`;
    switch (way) {
      case "error":
        throw new Error(before);
      case "early":
        await scheduler.wait(500);
        return new Response(before);
      case "late":
        await scheduler.wait(500);
        return new Response(`sold ${this.sold};`);
      case "poll":
        return new Response(await new Promise<string>((resolve) => this.listeners.push(resolve)));
      case "stream":
      case "bytes": {
        const start = (controller: ReadableStreamDefaultController): void => {
          this.listeners.push((text) => controller.enqueue(encoder.encode(text)));
          controller.enqueue(encoder.encode(before));
        };
        return new Response(new ReadableStream({ start, ...(way === "bytes" && { type: "bytes" }) } as never));
      }
      case "pipe": {
        const { readable, writable } = new IdentityTransformStream();
        const writer = writable.getWriter();
        this.listeners.push((text) => void writer.write(encoder.encode(text)).catch(() => undefined));
        this.listeners.at(-1)?.(before);
        return new Response(readable);
      }
      case "socket": {
        const { 0: webSocket, 1: own } = new WebSocketPair();
        own.accept();
        own.send(before);
        this.listeners.push((text) => own.send(text));
        return new Response(null, { status: 101, webSocket });
      }
      case "caught":
        await self.sell(true).catch(() => undefined);
        return new Response(`${this.labels.get("refused")?.text} at ${await self.count()}`);
      case "ticker": {
        const parts = ["a", "b", "c"];
        const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
          await scheduler.wait(200);
          if (parts.length === 0) controller.close();
          else controller.enqueue(encoder.encode(parts.shift()));
        };
        return new Response(new ReadableStream({ pull }));
      }
      default:
        return new Response(before);
    }
  }
}

/** Returns all that a response has shown within this time, even if it fails. */
async function shownBy(response: Promise<Response>, withinMs: number): Promise<string> {
  let shown = "";
  const read = async (): Promise<void> => {
    const { webSocket, body } = await response;
    webSocket?.accept();
    webSocket?.addEventListener("message", ({ data }) => void (shown += data as string));
    if (webSocket) await new Promise((resolve) => webSocket.addEventListener("close", resolve));
    else for await (const chunk of body ?? []) shown += new TextDecoder().decode(chunk as Uint8Array);
  };
  await Promise.race([read().catch((error: unknown) => (shown += String(error))), scheduler.wait(withinMs)]);
  return shown;
}

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: { readonly SHOP: DurableObjectNamespace<Shop> }): Promise<Response> {
    const [name, method, argument] = await request.json<[string, string, never]>();
    const shop = replicas(env.SHOP).get(name, { timeoutMs: 20_000 });
    if (method !== "look") return Response.json((await shop[method as "sell"](argument).catch(String)) ?? null);
    const [way, withinMs] = argument as [string, number];
    const headers = way === "socket" ? { upgrade: "websocket" } : {};
    return Response.json(await shownBy(shop.fetch(`http://shop/?way=${way}`, { headers }), withinMs));
  },
};
