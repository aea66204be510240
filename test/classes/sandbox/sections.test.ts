/** Tests what takes the place of `blockConcurrencyWhile` within a call. */

import { expect, test } from "vitest";
import { inSection } from "../../../src/classes/sandbox/sections.ts";

test("callbacks that begin together do not interleave, and each can have others within it", async () => {
  const call = {};
  const block = <Result>(work: () => Promise<Result>): Promise<Result> => inSection(call, work);
  let count = 0;
  const increment = (): Promise<void> =>
    block(async () => {
      const seen = await block(() => Promise.resolve(count));
      count = await block(() => Promise.resolve(seen + 1));
    });
  await Promise.all([increment(), increment(), increment()]);
  expect(count).toBe(3);
});
