/** Joining metrics of several nodes into one text. */

import { expect, test } from "vitest";
import { mergeExpositions } from "../../../src/deployment/health/exposition.ts";

test("samples of one family are merged", () => {
  const one = '# HELP a_total A.\n# TYPE a_total counter\na_total{n="1"} 1\n# TYPE b gauge\nb{n="1"} 2\n';
  const other = '# TYPE b gauge\nb{n="2"} 3\n# HELP c C.\nc 4\n# HELP a_total Other words.\na_total{n="2"} 5\n';
  expect(mergeExpositions([one, other])).toBe(
    '# HELP a_total A.\n# TYPE a_total counter\na_total{n="1"} 1\na_total{n="2"} 5\n' +
      '# TYPE b gauge\nb{n="1"} 2\nb{n="2"} 3\n# HELP c C.\nc 4\n',
  );
});

test("samples of a histogram stay together, and a counter with such a name stays separate", () => {
  const text = '# TYPE h histogram\nh_bucket{le="1"} 1\nh_sum 1\nh_count 1\nlost_count 3\n';
  expect(mergeExpositions([text, text]).split("\n")).toEqual([
    "# TYPE h histogram",
    'h_bucket{le="1"} 1',
    "h_sum 1",
    "h_count 1",
    'h_bucket{le="1"} 1',
    "h_sum 1",
    "h_count 1",
    "lost_count 3",
    "lost_count 3",
    "",
  ]);
});

test("invalid lines are dropped, and no texts give an empty text", () => {
  expect(mergeExpositions(["# a remark\n\n 1\n", ""])).toBe("");
});
