/** Tests the turns of streams that no node opens. */

import { expect, test } from "vitest";
import { shareOfRepeatedOpening } from "../../../src/cluster/routing/inquiries.ts";
import { useBudget } from "../../support/use-budget.ts";

const giveUp = (): Promise<void> => Promise.reject(new Error("too late"));

test("beyond 512 openings, one goes on only when another has ended", async () => {
  const budget = useBudget();
  const shares = await Promise.all(Array.from({ length: 512 }, () => shareOfRepeatedOpening(60_000, giveUp)));
  await expect(shareOfRepeatedOpening(60_000, giveUp)).rejects.toThrow("too late");
  await shareOfRepeatedOpening(60_000, () => Promise.resolve(shares.pop()?.release()));
  expect([shares.length, budget.load("repeatedOpenings")]).toEqual([511, 1]);
});
