/** Tests the list of a group's lags. */

import { expect, test } from "vitest";
import { type Lag, withLag } from "../../../src/node/turn/wall-time.ts";

test("a full list keeps its large steps and its newest one", () => {
  const all = Array.from({ length: 300 }, (_, at): Lag => [at, 30_000 * at + (at >= 7 ? 86_400_000 : 0)]);
  const kept = all.reduce<readonly Lag[]>((lags, lag) => withLag(lags, lag), []);
  expect(kept).toHaveLength(128);
  expect(kept).toContain(all[7]);
  expect(kept.at(-1)).toBe(all.at(-1));
});
