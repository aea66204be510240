/** The times and the prices of rate limits, through the middleware as the manual shows it. */

import type { RateLimitOptions } from "../../../../src/client/adapters/hono.ts";
import type { AppWorker } from "../app-worker.ts";
import { atRandom, every, type Figure, quantile } from "../benchmark/scenes.ts";
import { onStage, within } from "../stage.ts";
import type { World } from "../world.ts";

export type Rule = Partial<RateLimitOptions<object>> & Pick<RateLimitOptions<object>, "max" | "windowMs">;

/** Requests a page behind a middleware for each rule. */
export function visit(worker: AppWorker, user: string, ...rules: Rule[]): Promise<Response> {
  const { Hono, rateLimit, connect } = worker.modules;
  const app = new Hono().onError((error, c) => c.text(error.message, 500));
  for (const rule of rules) app.use(rateLimit({ raft: () => connect(worker.env.RAFT), name: () => user, ...rule }));
  app.get("/", (c) => c.text("ok"));
  return worker.request(async () => await app.fetch(new Request("http://app.example/")));
}

async function expectStatus(status: number, response: Promise<Response>): Promise<void> {
  if ((await response).status !== status) throw new Error(`the limit did not respond with ${status}`);
}

/** The bill for each request, and the median time at each place. */
async function underLoad(stage: World, perSecond: number, count: number, ask: (at: number) => Promise<unknown>) {
  const { result, ...bill } = await stage.metered(count, () =>
    every(stage, atRandom(stage, perSecond), count, (at) => stage.timed(() => ask(at))),
  );
  const mediansMs = [0, 1, 2].map((place) =>
    quantile(
      result.filter((_, at) => at % 3 === place),
      0.5,
    ),
  );
  return {
    ...bill,
    mediansMs,
    detail: `${bill.rows.toFixed(1)} rows each, $${bill.dollarsPerMillion.toFixed(2)} a million`,
  };
}

async function admissions(stage: World, sliding: boolean): ReturnType<typeof underLoad> {
  const ask = (at: number) =>
    expectStatus(200, visit(stage.worker(at), `u${at % 20}`, { max: 1000, windowMs: 60_000, sliding }));
  await underLoad(stage, 100, 60, ask);
  return await underLoad(stage, 100, 400, ask);
}

async function refusals(stage: World, sliding: boolean): ReturnType<typeof underLoad> {
  const ask = (at: number) => visit(stage.worker(at), "one", { max: 20, windowMs: 30_000, sliding });
  await underLoad(stage, 500, 300, ask);
  return await underLoad(stage, 500, 1500, (at) => expectStatus(429, ask(at)));
}

export const figures = [false, true].flatMap((sliding): Figure[] => {
  const name = `calls, limit, ${sliding ? "sliding" : "fixed"}`;
  const measured =
    (
      load: typeof admissions,
      isolates: number,
      item: "mediansMs" | "dollarsPerMillion" | "requests",
    ): Figure["measure"] =>
    (conditions) =>
      onStage({ ...conditions, isolates, isAged: true }, async (stage) => {
        const seen = await load(stage, sliding);
        return { values: [seen[item]].flat(), detail: seen.detail };
      });
  return [
    {
      name: `${name}, a new name`,
      unit: "ms",
      targetsOn: within(({ write, commit }) => write + commit),
      measure: (conditions) =>
        onStage({ ...conditions, isAged: true }, async (stage) => ({
          values: await stage.fromEach((worker) =>
            expectStatus(200, visit(worker, worker.place, { max: 5, windowMs: 60_000, sliding })),
          ),
          detail: "",
        })),
    },
    {
      name: `${name}, median at 100 a second`,
      unit: "ms",
      targetsOn: within(({ write, majority, commit }) => write + majority + 4 * commit),
      measure: measured(admissions, 3, "mediansMs"),
    },
    {
      name: `${name}, a million at 100 a second`,
      unit: "$",
      targets: [15],
      measure: measured(admissions, 3, "dollarsPerMillion"),
    },
    {
      name: `${name}, median refusal in a flood`,
      unit: "ms",
      targets: [2, 2, 2],
      measure: measured(refusals, 12, "mediansMs"),
    },
    {
      name: `${name}, calls of nodes for such a refusal`,
      unit: "calls",
      targets: [0.2],
      measure: measured(refusals, 12, "requests"),
    },
  ];
});
