/** The time and the price of a put, with a client that is made in each request. */

import { atRandom, every, type Figure } from "../scenes.ts";
import { onStage, within } from "../stage.ts";

const count = 400;

export const figures: readonly Figure[] = [
  {
    name: "calls, put",
    unit: "ms",
    targetsOn: within(({ write }) => write),
    measure: (conditions) =>
      onStage({ ...conditions, isAged: true }, async (stage) => ({
        values: await stage.fromEach((worker) => worker.request((raft) => raft.put("k", "v"))),
        detail: "",
      })),
  },
  {
    name: "calls, a million puts at 100 a second, connect(env.RAFT)",
    unit: "$",
    targets: [14],
    measure: (conditions) =>
      onStage({ ...conditions, isAged: true }, async (stage) => {
        const put = (at: number) => stage.worker(at).request((raft) => raft.put(`k${at % 20}`, "v"));
        const bill = await stage.metered(count, () => every(stage, atRandom(stage, 100), count, put));
        return { values: [bill.dollarsPerMillion], detail: `${bill.rows.toFixed(1)} rows each` };
      }),
  },
];
