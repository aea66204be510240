/** The price of a put for the two usual callers. */

import { placesOf } from "../map.ts";
import { atRandom, every, type Figure, namedToken } from "../scenes.ts";
import { onStage } from "../stage.ts";
import { fetchOfIsolate } from "../transports.ts";
import type { World } from "../world.ts";

const count = 400;

type Put = (caller: number, key: string) => Promise<unknown>;

/** Three callers in three places, which make a client for each put. */
function price(caller: string, prepare: (stage: World) => Put | Promise<Put>): Figure {
  return {
    name: `a million puts at 100 a second, ${caller}`,
    unit: "$",
    targets: [14],
    measure: (conditions) =>
      onStage({ ...conditions, isAged: true }, async (stage) => {
        const put = await prepare(stage);
        const run = (length: number) => every(stage, atRandom(stage, 100), length, (at) => put(at % 3, `k${at % 20}`));
        await run(30);
        const bill = await stage.metered(count, () => run(count));
        return { values: [bill.dollarsPerMillion], detail: `${bill.rows.toFixed(1)} rows each` };
      }),
  };
}

export const figures: readonly Figure[] = [
  price(
    "connect(env.RAFT) in each request",
    (stage) => (at, key) => stage.worker(at).request((raft) => raft.put(key, "v")),
  ),
  price("a named token", async (stage) => {
    const options = { url: "http://localhost", token: await namedToken(stage) };
    const routes = placesOf(stage.settings.map).map((place) => fetchOfIsolate(stage, place));
    return (at, key) =>
      stage
        .worker(at)
        .modules.connect({ ...options, fetch: routes[at]! })
        .put(key, "v");
  }),
];
