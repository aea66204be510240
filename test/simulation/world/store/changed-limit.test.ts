/** A group's storage limit holds as soon as its change is confirmed. */

import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { GroupState } from "../../../../src/client/index.ts";
import { inProject } from "../world.ts";

const change = fc.record({
  limit: fc.constantFrom(null, 1_000_000, 50_000_000, 500_000_000),
  /** A node keeps a measured size for up to 100 ms. */
  pauseMs: fc.nat(120),
  isWriteFirst: fc.boolean(),
});

test.each([
  ["in a new project", {}],
  ["among near nodes", { commitMs: 0, layout: { regions: ["weur", "weur", "weur"] } }],
] as const)("the next status and the next write follow a changed limit, %s", (_, settings) =>
  inProject(settings, async (world) => {
    const put = (path: string, body: string) => world.ask("weur", "PUT", path, { body });
    const isReportedFull = async () => {
      const { health } = (await world.ask("weur", "GET", "cluster")).json as GroupState;
      return health.findings.some(({ code }) => code === "store_full");
    };
    for (const key of ["a", "b", "c"]) await put(`kv/${key}`, "x".repeat(500_000));

    const wrong = [];
    for (const [at, drawn] of (await fc.sample(change, { seed: 1, numRuns: 60 })).entries()) {
      await world.sleep(drawn.pauseMs);
      expect(await put("groups/default", JSON.stringify({ max_bytes: drawn.limit }))).toMatchObject({ status: 200 });
      const isFull = drawn.isWriteFirst ? (await put(`kv/${at}`, "v")).status === 507 : await isReportedFull();
      if (isFull !== (drawn.limit === 1_000_000)) wrong.push({ at, ...drawn });
    }
    expect(wrong).toEqual([]);
  }),
);
