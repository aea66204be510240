/** Tells a story to a plain object, a wrapped one or a movable one, and returns what both sides have seen. */

import { movable, replicas, replicate } from "../../../../../src/index.ts";
import { isolate } from "../../../../../src/support/memory/memory.ts";
import { pause } from "../../../../../src/support/time/time.ts";
import type { BodyPlan, Reading, ResponsePlan } from "./plans.ts";
import { bodyOf, type Env as SiteEnv, examine, PlainSite, slowMs } from "./site.ts";

export { PlainSite };
export class WrappedSite extends replicate(PlainSite) {}
export class MovableSite extends movable(PlainSite, { to: "moved" }) {}
export class MovedSite extends replicate(PlainSite) {}

interface Env extends SiteEnv {
  readonly plain: DurableObjectNamespace<PlainSite>;
  readonly movable: DurableObjectNamespace<PlainSite>;
  readonly wrapped: DurableObjectNamespace<WrappedSite>;
  readonly moved: DurableObjectNamespace<MovedSite>;
}

type Site = Pick<PlainSite, "take" | "large" | "ask"> & Pick<Fetcher, "fetch">;

export interface Exchange {
  readonly method: string;
  readonly body: BodyPlan;
  readonly init: Pick<RequestInit, "redirect" | "cf" | "encodeResponseBody">;
  readonly response: ResponsePlan;
  readonly reading: Reading;
}

const origin = "https://site.test";
const failure = (error: Error): string => error.name;

/** Describes its arguments, as a test's mock would record them. */
globalThis.fetch = async (...args: unknown[]) => {
  if (args[0] === "https://service.test/slow") await pause(slowMs);
  const described = JSON.stringify(args, (_, value: unknown) => {
    if (value instanceof Request) return [value.method, value.url];
    return value instanceof URLSearchParams ? String(value) : value;
  });
  const kinds = args.map((one) => Object.prototype.toString.call(one));
  return Response.json([kinds, described, args[0] instanceof Request && (await args[0].text())]);
};

const stories = {
  async exchange(site: Site, env: Env, { method, body, init, response: plan, reading }: Exchange) {
    const headers = { "x-plan": JSON.stringify(plan), authorization: "a", cookie: "b=2" };
    const response = await site.fetch(`${origin}/first?a=%20#b`, { ...init, method, headers, body: bodyOf(body) });
    return { response: await examine(response, reading, env), requests: await site.take(1) };
  },
  async parsed(site: Site) {
    const form = new FormData();
    form.append("file", new File(["abc"], "a.txt"));
    const json = await (await site.fetch(`${origin}/json`, { method: "POST", body: '{"a":"ë"}' })).json();
    const file = (await (await site.fetch(`${origin}/form`, { method: "POST", body: form })).formData()).get(
      "file",
    ) as File;
    return [json, file.name, await file.text(), await site.fetch(`${origin}/error`).catch(failure)];
  },
  async statuses(site: Site) {
    const ranges = [
      [200, 28],
      [300, 10],
      [400, 53],
      [500, 13],
    ] as const;
    const statuses = ranges.flatMap(([first, count]) => Array.from({ length: count }, (_, at) => String(first + at)));
    const responses = await Promise.all(
      statuses.map((status) => site.fetch(origin, { headers: { "x-status": status } })),
    );
    return responses.map(({ status, statusText, body }) => `${status} ${statusText} ${body === null}`);
  },
  async recompressed(site: Site, _: Env, plan: ResponsePlan) {
    const { body } = await site.fetch(origin, { headers: { "x-plan": JSON.stringify(plan) } });
    await site.take(1);
    return new Response(body, { headers: { "content-encoding": "gzip" } });
  },
  async abortBefore(site: Site) {
    return [
      await site.fetch(`${origin}/open/head`, { signal: AbortSignal.abort() }).catch(failure),
      await site.take(0),
    ];
  },
  async abortHead(site: Site) {
    const caller = new AbortController();
    const sent = site.fetch(`${origin}/open/head`, { signal: caller.signal }).catch(failure);
    await site.take(1);
    caller.abort(new RangeError("enough"));
    return [await sent, await site.take(1)];
  },
  async abortBody(site: Site) {
    const caller = new AbortController();
    const reader = (await site.fetch(`${origin}/open/body`, { signal: caller.signal })).body?.getReader();
    await reader?.read();
    const next = reader?.read().catch(failure);
    caller.abort();
    return [await next, await site.take(2)];
  },
  async cancelBody(site: Site) {
    await (await site.fetch(`${origin}/open/complete`)).text();
    const reader = (await site.fetch(`${origin}/open/body`)).body?.getReader();
    await reader?.read();
    await reader?.cancel();
    return await site.take(3);
  },
  ask: (site: Site) => site.ask(),
  async large(site: Site, _: Env, args: Parameters<Site["large"]>) {
    return await site.large(...args).then(
      (parts) => parts.map((part) => [part.length, part.at(-1)]),
      () => "refused",
    );
  },
  async crowded(site: Site) {
    const others = isolate.memory().share("largeResults");
    await site.large([2_000_000]);
    const leftBytes = isolate.memory().usedBytes("largeResults");
    others.hold(41_000_000, 60_000);
    const results = [await site.large([2_000_000]).catch(String), (await site.large([1_000_000])).length];
    others.release();
    return [leftBytes, ...results];
  },
  async moved(_: Site, env: Env, work: "stream" | "fetch") {
    const [old, moving] = [env.movable.getByName(work), replicas(env.moved).movingFrom(env.movable)];
    await old.large([], { writes: true });
    const text = work === "stream" ? (await old.fetch(`${origin}/answer`)).text() : old.notify();
    if (work === "fetch") await text;
    // On a busy machine the work can outlast the wait, which postpones the move.
    const side = await moving.move(work).catch(() => moving.move(work));
    return [side, await text, await moving.getByName(work).isDone()];
  },
  taken: (site: Site, _: Env, count: number) => site.take(count),
};

export type Story = keyof typeof stories;

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Env, ctx: ExecutionContext): Promise<Response> {
    const [, kind, story] = new URL(request.url).pathname.split("/") as [
      string,
      "plain" | "movable" | "wrapped",
      Story | "forward" | "afterwards",
    ];
    const site = (kind === "wrapped"
      ? replicas(env.wrapped).getByName("a", { timeoutMs: 60_000 })
      : env[kind].getByName("a")) as unknown as Site;
    if (story === "forward") return await site.fetch(request);
    if (story === "afterwards") {
      const left = new Promise((resolve) => request.signal.addEventListener("abort", resolve));
      ctx.waitUntil(left.then(() => site.fetch(request)));
      // The runtime notices that a client has left when it writes.
      return new Response(
        new ReadableStream({ pull: (stream) => pause(10).then(() => stream.enqueue(new Uint8Array(1))) }),
      );
    }
    const argument = await request.json<never>();
    const result = await stories[story](site, env, argument).catch((error: unknown) => ({ threw: String(error) }));
    return result instanceof Response ? result : Response.json(result);
  },
};
